package agent

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// What an engine answers besides success. Implementations wrap these; an error
// that is none of them is the engine's own refusal, and its text is for people.
var (
	// ErrNotFound is returned when a named container, image, network or volume
	// does not exist on the engine.
	ErrNotFound = errors.New("not found on the engine")
	// ErrConflict is returned by Create when the name is taken, by Remove when the
	// container runs, and by RemoveVolume when a container has the volume.
	ErrConflict = errors.New("conflict on the engine")
	// ErrUnavailable is returned when the engine did not answer: it is not
	// running, broke the connection, or ran into a deadline. What the call was
	// to do may or may not have happened.
	ErrUnavailable = errors.New("engine does not answer")
)

// Engine is a container engine on this node, seen through the label
// sh.jaco.cluster of one cluster: what does not carry it is neither listed nor
// touched.
//
// All methods may be called concurrently, also for the same object; the agent
// never acts twice at a time on one replica. Each blocks until it is done or
// ctx ends. A call that was given up may still take effect afterwards: callers
// look again.
type Engine interface {
	// Info asks for the engine's version and capacity. It is also how the agent
	// finds out whether the engine answers at all.
	Info(ctx context.Context) (Info, error)
	// Events opens the event stream. When it returns, what happens from now on
	// will be delivered, or failed holds an error. failed delivers exactly one
	// error, when the stream ends; nothing follows on events. Only events of
	// this cluster's containers, of what is joined to networks, and of volumes that
	// come and go are delivered.
	// The stream is given up by ending ctx.
	Events(ctx context.Context) (events <-chan Event, failed <-chan error)
	// List returns this cluster's containers in every state, complete as
	// Inspect returns them.
	List(ctx context.Context) ([]Container, error)
	// Inspect returns a container by id or by name, whoever made it
	// (Container.Labels tells). ErrNotFound: there is none.
	Inspect(ctx context.Context, idOrName string) (Container, error)

	// Image returns what a reference stands for on this engine, without asking
	// a registry. ErrNotFound: it is not there.
	Image(ctx context.Context, reference string) (Image, error)
	// Pull fetches an image, in the name of the account unless that is nil;
	// progress is discarded.
	Pull(ctx context.Context, reference string, account *Account) error
	// FindNetwork looks for a network by name, whoever made it. ErrNotFound: it is
	// not there.
	FindNetwork(ctx context.Context, name string) error
	// EnsureVolume makes the volume unless one of that name exists; an existing
	// one is used as it is, because what it holds is worth more than its label.
	// An external one is only looked for; ErrNotFound: it is not there.
	EnsureVolume(ctx context.Context, v Volume) error
	// FindVolume looks for a volume by name, whoever made it. ErrNotFound: it is not
	// there.
	FindVolume(ctx context.Context, name string) error
	// ListVolumes returns all volumes of the engine, whoever made them.
	ListVolumes(ctx context.Context) ([]Volume, error)
	// VolumeSize measures what a volume holds, in bytes; 0 where that cannot be seen.
	VolumeSize(ctx context.Context, name string) (int64, error)
	// Mounted returns every container of the engine with something mounted, whoever made
	// it and whatever it does. Of them it tells the id, name, labels, status and mounts.
	Mounted(ctx context.Context) ([]Container, error)
	// RemoveVolume removes a volume by name, with what it holds; ErrNotFound is
	// not reported. ErrConflict: a container has it.
	RemoveVolume(ctx context.Context, name string) error

	// Create makes a container, attached to all its networks, without starting
	// it, and returns its id. ErrConflict: the name is taken. ErrNotFound: the
	// image or a network is gone. After any error but ErrUnavailable no
	// container was left behind. It refuses a spec that needs more than its Privileges.
	Create(ctx context.Context, c ContainerSpec) (string, error)
	// Start starts a created container; one that runs is left alone.
	Start(ctx context.Context, id string) error
	// Stop sends the container's own stop signal and kills it after its own
	// grace period, both fixed when it was made; it returns when the container
	// has ended. One that does not run is left alone.
	Stop(ctx context.Context, id string) error
	// Recheck makes the engine take up the healthchecks of a container again
	// without stopping it, and lets one go on that is paused. Docker 20.10
	// forgets healthchecks when it is restarted under live containers, and would
	// show their last health for ever.
	Recheck(ctx context.Context, id string) error
	// Check runs a container's own healthcheck in it once, as the engine does,
	// and reports whether it passed. What it answers does not change the health
	// that the engine shows. A container without a healthcheck passes none.
	Check(ctx context.Context, id string) (passed bool, err error)
	// Exec runs a command in a container, and returns its exit status and output. It refuses a
	// command that needs more than the given privileges.
	Exec(ctx context.Context, id string, command desired.Hook, privileges []string) (status int, output string, err error)
	// Remove removes a container that does not run. Its volumes stay. ErrNotFound is not
	// reported. ErrConflict: it runs, as after a docker restart, and has to be stopped first: a
	// database that is killed in its first moments may never start on its data again.
	Remove(ctx context.Context, id string) error
	// Destroy kills a container if it runs, and removes it: for one without data of its own.
	Destroy(ctx context.Context, id string) error
	// Logs calls line for each line the container wrote, in order, until the
	// log ends (with Follow: the container), line returns an error, which Logs
	// then returns, or ctx ends. Lines longer than 16 KiB may come in pieces. Once a line
	// has come, the others do so even if the container is removed meanwhile.
	Logs(ctx context.Context, idOrName string, o LogOptions, line func(LogLine) error) error
}

// Info is what an engine says of itself and its host.
type Info struct {
	Version string
	CPU     int64 // billionths of a core
	Memory  int64 // bytes
	// LiveRestore says that containers run on while the engine is away.
	LiveRestore bool
}

