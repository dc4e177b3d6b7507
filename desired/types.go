package desired

import (
	"net/netip"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired/limit"
)

// Deployment is the desired state of one folder below deployments/.
type Deployment struct {
	Name string
	// Folder and Environment are set only for a deployment with environments. Folder is the name of
	// its folder below deployments/.
	Folder      string `json:",omitempty"`
	Environment string `json:",omitempty"`
	// Preview is nil unless the environment is a preview environment.
	Preview *Preview `json:",omitempty"`
	// WhenOpen holds the services, networks, volumes and routes that a free preview environment would have with a pull
	// request. Its image tags are placeholders. It is nil for any other deployment, and if the files are invalid.
	WhenOpen *Deployment `json:"-"`
	// NoSchedules is set by `schedules: false`. The jobs keep Service.Schedules, but run only on demand.
	NoSchedules bool `json:",omitempty"`
	// SharedPorts lists the published host ports that a further environment inherits from the shared files, sorted.
	SharedPorts []uint16 `json:"-"`
	// Size counts all files in the folder, including files that no service uses.
	Size Size `json:"-"`
	// NearLimits lists the limits that the deployment has almost reached.
	NearLimits limit.Warnings `json:"-"`
	// Settings is set by Compile. Read it with SettingsFile.
	Settings SettingsFile `json:"-"`
	// Project is the name that COMPOSE_PROJECT_NAME or the top-level `name` gives the Compose project, or "".
	Project string `json:"-"`
	// Legacy is the Options.Legacy that the deployment was compiled with.
	Legacy bool `json:"-"`
	// These three fields repeat Options.IgnoreReaders, Options.HashCiphertexts and Options.KeptDigests.
	IgnoresReaders    bool        `json:"-"`
	HashesCiphertexts bool        `json:"-"`
	KeptDigests       KeptDigests `json:"-"`
	// SharedTags holds the assignments of ImagesFile if the deployment also reads it as an env file.
	SharedTags map[string]string `json:"-"`
	// Replaces names a Compose project or Swarm stack. No replica starts on a node until that project is gone from it.
	Replaces string `json:",omitempty"`
	// AlsoReplaces holds the other projects if jaco.yaml lists several. Read both fields with ReplacedProjects.
	AlsoReplaces []string `json:",omitempty"`

	Services []Service // sorted by name
	Networks []Network // sorted by name; only those that a service uses
	Volumes  []Volume  // sorted by name; only those that a service uses
	// CopySettings apply to each node's copy, so the elements of Volumes and Service.PathBackups do not have them.
	CopySettings CopySettings `json:",omitempty"`
	// FoundBackups holds the backups of unnamed volumes, and of each node's copies; see WithDefaultBackups.
	FoundBackups []Volume `json:",omitempty"`
	// Risks lists the risks that the files have not answered.
	Risks Risks `json:"-"`
	// PublicRoutes holds the keys of the routes with `auth: none`, which affects only Risks.
	PublicRoutes []string `json:"-"`
	// Routes are the ingress routes, sorted by domain, path and port.
	Routes []Route `json:",omitempty"`
	// RouteSecrets are the user-supplied certificates of the routes, sorted by name.
	RouteSecrets []RouteSecret `json:",omitempty"`
	// PasswordFiles are the htpasswd files of the routes, sorted by name.
	PasswordFiles []RouteSecret `json:",omitempty"`
	// Needs lists the privileges that the deployment requires, sorted by file and line. The
	// services contain their privileged settings even if the privileges are not granted. Call Gate
	// to check the privileges against a trust policy.
	Needs []Need `json:",omitempty"`
	// RestoreNeeds lists the restores from the backups of a named cluster. They need their privilege
	// only if Options.TakeOver refuses them.
	RestoreNeeds []Need `json:",omitempty"`
	// Ignored lists the fields that have no effect, or a different effect than in Docker Compose,
	// with the reasons.
	Ignored []Note
}

