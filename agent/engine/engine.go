// Package engine is the contract between the agent and a node's container engine: the interfaces
// that the agent calls, the types that they exchange, and the names and labels that JACO gives to
// containers, networks and volumes. Package agent/docker implements it.
package engine

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Engine implementations wrap these errors. Any other error means that the engine refused the
// request, and its text can be shown to the operator.
var (
	// ErrNotFound is returned when a named container, image, network or volume
	// does not exist on the engine.
	ErrNotFound = errors.New("not found in Docker")
	// ErrConflict is returned by Create if the name is taken, by Remove if the container is
	// running, and by RemoveVolume and Images.RemoveImage if a container uses the volume or image.
	ErrConflict = errors.New("conflicts with an existing Docker object")
	// ErrUnavailable is returned when the engine is not running, the connection broke, or the call
	// timed out. The operation may or may not have taken effect.
	ErrUnavailable = errors.New("no connection to the engine")
	// ErrNoSpace is returned when a request fails for lack of disk space, inodes or quota. Smaller
	// requests may still succeed, so only Images.Disk determines that the disk is full.
	ErrNoSpace = errors.New("the engine's disk is full")
	// ErrLogDamaged is returned by Logs if the engine cannot read a container's log file.
	ErrLogDamaged = errors.New("the container's log file may be damaged, for example by a full disk")
	// ErrFrozen is returned by Recheck if a container is paused without the engine's knowledge. The engine can
	// then stop the container, but cannot unpause it.
	ErrFrozen = errors.New("the container stayed frozen, because Docker Engine stopped while pausing it")
	// ErrNotProbed is returned by Probe if the failure says nothing about the container.
	ErrNotProbed = errors.New("the node cannot make the check")
)