// Status is what a container is doing.
type Status string

// The states of a container, as the engine knows them.
const (
	StatusCreated  Status = "created" // never started
	StatusRunning  Status = "running"
	StatusPaused   Status = "paused"
	StatusExited   Status = "exited"   // ended; the engine may have failed to remove it
	StatusRemoving Status = "removing" // ended, and about to disappear
)

// ended reports whether a container has run and runs no more.
func (s Status) ended() bool { return s == StatusExited || s == StatusRemoving }

// Health is what a container's healthcheck says.
type Health string

// The answers of a healthcheck.
const (
	HealthNone      Health = "" // there is no healthcheck
	HealthStarting  Health = "starting"
	HealthHealthy   Health = "healthy"
	HealthUnhealthy Health = "unhealthy"
)

// Container is a container as the engine showed it.
type Container struct {
	ID     string
	Name   string // without the engine's slash
	Labels map[string]string
	Status Status
	Dead   bool // ended, and the engine failed to remove it: nobody can start it again
	Health Health
	// HealthOutput is what the last failed check wrote; only with HealthUnhealthy.
	HealthOutput string
	// HealthDue is when the healthcheck should have answered next; zero without one.
	HealthDue time.Time
	ExitCode  int
	OOMKilled bool
	Error     string // why the engine could not start it
	StartedAt time.Time
	EndedAt   time.Time // zero while it runs
	ImageID   string
	// Networks maps each network it is attached to, by name, to its address
	// there; the address is invalid while it does not run.
	Networks map[string]netip.Addr
	// StopGrace is how long Stop may take before the container is killed.
	StopGrace time.Duration
	// Mounts are the volumes and paths of the node that it has.
	Mounts []Mount
}

// Mount is a volume or a path of the node inside a container.
type Mount struct {
	Volume   string // the engine's name; "" for a path
	Source   string // path on the node
	Target   string // path in the container
	Writable bool
}

// Image is what a reference stands for.
type Image struct {
	ID string // the image's own id, "sha256:…"
	// Digest is "repository@sha256:…" as the registry knows it, or ID when the
	// image came from no registry.
	Digest string
	// Volumes are the paths that the image declares as volumes.
	Volumes []string
	// PreStopLabel is the value of LabelPreStop in the image itself.
	PreStopLabel string
}

// Volume is one volume.
type Volume struct {
	Name   string
	Driver string // "": the engine's local one
	// Options are the driver's.
	Options map[string]string
	Labels  map[string]string
	// Privileges must cover Driver and Options for the volume to be created.
	Privileges []string
	// External says that it is there already, made by somebody else.
	External bool
	// Empty says, of a listed one of another cluster, that there was nothing in it. False
	// where that cannot be seen.
	Empty bool
	// Mark says, of a listed one, whether it is a copy.
	Mark CopyMark
	// target is where an unnamed one is mounted.
	target string
	// declared is what its file says of it; nil for an unnamed one.
	declared *desired.Volume
}

// ContainerSpec is everything that Create needs: the accepted container of a
// service and the names that it gets on this engine. Its environment holds
// decrypted values: it is never printed.
type ContainerSpec struct {
	Name      string
	Labels    map[string]string // JACO's; they win over the user's
	Container desired.Container
	// Deployment owns the container, and Privileges were granted to its accepted revision.
	Deployment string
	Privileges []string
	// Networks are in the order of Container.Networks, with the engine's names:
	// those of the mesh are bridges with room, and have no aliases here, which the
	// engine would answer with the replicas of this node alone.
	Networks []desired.Attachment
	// DNS are the resolvers that the engine asks on behalf of the container; empty:
	// those of Container.DNS, or the node's own.
	DNS []netip.Addr
	// Volumes maps the volumes that Container.Mounts names to the engine's names.
	Volumes map[string]string
	// HostRoots maps the sources of bind mounts to the directories that must confine them.
	HostRoots map[string]string
	// Files maps the targets of mounts that hold files to their paths on the node.
	Files map[string]string
	// Secrets are mounted read-only, in the place of Container.Secrets.
	Secrets []SecretMount
}

// EventAction is what happened.
type EventAction string

// The actions that the agent looks at; an engine delivers no other. They are
// Docker's words.
const (
	ActionCreate     EventAction = "create"
	ActionStart      EventAction = "start"
	ActionKill       EventAction = "kill" // a signal was sent through the engine
	ActionStop       EventAction = "stop" // the engine was asked to stop it, and it has ended
	ActionDie        EventAction = "die"
	ActionOOM        EventAction = "oom"
	ActionPause      EventAction = "pause"
	ActionUnpause    EventAction = "unpause"
	ActionRename     EventAction = "rename"
	ActionUpdate     EventAction = "update"
	ActionHealth     EventAction = "health_status"
	ActionUnmount    EventAction = "unmount" // of a volume: a container that had it ended
	ActionDestroy    EventAction = "destroy"
	ActionConnect    EventAction = "connect"    // to a network
	ActionDisconnect EventAction = "disconnect" // from a network
)

// Event is one thing that happened on the engine.
type Event struct {
	Action    EventAction
	Container string // id
	Replica   string // the container's label; "" with connect and disconnect
	Network   string // name; with connect and disconnect
	Volume    string // name, where a volume was made or removed: then there is no container
	Signal    int    // with ActionKill
	ExitCode  int    // with ActionDie
	Time      time.Time
}

// LogOptions selects lines.
type LogOptions struct {
	Follow bool
	Since  time.Time // zero: from the start
	Tail   int       // last lines only; 0: all
}

// LogLine is one line that a container wrote.
type LogLine struct {
	Time   time.Time
	Stderr bool
	Text   string // without the line end
}