// Service returns the service with the given name, or nil.
func (d *Deployment) Service(name string) *Service {
	for i := range d.Services {
		if d.Services[i].Name == name {
			return &d.Services[i]
		}
	}
	return nil
}

// Note is a warning about a position in a file. It does not prevent compilation.
type Note struct {
	File    string // path inside the repository
	Line    int    // 1-based; 0 if the note concerns the whole file
	Field   string // "services.web.tty"
	Message string
	// Privilege is set if the note applies only while that privilege is not granted. See
	// Deployment.Notes.
	Privilege string `json:",omitempty"`
	// Warning is set if the difference can lose data, drop or expose a secret, or run something else.
	Warning bool `json:",omitempty"`
	// IsRisk is set if the warning describes an element of Deployment.Risks.
	IsRisk bool `json:",omitempty"`
}

// String formats the note as "file:line: field: message".
func (n Note) String() string {
	return Problem{File: n.File, Line: n.Line, Field: n.Field, Message: n.Message}.String()
}

// Mode selects how a service's replica count is determined.
type Mode string

// The modes of a service.
const (
	Replicated Mode = "replicated" // the count is Service.Replicas
	Global     Mode = "global"     // one replica on each eligible node
)

// Strategy selects how replicas are distributed over nodes.
type Strategy string

// The placement strategies of jaco.yaml.
const (
	Spread Strategy = "spread" // as evenly as possible
	Pack   Strategy = "pack"   // fill one node before using the next
	Hosts  Strategy = "hosts"  // spread over the listed nodes only
)

// Service is one service of a deployment with every default made explicit.
type Service struct {
	Name     string
	Mode     Mode
	Replicas int // only for Replicated
	// Job is true if replicas run to completion. There are four kinds of jobs:
	//   - a service with deploy.mode replicated-job or global-job;
	//   - a service whose completion another service awaits;
	//   - a service with a Timeout;
	//   - a job with triggers (see Triggered).
	//
	// The first three kinds run once per version of the service.
	Job bool `json:",omitempty"`
	// Timeout is the time limit for each run of a job (x-jaco-timeout). 0 means no limit.
	Timeout time.Duration `json:",omitempty"`
	// Schedules are the schedules of a job. One container runs each time a schedule is due.
	Schedules []Schedule `json:",omitempty"`
	// OnDemand is true if a signed tag can request a run of the job.
	OnDemand  bool `json:",omitempty"`
	Placement Placement
	// NoRebalance excludes the service from rebalancing (rebalance: false in jaco.yaml).
	NoRebalance bool `json:",omitempty"`
	// Container is the definition of each replica. SpecHash covers only Container and the networks
	// and volumes that it uses, so scaling or moving a service does not change the hash.
	Container Container
	SpecHash  string // 64 hexadecimal digits; filled in by Compile
	Update    Update
	// Rollback is deploy.rollback_config. It replaces Update when the deployment is rolled back to
	// this revision. If it is nil, Update applies.
	Rollback  *Update `json:",omitempty"`
	Restart   Restart
	DependsOn []Dependency // sorted by service
	// Depth is the length of the longest chain of dependencies below the service.
	Depth uint32 `json:"-"`
	// Drain is how long a replica keeps serving after it stops receiving new clients. If it is nil,
	// the replica serves while clients may have cached its address, up to DefaultDrain.
	Drain *time.Duration
	// Canary is how long a new replica and an old replica both serve, while their errors are compared (x-jaco-canary). It is 0
	// if the key is absent or has no effect.
	Canary time.Duration `json:",omitempty"`
	// ReplaceUnhealthy is nil unless the compose file sets x-jaco-replace-unhealthy.
	ReplaceUnhealthy *ReplaceUnhealthy `json:",omitempty"`
	// LeaveData lists the paths in the container whose earlier data the service no longer needs (x-jaco-leave-data).
	LeaveData []string `json:",omitempty"`
	// ShareWrites lists the host paths to which other deployments may write too (x-jaco-share-writes).
	ShareWrites []string `json:",omitempty"`
	// TemplateLabels are the values of .Service.Labels in templates. The map is nil if the service
	// uses no templates; see Expand.
	TemplateLabels map[string]string `json:",omitempty"`
	// HealthcheckDefaults is read by DeclaredHealthcheck.
	HealthcheckDefaults HealthcheckDefaults `json:"-"`
	// Relabel maps the target of a bind mount to its SELinux option, "z" or "Z".
	Relabel map[string]string `json:",omitempty"`
	// Expose lists the ports of the field expose, sorted. They are not hashed, because released versions ignored the field.
	Expose []PortRange `json:",omitempty"`
	// PathBackups has an element for each bind mount with x-jaco-backup. Only Name, Backup and HostPath are set.
	PathBackups []Volume `json:",omitempty"`
	// PathsWithoutBackup lists the host paths whose mount has `x-jaco-backup: none`.
	PathsWithoutBackup []string `json:",omitempty"`
}