// Engine is this node's container engine. List and the container events are limited to one cluster
// by the label sh.jaco.cluster. Methods that take an ID or a name do not check that label, so the
// caller must make sure that the object is its own.
//
// All methods may be called concurrently, even for the same object, although the loop runs only one
// action per replica at a time. Each method blocks until it is done or ctx ends. A cancelled call
// may still take effect later, so callers must inspect the result.
type Engine interface {
	// Info returns the engine's version and capacity. The agent also uses it to check that the
	// engine is reachable.
	Info(ctx context.Context) (Info, error)
	// Events opens the event stream, which lasts until ctx is done. The second channel delivers
	// exactly one error when the stream ends, and no events follow that error. If the stream could
	// not be opened, the error is already available when Events returns. Otherwise all later events
	// will be delivered.
	//
	// The stream contains only events of this cluster's containers, network connects and
	// disconnects, and volume events.
	Events(ctx context.Context) (events <-chan Event, failed <-chan error)
	// List returns this cluster's containers in all states, with the same details as Inspect.
	List(ctx context.Context) ([]Container, error)
	// Inspect returns any container by ID or name, or ErrNotFound. Container.Labels shows whether
	// it belongs to this cluster.
	Inspect(ctx context.Context, idOrName string) (Container, error)

	// Image resolves a reference to a local image, without contacting a registry. It returns
	// ErrNotFound if the engine does not have the image.
	Image(ctx context.Context, reference string) (Image, error)
	// Pull pulls an image. If the account is nil, the pull is anonymous.
	Pull(ctx context.Context, reference string, account *Account) error
	// FindNetwork returns ErrNotFound if the named network does not exist. It does not check the
	// network's labels.
	FindNetwork(ctx context.Context, name string) error
	// EnsureVolume creates a volume if it does not exist. An existing volume is used unchanged,
	// because its data matters more than its labels. An external volume is never created;
	// EnsureVolume returns ErrNotFound if it is missing.
	EnsureVolume(ctx context.Context, v Volume) error
	// FindVolume returns ErrNotFound if the named volume does not exist. It does not check the
	// volume's labels.
	FindVolume(ctx context.Context, name string) error
	// ListVolumes returns all volumes of the engine, including those that JACO did not create.
	ListVolumes(ctx context.Context) ([]Volume, error)
	// VolumeSize returns the size of a volume's contents in bytes, or 0 if they are not accessible.
	VolumeSize(ctx context.Context, name string) (int64, error)
	// ListAll returns every container in any state, including containers that JACO did not create.
	// Only the ID, name, labels, status and mounts are set.
	ListAll(ctx context.Context) ([]Container, error)
	// ListUsers is like ListAll, but may omit the containers that mount none of the given volumes.
	ListUsers(ctx context.Context, volumes []string) ([]Container, error)
	// RemoveVolume removes a volume and its data. A missing volume is not an error. It returns
	// ErrConflict if a container uses the volume.
	RemoveVolume(ctx context.Context, name string) error

	// Create creates a container, attached to all its networks, and returns its ID. It does not
	// start the container. It returns ErrConflict if the name is taken, and ErrNotFound if the
	// image or a network is missing. A failed call leaves no container behind, unless the error is
	// ErrUnavailable. Create refuses a spec that exceeds its Privileges.
	Create(ctx context.Context, c ContainerSpec) (string, error)
	// Start starts a created container. It does nothing if the container is running.
	Start(ctx context.Context, id string) error
	// Stop sends a container its stop signal, kills it after its grace period, and returns once it
	// has exited. The signal and the period were set at creation. Stop does nothing if the
	// container is not running.
	Stop(ctx context.Context, id string) error
	// Recheck makes the engine resume a container's healthchecks without stopping the container. It
	// also unpauses a paused container. Docker 20.10 stops running healthchecks when it restarts
	// with live-restore, and would report the last result forever.
	Recheck(ctx context.Context, id string) error
	// Check runs a container's healthcheck once, as the engine would, and reports whether it
	// passed. The result does not affect the health status in the engine. It returns false for a
	// container without a healthcheck.
	Check(ctx context.Context, id string) (passed bool, err error)
	// Probe makes one HTTP or TCP check of a container, and returns nil if it passes. It works while the engine is
	// unreachable. The error contains none of the container's output. It is a ResponseError if the container has
	// responded.
	Probe(ctx context.Context, target ProbeTarget, check *desired.NodeCheck) error
	// Exec runs a command in a container, and returns its exit status and output. It refuses a
	// command that needs more than the given privileges.
	Exec(ctx context.Context, id string, command desired.Hook, privileges []string) (status int, output string, err error)
	// Remove removes a stopped container and keeps its volumes. A missing container is not an
	// error. Remove returns ErrConflict if the container is running, as after a docker restart. The
	// caller must then stop it first, because a database that is killed during startup may corrupt
	// its data.
	Remove(ctx context.Context, id string) error
	// Destroy kills a container if it is running, and removes it. Use it only if the container's
	// data is disposable.
	Destroy(ctx context.Context, id string) error
	// Logs passes each line of a container's log to the callback, in order. It returns at the end
	// of the log, or with Follow when the container exits. It returns early if ctx is done or the
	// callback returns an error.
	//
	// Lines longer than MaxLogLineBytes are split. Once the first line has arrived, the remaining
	// lines arrive even if the container is removed.
	Logs(ctx context.Context, idOrName string, o LogOptions, line func(LogLine) error) error
}

// Info describes an engine and its host.
type Info struct {
	Version string
	CPU     int64 // billionths of a core
	Memory  int64 // bytes
	// LiveRestore is true if containers keep running while the engine is down.
	LiveRestore bool
}

// Status is a container's lifecycle state.
type Status string

// The container states that the engine reports.
const (
	StatusCreated  Status = "created" // never started
	StatusRunning  Status = "running"
	StatusPaused   Status = "paused"
	StatusExited   Status = "exited"   // ended; the engine may have failed to remove it
	StatusRemoving Status = "removing" // ended, and about to disappear
)

// Ended reports whether a container has exited.
func (s Status) Ended() bool { return s == StatusExited || s == StatusRemoving }

// Health is the status of a container's healthcheck.
type Health string

// The health statuses that the engine reports.
const (
	HealthNone      Health = "" // there is no healthcheck
	HealthStarting  Health = "starting"
	HealthHealthy   Health = "healthy"
	HealthUnhealthy Health = "unhealthy"
)

// RecordedHealth returns the result of a container's healthcheck, according to the record of its replica.
func RecordedHealth(r *cluster.Replica, containerID string) Health {
	switch {
	case r.ContainerID != containerID:
	case r.Phase == cluster.Healthy:
		return HealthHealthy
	case r.Phase == cluster.Unhealthy:
		return HealthUnhealthy
	}
	return HealthStarting
}