// Triggered reports whether the service is a job that runs on a schedule or on request, rather than
// once per version.
func (s *Service) Triggered() bool { return len(s.Schedules) > 0 || s.OnDemand }

// Placement controls which nodes a service's replicas run on.
type Placement struct {
	Strategy    Strategy
	Hosts       []string // only for the Hosts strategy; sorted
	Constraints []Constraint
	// Preferences lists distinct node labels over whose values replicas are spread. Each label
	// subdivides the groups of the previous label. They take priority over spreading by zone and by
	// node.
	Preferences []string `json:",omitempty"`
	// MaxReplicasPerNode is 0 for no limit. It is 1 for a service that publishes a fixed host port.
	MaxReplicasPerNode int
}

// Constraint is one line of deploy.placement.constraints.
type Constraint struct {
	// Key is "node.hostname" or "node.labels.<label>".
	Key   string
	Equal bool // true for ==, false for !=
	Value string
}

// Container describes the container that the engine runs for a replica. Its canonical encoding is
// hashed (see specFields), so the zero value of a new field must keep the previous behaviour.
type Container struct {
	Image       string
	Command     []string // nil uses the image's command
	Entrypoint  []string // nil uses the image's entrypoint
	Environment map[string]string
	Labels      map[string]string // user labels; sh.jaco.* is refused
	User        string
	WorkingDir  string
	Hostname    string
	Ports       []Port
	Networks    []Attachment // sorted by network; non-empty unless Isolation.Network is set
	Mounts      []Mount      // sorted by target
	Healthcheck *Healthcheck // nil uses the image's healthcheck
	NodeCheck   *NodeCheck   `json:",omitempty"` // if set, the engine runs no healthcheck
	Resources   Resources
	StopSignal  string        // "" uses the image's signal, or SIGTERM
	StopGrace   time.Duration // default 10 s
	Init        bool
	ReadOnly    bool
	CapDrop     []string
	Ulimits     []Ulimit
	Sysctls     map[string]string
	ExtraHosts  []string // "name:address"
	Logging     Logging
	PullPolicy  PullPolicy
	ShmSize     int64     // bytes; 0 uses the engine's default
	Isolation   Isolation `json:",omitzero"`
	// Secrets are files that the node decrypts when it creates the container.
	Secrets []Secret `json:",omitempty"` // sorted by target
	// SecretEnvironment lists encrypted env files. Only their variable names are known here. The
	// node decrypts the values when it creates the container.
	SecretEnvironment []SecretEnvironment `json:",omitempty"`
	// SecretValues holds the variables whose values contain encrypted variables. They are not in Environment.
	SecretValues map[string]SecretText `json:",omitempty"`
	// SecretFields holds the commands and labels that contain encrypted variables.
	SecretFields SecretFields `json:",omitzero"`
	// SecretSources lists the files with the encrypted variables of SecretValues, SecretFields and Secrets. It is not
	// hashed, so a change to another variable of such a file does not replace the container.
	SecretSources []SecretEnvironment `json:",omitempty"`
	// DNS lists the resolvers for names outside the mesh, in order. They replace the node's
	// resolvers.
	DNS []netip.Addr `json:",omitempty"`
	// DNSSearch lists the search domains, in order. Nil uses the node's search domains, and a
	// single "." disables them.
	DNSSearch  []string `json:",omitempty"`
	DNSOptions []string `json:",omitempty"` // resolver options, appended to the node's options
	GroupAdd   []string `json:",omitempty"` // supplementary groups
	DomainName string   `json:",omitempty"`
	// Annotations are passed to the container runtime, and StorageOpt to the engine's storage
	// driver.
	Annotations map[string]string `json:",omitempty"`
	StorageOpt  map[string]string `json:",omitempty"`
	Runtime     string            `json:",omitempty"` // "" uses the engine's default
	// PostStart hooks run after the container starts, and PreStop hooks before it is stopped.
	PostStart []Hook `json:",omitempty"`
	PreStop   []Hook `json:",omitempty"`
	TTY       bool   `json:",omitempty"` // allocate a terminal
	StdinOpen bool   `json:",omitempty"` // keep standard input open, although nothing writes to it
}