// Container is the result of inspecting a container.
type Container struct {
	ID       string
	Name     string // without the leading slash
	Hostname string
	// WorkingDir is the directory in which the main process starts, or "" for the root directory.
	WorkingDir string
	Labels     map[string]string
	Status     Status
	PID        int  // of the main process; 0 if the container is not running
	Dead       bool // the engine failed to remove the container, which cannot start again
	Health     Health
	// HealthOutput is the output of the last failed check. The engine sets it only with HealthUnhealthy.
	HealthOutput string
	// HealthDue is when the next healthcheck result is due, or zero if there is no healthcheck.
	HealthDue time.Time
	// StartPeriod is the start period of the healthcheck, from the compose file or the image.
	StartPeriod time.Duration
	ExitCode    int
	OOMKilled   bool
	Error       string // why the engine could not start the container
	StartedAt   time.Time
	EndedAt     time.Time // zero until the container has exited
	ImageID     string
	// Networks maps the name of each attached network to the container's address in it. The
	// addresses are invalid while the container is not running.
	Networks map[string]netip.Addr
	// HasLinks is true if the container was created with ContainerSpec.Links.
	HasLinks bool
	// StopGrace is how long Stop may take before the container is killed.
	StopGrace time.Duration
	// Mounts lists the container's volumes and bind mounts.
	Mounts []Mount
}

// WritesTo reports whether the container mounts the named volume read-write.
func (c *Container) WritesTo(volume string) bool {
	return slices.ContainsFunc(c.Mounts, func(m Mount) bool { return m.Volume == volume && m.Writable })
}

// The labels in which Docker Compose names a container's project and service.
const (
	LabelComposeProject = "com.docker.compose.project"
	LabelComposeService = "com.docker.compose.service"
)

// LabelStack is the label in which Swarm names a container's stack.
const LabelStack = "com.docker.stack.namespace"

// ComposeService returns the Compose project or Swarm stack of a container that JACO did not create, and
// its service. Both are "" for any other container.
func (c *Container) ComposeService() (project, service string) {
	if c.Labels[LabelReplica] != "" || c.Labels[LabelScratch] != "" {
		return "", "" // JACO sets these labels too, and so does an image that Compose has built
	}
	if stack := c.Labels[LabelStack]; stack != "" {
		return stack, strings.TrimPrefix(c.Labels["com.docker.swarm.service.name"], stack+"_")
	}
	return c.Labels[LabelComposeProject], c.Labels[LabelComposeService]
}

// Mount is a volume or a bind mount of a container.
type Mount struct {
	Volume   string // the engine's volume name; "" for a bind mount
	Source   string // path on the node
	Target   string // path in the container
	Writable bool
}

// FlowResetter is an optional interface of an Engine.
type FlowResetter interface {
	// ResetUDPFlows makes the kernel forget the flows to the published UDP ports among the given ports.
	ResetUDPFlows(ports []desired.Port) error
}

// NetworkConnector is an optional interface of an Engine.
type NetworkConnector interface {
	// Connect attaches a running container to a network of its own deployment.
	Connect(ctx context.Context, deployment, id, network string) error
}

// Image describes a local image.
type Image struct {
	ID string // "sha256:…"
	// Digest is the registry digest, "repository@sha256:…", or ID if the image did not come from
	// a registry.
	Digest string
	// Volumes are the paths that the image declares as volumes.
	Volumes []string
	// DataDirectory is the value of desired.DataDirectoryVariable in the image, or "".
	DataDirectory string
	// PreStopLabel is the value of LabelPreStop in the image itself.
	PreStopLabel string
}

// Volume describes an engine volume.
type Volume struct {
	Name   string
	Driver string // "" means the local driver
	// Options are the driver options, without the PruneProofOptions.
	Options map[string]string
	Labels  map[string]string
	// Privileges are the privileges granted to the volume's deployment. The volume is created only
	// if they allow its Driver and Options.
	Privileges []string
	// External is true if the volume must already exist, because it is managed outside JACO.
	External bool
	// Empty is set by ListVolumes for a volume without files that this cluster did not create. It is false
	// if the files are not accessible.
	Empty bool
	// Mark records whether the volume's data is complete, moved or restored. ListVolumes sets it.
	Mark CopyMark
}

// ContainerSpec is the input of Engine.Create: a service's accepted container definition, plus the
// names that it uses on this engine. Never print it, because its environment contains decrypted
// secrets.
type ContainerSpec struct {
	Name      string
	Labels    map[string]string // JACO's labels, which override the user's
	Container desired.Container
	// Deployment is the name of the container's deployment.
	Deployment string
	// Privileges are the privileges granted to the deployment's accepted revision.
	Privileges []string
	// Networks holds the engine's network names, in the order of Container.Networks. For a mesh
	// network, the entry names a bridge with free addresses. Such an entry has no aliases, because
	// the engine would resolve an alias only to this node's replicas.
	Networks []desired.Attachment
	// Links holds entries "TARGET:NAME" for some of the Networks. On that network, the container resolves NAME only
	// to the containers with the alias TARGET.
	Links map[string][]string
	// Expose is desired.Service.Expose.
	Expose []desired.PortRange
	// Addresses fixes the container's address in some of the Networks. The engine chooses the others.
	Addresses map[string]netip.Addr
	// DNS lists the upstream resolvers for the container. If it is empty, Container.DNS or the
	// node's resolvers are used.
	DNS []netip.Addr
	// Volumes maps the volume names in Container.Mounts to the engine's names.
	Volumes map[string]string
	// Relabel is desired.Service.Relabel.
	Relabel map[string]string
	// HostRoots maps the source of a bind mount to the host directory that the mount must stay
	// inside, even through symbolic links.
	HostRoots map[string]string
	// Files maps the targets of repository file mounts to their paths on the node.
	Files map[string]string
	// Secrets lists the decrypted files to mount read-only. The engine uses it instead of
	// Container.Secrets.
	Secrets []SecretMount
}

// EventAction is the type of an engine event.
type EventAction string

// The event actions that the agent handles, named as in Docker. An Engine delivers no others.
const (
	ActionCreate     EventAction = "create"
	ActionStart      EventAction = "start"
	ActionKill       EventAction = "kill" // a signal was sent through the engine
	ActionStop       EventAction = "stop" // the container exited after a stop request
	ActionDie        EventAction = "die"
	ActionOOM        EventAction = "oom"
	ActionPause      EventAction = "pause"
	ActionUnpause    EventAction = "unpause"
	ActionRename     EventAction = "rename"
	ActionUpdate     EventAction = "update"
	ActionHealth     EventAction = "health_status"
	ActionUnmount    EventAction = "unmount" // a container that used the volume exited
	ActionDestroy    EventAction = "destroy"
	ActionPrune      EventAction = "prune"      // unused volumes were removed; the event does not name them
	ActionConnect    EventAction = "connect"    // a container was connected to a network
	ActionDisconnect EventAction = "disconnect" // a container was disconnected from a network

	// ActionForeignStart replaces ActionStart for a container that is not in this cluster. Its event has only a time.
	ActionForeignStart EventAction = "foreign start"
)

// Event is an event from the engine.
type Event struct {
	Action    EventAction
	Container string // the container's ID
	Replica   string // the container's LabelReplica; "" for connect and disconnect
	Network   string // network name, for connect and disconnect
	Volume    string // volume name, for volume events, which have no container
	Signal    int    // for ActionKill
	ExitCode  int    // for ActionDie
	Time      time.Time
}

// LogOptions selects the lines that Logs returns.
type LogOptions struct {
	Follow bool
	Since  time.Time // zero means from the start
	Tail   int       // number of last records (see LogRecordBytes); 0 means all
	// WholeLines makes Tail count lines instead of records. The end of the log is then read more
	// than once.
	WholeLines bool
}

const (
	// LogRecordBytes is the maximum size of a record in the engine's logs. A longer line takes
	// several records.
	LogRecordBytes = 16 << 10
	// MaxLogLineBytes limits the memory for one line, and keeps the line within one RPC message.
	// It exceeds the size of a container's whole log with the default settings.
	MaxLogLineBytes = 32 << 20
)

// LogLine is one line of a container's log.
type LogLine struct {
	Time   time.Time
	Stderr bool
	Text   string // without the newline
}

// Records returns an upper bound for the number of records that the line takes. It allows for the
// carriage return that a terminal adds.
func (l LogLine) Records() int { return 1 + (len(l.Text)+1)/LogRecordBytes }