// Isolation holds the settings that change a container's isolation from the node. Settings that
// weaken it need a privilege.
type Isolation struct {
	Privileged  bool
	CapAdd      []string // without CAP_, sorted
	SecurityOpt []string // "name=value", sorted
	Devices     []Device // sorted by target
	// DeviceRules are device cgroup rules such as "c 1:3 rwm", sorted.
	DeviceRules []string `json:",omitempty"`
	// Accelerators are devices that are requested by capability, such as GPUs.
	Accelerators []Accelerator `json:",omitempty"`
	Network      NetworkMode
	HostPID      bool
	HostIPC      bool
	HostUTS      bool
	HostUsers    bool
}

// NetworkMode is a service's network_mode: HostNetwork, NoNetwork, or "service:NAME" to share
// another service's network namespace.
type NetworkMode string

// serviceNetwork is the prefix of a NetworkMode that names a service.
const serviceNetwork = "service:"

// Service returns the service whose network namespace is shared, or "" for other modes.
func (m NetworkMode) Service() string {
	name, found := strings.CutPrefix(string(m), serviceNetwork)
	if !found {
		return ""
	}
	return name
}

// The network modes. With the empty mode, a container joins the networks in Container.Networks.
const (
	HostNetwork NetworkMode = "host" // the node's network namespace
	NoNetwork   NetworkMode = "none" // loopback only
)

// Device is a host device that is mapped into a container.
type Device struct {
	Source      string // path on the node
	Target      string // path in the container
	Permissions string // a combination of r, w and m
}

// Accelerator is a request for devices such as GPUs.
type Accelerator struct {
	Driver       string
	Count        int64 // -1 means all
	IDs          []string
	Capabilities []string
	Options      map[string]string
}

// EncryptedFile is a SOPS file in the deployment's folder.
type EncryptedFile struct {
	Path string // path inside the repository
	Data string // the encrypted content
	// SharedPath is set if the file is in an environment's folder. It is the path that the file
	// would have among the shared files. The spec hash uses it, so moving the file restarts nothing.
	SharedPath string `json:",omitempty"`
	// Digest holds the bytes that stand for Data in the spec hash. It is set only with Options.IgnoreReaders.
	Digest string `json:"-"`
}

// Secret is an encrypted file or variable that is decrypted and mounted in a container.
type Secret struct {
	Name   string // its key under secrets in the compose file
	File   EncryptedFile
	Value  *SecretText `json:",omitempty"` // set in place of File if the secret is an encrypted variable
	Target string      // absolute
	UID    uint32
	GID    uint32
	Mode   uint32 // default 0444
}

// SecretEnvironment lists the variables that one encrypted env file supplies.
type SecretEnvironment struct {
	File  EncryptedFile
	Names []string // sorted; excludes overridden variables
}

// Port is one published port.
type Port struct {
	HostIP    string // "" means all addresses
	Host      uint16 // 0 lets the engine choose
	Container uint16
	Protocol  string // "tcp" or "udp"
}