// HostPaths checks the paths of an engine's host.
type HostPaths interface {
	SourceChecker
	PathInspector
	PathFinder
}

// SourceChecker finds mounts whose disk is missing.
type SourceChecker interface {
	// CheckSources checks that the host paths that a container mounts are on mounted disks. It
	// covers the sources of bind mounts, and the host paths that volumes bind. The container's
	// volumes must exist. The error includes a remedy.
	CheckSources(ctx context.Context, spec ContainerSpec) error
}

// PathInspector reads the paths of a host.
type PathInspector interface {
	// InspectPath returns the content of a host path.
	InspectPath(ctx context.Context, path string) cluster.PathContent
}

// PathFinder looks up the paths of a host.
type PathFinder interface {
	// FindPath returns ErrNotFound if a host path does not exist. It follows symbolic links.
	FindPath(ctx context.Context, path string) error
}

// SecretMount mounts a decrypted file into a container.
type SecretMount struct {
	Source string // path on this node
	Target string // path in the container
}

// Account holds registry credentials. It prints only its username.
type Account struct {
	Username string
	Password string
}

// String implements fmt.Stringer.
func (a Account) String() string { return a.Username }

// GoString implements fmt.GoStringer.
func (a Account) GoString() string { return a.Username }

// ClockSlack is the largest time difference for which the wall clock is trusted to order two
// timestamps. A larger difference may mean that the clock was set back.
const ClockSlack = 10 * time.Second

// ProbeTarget is the container that Engine.Probe checks.
type ProbeTarget struct {
	PID int // of the main process
	// Address is the address to connect to. Without one, the check uses the container's loopback interface.
	Address netip.Addr
	// Serves reports whether clients get a path of a host from this container, so that the check follows a redirect to it.
	// If it is nil, the check follows no redirect.
	Serves func(host, path string) bool
}

// ResponseError is the error of a check to which the container has responded, for example with status 503.
type ResponseError string

func (e ResponseError) Error() string { return string(e) }

// VolumeChecker is implemented by an Engine that can see the files of its volumes.
type VolumeChecker interface {
	// IsVolumeEmpty reports whether a volume is a local directory without any entry but lost+found.
	IsVolumeEmpty(ctx context.Context, name string) (bool, error)
}

// PortChecker is implemented by an Engine that can check the TCP ports of a container.
type PortChecker interface {
	// CheckPorts checks which of the given ports accept connections at an address of a running
	// container. It must be cheap, and must work while the engine is unreachable. An error means that
	// the state of the ports is unknown.
	CheckPorts(ctx context.Context, c Container, address netip.Addr, ports []uint16) (PortCheck, error)
}

// PortCheck is the result of PortChecker.CheckPorts.
type PortCheck struct {
	// Open lists the requested ports that accept connections.
	Open []uint16
	// Loopback lists the requested ports on which the container listens only on a loopback address.
	Loopback []uint16
	// Other lists the remaining ports on which the container listens.
	Other []uint16
	// Elsewhere lists the container's other addresses on which it listens on a requested port that is not open.
	Elsewhere []netip.AddrPort
}

// PortForwarder is implemented by a PortChecker whose results can have PortCheck.Elsewhere.
type PortForwarder interface {
	// ForwardPorts makes a running container pass the connections to an address on to its listeners on other
	// addresses, with the same ports. It replaces the effect of earlier calls, and lasts as long as the container.
	ForwardPorts(ctx context.Context, c Container, address netip.Addr, listeners []netip.AddrPort) error
}

// ExecWatcher is implemented by an Engine that can report the use of docker exec.
type ExecWatcher interface {
	// WatchExecs calls report for each command that starts in one of JACO's containers, except
	// healthchecks and the commands that this Engine runs. It reconnects whenever the engine is
	// lost, and returns when ctx ends. Call it at most once.
	WatchExecs(ctx context.Context, report func(ManualExec))
}

// ManualExec is a command that neither JACO nor the engine started.
type ManualExec struct {
	Time time.Time
	// Container is the container's name. Deployment, Service and Replica are empty for the
	// temporary container of a restore.
	Container                    string
	Deployment, Service, Replica string
	// Program is the command's name, or "" if it has no printable name. It never includes
	// arguments, which can hold passwords.
	Program string
	// Uncertain is set if the container could not be inspected, so the command may have been its
	// healthcheck.
	Uncertain bool
}