// PortRange is a range of container ports. First equals Last for a single port.
type PortRange struct {
	First, Last uint16
	Protocol    string // "tcp", "udp" or "sctp"
}

// Attachment joins a container to a network of its deployment.
type Attachment struct {
	Network string
	Aliases []string
}

// MountKind is the kind of a mount.
type MountKind string

// The kinds of mounts.
const (
	VolumeMount MountKind = "volume"
	TmpfsMount  MountKind = "tmpfs"
	BindMount   MountKind = "bind"
	FilesMount  MountKind = "files" // files from the deployment's folder
)

// Mount mounts a volume, a tmpfs, a host path or repository files in a container.
type Mount struct {
	Kind     MountKind
	Volume   string // name in the compose file; "" for an anonymous volume
	Target   string
	ReadOnly bool
	NoCopy   bool
	Size     int64  // tmpfs size in bytes; 0 means unlimited
	FileMode uint32 // tmpfs mode; 0 means 1777
	// Options are additional tmpfs options such as "noexec" or "uid=1000", sorted.
	Options []string `json:",omitempty"`
	// Source is the host path of a bind mount, or the path in the deployment's folder for a
	// FilesMount. Propagation is a bind mount's propagation mode. An empty Propagation selects
	// Docker's default, rprivate.
	Source      string `json:",omitempty"`
	Propagation string `json:",omitempty"`
	// MustExist prevents the engine from creating a missing bind mount source.
	MustExist bool   `json:",omitempty"`
	Files     []File `json:",omitempty"` // ordered by path
	// Subpath is the path inside the volume to mount. "" mounts the whole volume.
	Subpath string `json:",omitempty"`
}

// Healthcheck is a Compose healthcheck with parsed durations.
type Healthcheck struct {
	Disable     bool
	Test        []string // ["CMD", …] or ["CMD-SHELL", line]
	Interval    time.Duration
	Timeout     time.Duration
	StartPeriod time.Duration
	Retries     int
}

// Resources are limits and reservations.
type Resources struct {
	CPULimit          int64 // billionths of a core; 0 means no limit
	MemoryLimit       int64 // bytes; 0 means no limit
	PidsLimit         int64 // 0 means no limit
	CPUReservation    int64 // billionths of a core
	MemoryReservation int64 // bytes

	MemorySwap  int64  `json:",omitempty"` // bytes, including MemoryLimit; -1 means no limit
	CPUShares   int64  `json:",omitempty"` // relative weight, normally 1024
	CPUPeriod   int64  `json:",omitempty"` // microseconds
	CPUQuota    int64  `json:",omitempty"` // microseconds per period
	CPUSet      string `json:",omitempty"` // "0-2,4"
	OOMScoreAdj int64  `json:",omitempty"`
	DiskWeight  uint16 `json:",omitempty"` // from 10 to 1000
	Disks       []Disk `json:",omitempty"` // sorted by path
}

// Disk limits a container's I/O on one block device. Zero values mean no limit.
type Disk struct {
	Path                  string
	Weight                uint16
	ReadBytes, WriteBytes int64 // per second
	Reads, Writes         int64 // operations per second
}

// Ulimit is one resource limit of the process.
type Ulimit struct {
	Name       string
	Soft, Hard int64
}

// Logging configures the engine's log driver. An empty Driver selects json-file with JACO's limits
// of 3 files of 10 MiB.
type Logging struct {
	Driver  string
	Options map[string]string
}

// PullPolicy selects when an image is pulled.
type PullPolicy string

// The pull policies. The default is PullMissing.
const (
	PullAlways  PullPolicy = "always"
	PullMissing PullPolicy = "missing"
	PullNever   PullPolicy = "never"
)

// RestartCondition selects when a replica that has exited is replaced.
type RestartCondition string

// The restart conditions.
const (
	RestartAny       RestartCondition = "any"
	RestartOnFailure RestartCondition = "on-failure"
	RestartNone      RestartCondition = "none"
)

// Restart is a service's restart policy, from deploy.restart_policy or restart.
type Restart struct {
	Condition   RestartCondition // default any
	Delay       time.Duration    // 0 uses the scheduler's backoff, from 1 s doubling to 1 min
	MaxAttempts int              // 0 means no limit
	Window      time.Duration    // a replica that ran this long resets the attempt count; 0 means no window
}

// Condition is the state that a dependency must reach.
type Condition string

// The conditions of depends_on.
const (
	Started Condition = "service_started"
	Healthy Condition = "service_healthy"
	// Completed requires the dependency to have exited successfully. It is then not restarted.
	Completed Condition = "service_completed_successfully"
)

// Dependency is one entry of depends_on.
type Dependency struct {
	Service   string
	Condition Condition
	Required  bool
	// Restart is true if the dependent service is replaced after the dependency was updated or got
	// another address.
	Restart bool `json:",omitempty"`
}

// Network is one network of a deployment.
type Network struct {
	Name     string
	Internal bool
	Labels   map[string]string
	// Engine is the name on the engine if the file sets name or external. It is empty if JACO
	// generates the name.
	Engine string `json:",omitempty"`
	// External marks an existing network, which this deployment neither creates nor removes.
	External bool `json:",omitempty"`
}

// Volume is one named volume of a deployment.
type Volume struct {
	Name   string
	Driver string // "" means local
	// Options are the driver options. For the local driver they describe a file system to mount.
	Options map[string]string `json:",omitempty"`
	Labels  map[string]string
	// Engine is the name on the engine if the file sets name, external, x-jaco-from or
	// x-jaco-restore. It is empty for the default name.
	Engine string `json:",omitempty"`
	// External marks an existing volume, which this deployment neither creates nor removes.
	External bool `json:",omitempty"`
	// Prune allows the volume to be removed once no accepted revision declares it (x-jaco-prune:
	// true). Otherwise the volume is never removed.
	Prune bool
	// From names the volume whose data this volume takes over (x-jaco-from), in the form
	// DEPLOYMENT/VOLUME, such as "shop/data". FromNothing means that the volume starts empty.
	// An absolute path names a host path that is copied; see FromPath.
	From string `json:",omitempty"`
	// Shared lets several replicas of a service write to the volume on one node (x-jaco-shared).
	// Otherwise each replica runs on a separate node with its own data.
	Shared bool `json:",omitempty"`
	// Home, if set, is the node whose copy is used when several nodes have a copy of the volume
	// (x-jaco-home).
	Home string `json:",omitempty"`
	// Node, if set, is the node that the data is moved to (x-jaco-node).
	Node string `json:",omitempty"`
	// Backup is nil for a volume that is not backed up. Deployment.WithDefaultBackups sets it for the volumes
	// without x-jaco-backup.
	Backup *VolumeBackup `json:",omitempty"`
	// NoBackup is set by `x-jaco-backup: none`.
	NoBackup bool `json:",omitempty"`
	// Restore is nil unless the volume has x-jaco-restore.
	Restore *VolumeRestore `json:",omitempty"`
	// InheritedLoader comes from an x-jaco-backup that a later compose file has removed. Only a volume that restores
	// has it; see DumpLoader.
	InheritedLoader *DumpLoader `json:",omitempty"`
	// IgnoreBackups lets the volume be created although its target has newer backups, up to this time
	// (x-jaco-ignore-backups).
	IgnoreBackups time.Time `json:",omitzero"`
	// Failover configures the automatic restore on another node when the volume's node is lost. If
	// it is nil, the volume's services wait for the lost node to return.
	Failover *VolumeFailover `json:",omitempty"`
	// Folder is true if the volume replaces a relative bind mount such as ./data.
	Folder bool `json:"-"`
	// HostPath is set only in Service.PathBackups. No Docker volume exists then, and EngineName only
	// labels the backups.
	HostPath *BackedUpPath `json:",omitempty"`
	// Unnamed and Copy are set only in Deployment.FoundBackups.
	Unnamed *UnnamedVolume `json:",omitempty"`
	Copy    *NodeCopy      `json:",omitempty"`
}
