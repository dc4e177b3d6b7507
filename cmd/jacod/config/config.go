package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Config is the content of /etc/jaco/jacod.yaml. It holds the settings that a machine needs before
// it can read the rest from git. If the file is missing, the defaults apply.
type Config struct {
	// Path is the file given with --config, or "" if none was given.
	Path string `yaml:"-"`
	// Source detects later changes of the file.
	Source Source `yaml:"-"`
	// Name is the node's name: lower-case letters, digits and dashes. Default: the first label of
	// the host name.
	Name string `yaml:"name"`
	// DataDir holds the node's keys, raft log, trust store and git mirror. Default /var/lib/jaco.
	DataDir string `yaml:"data_dir"`
	// Socket is the Unix socket that the jaco command connects to. Default /run/jaco/jaco.sock.
	Socket string `yaml:"socket"`
	// Group owns the socket and the embedded repository. Default "jaco". If the group does not
	// exist, only root has access.
	Group string `yaml:"group"`
	// Listen is the address of the control port. Default ":7000".
	Listen string `yaml:"listen"`
	// AdvertiseAddress is the IP address at which other nodes reach this node. Default: the address
	// that init or join chose.
	AdvertiseAddress string `yaml:"advertise_address"`
	// FollowAddress lets the cluster switch to this node's new address when the address changes.
	FollowAddress bool `yaml:"follow_address"`
	// HTTPListen is the address for health checks, metrics and the webhook. It must be a loopback
	// address. Default 127.0.0.1:7080.
	HTTPListen string `yaml:"http_listen"`
	// Engine is the Docker Engine's address. Default unix:///var/run/docker.sock.
	Engine  string  `yaml:"engine"`
	Webhook Webhook `yaml:"webhook"`
	// SecretFiles maps the secret names in cluster.yaml to the paths of the files that hold the
	// secrets. The leader reads the secrets for notifications. Ingress nodes read the ACME external
	// account binding key. Default none.
	SecretFiles map[string]string `yaml:"secret_files"`
	WireGuard   WireGuard         `yaml:"wireguard"`
	Edge        Edge              `yaml:"edge"`
	Ingress     Ingress           `yaml:"ingress"`
	Log         Log               `yaml:"log"`
	SavedLogs   SavedLogs         `yaml:"saved_logs"`
	Raft        Raft              `yaml:"raft"`

	IngressLimits IngressLimits `yaml:"ingress_limits"`
	// CredentialHelpers maps registry hosts to the names of Docker credential helpers. The name
	// ecr-login selects the program docker-credential-ecr-login. Default none.
	CredentialHelpers map[string]string `yaml:"credential_helpers"`

	// Version is the version of the running binary. It is not read from the file.
	Version string `yaml:"-"`
}

// WireGuard configures this node's interface to the mesh.
type WireGuard struct {
	// Mode selects the WireGuard implementation: kernel, userspace or auto. Default auto, which
	// uses the kernel if possible.
	Mode string `yaml:"mode"`
	// Interface is the interface name, at most 15 characters. In userspace mode it also names a
	// machine-wide control socket. Default jaco0.
	Interface string `yaml:"interface"`
	// Port is the UDP port that peers send to. Default 51820.
	Port int `yaml:"port"`
	// MTU is the MTU of the interface and of containers, in bytes. Default 0, which means the MTU
	// of the path to the peers minus WireGuard's overhead.
	MTU int `yaml:"mtu"`
}

// ControlPort returns the port number in Listen, or 0 if it has none.
func (c Config) ControlPort() uint16 {
	_, text, _ := net.SplitHostPort(c.Listen)
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}

// DashboardSocket returns the path of the root-only Unix socket through which the edge reaches the
// dashboard.
func (c Config) DashboardSocket() string {
	return strings.TrimSuffix(c.Edge.Socket, ".sock") + "-dashboard.sock"
}

// TrustedDashboardSocket returns the path of the root-only Unix socket to which the edge sends the
// dashboard requests that have passed its OIDC login.
func (c Config) TrustedDashboardSocket() string {
	return strings.TrimSuffix(c.Edge.Socket, ".sock") + "-oidc.sock"
}

// Edge configures how jacod reaches and starts the edge process.
type Edge struct {
	// Socket is the edge's root-only Unix socket. Default /run/jaco/edge.sock.
	Socket string `yaml:"socket"`
	// Start makes jacod start the edge as a detached process. Default false, which leaves that to
	// the service manager.
	Start bool `yaml:"start"`
}

// Ingress holds the per-node ingress settings. The cluster-wide settings are in cluster.yaml.
type Ingress struct {
	// ACMERoots is a PEM file with the roots for verifying the ACME server's TLS certificate. They
	// replace the system roots. Default none.
	ACMERoots string `yaml:"acme_roots"`
	// AccessLog enables logging of every request, at level info. Default false.
	AccessLog bool `yaml:"access_log"`
}

// IngressLimits limits the load that clients can put on this node's ingress.
type IngressLimits struct {
	// Connections limits the number of concurrent connections and, separately, of concurrent
	// requests. Default 0, which derives the limit from the machine's memory, with a minimum of
	// 16384.
	Connections int `yaml:"connections"`
	// PerClient limits the concurrent connections and, separately, the concurrent requests of one
	// client address. Default 0, which means half of Connections.
	PerClient int `yaml:"per_client"`
}

// Webhook configures the receiver for the git host's push webhooks.
type Webhook struct {
	// Listen is an additional address that serves only the webhook, for a git host on another
	// machine. Default none.
	Listen string `yaml:"listen"`
	// SecretFile is the file that holds the shared secret. Without it, every delivery is rejected.
	SecretFile string `yaml:"secret_file"`
}

// Log configures the daemon's log, which goes to standard error.
type Log struct {
	Format string `yaml:"format"` // auto (default) | journal | json | text
	Level  string `yaml:"level"`  // debug | info (default) | warn | error
}

// SavedLogs limits the retention of the logs of removed containers.
type SavedLogs struct {
	// Age is how long a line is kept after it was written. Default 24h. With 0, no logs are saved.
	Age time.Duration `yaml:"age"`
	// ReplicaMiB and TotalMiB limit the compressed size on disk of one replica's log and of all
	// logs. The oldest data is deleted first. Defaults 8 and 512.
	ReplicaMiB int64 `yaml:"replica_mib"`
	TotalMiB   int64 `yaml:"total_mib"`
}

func (l SavedLogs) validate() error {
	const most = 1 << 20 // 1 TiB
	if l.Age < 0 {
		return fmt.Errorf("saved_logs.age: %s is negative; use 0 to save no logs", l.Age)
	}
	for key, size := range map[string]int64{"replica_mib": l.ReplicaMiB, "total_mib": l.TotalMiB} {
		if size < 0 || size > most {
			return fmt.Errorf("saved_logs.%s: %d must be between 0 and %d", key, size, most)
		}
	}
	return nil
}

// Raft holds the raft timeouts. Shorter timeouts detect a dead leader sooner but tolerate less
// load. Zero values select the defaults of package consensus.
type Raft struct {
	Heartbeat time.Duration `yaml:"heartbeat"`
	Election  time.Duration `yaml:"election"`
	Lease     time.Duration `yaml:"lease"`
	Commit    time.Duration `yaml:"commit"`
}

// DefaultFile is the configuration file that is used without --config.
const DefaultFile = "/etc/jaco/jacod.yaml"

// Default returns the default configuration for a node named hostname.
func Default(hostname string) Config {
	return Config{
		Name:       hostname,
		DataDir:    "/var/lib/jaco",
		Socket:     "/run/jaco/jaco.sock",
		Group:      "jaco",
		Listen:     ":7000",
		HTTPListen: "127.0.0.1:7080",
		Engine:     "unix:///var/run/docker.sock",
		WireGuard:  WireGuard{Mode: "auto", Interface: "jaco0", Port: 51820},
		Edge:       Edge{Socket: "/run/jaco/edge.sock"},
		Log:        Log{Format: "auto", Level: "info"},
		SavedLogs:  SavedLogs{Age: 24 * time.Hour, ReplicaMiB: 8, TotalMiB: 512},
	}
}

// LoadHost calls Load with this machine's host name. If the parameter named is true, the user gave
// the path explicitly, and the file must exist.
func LoadHost(path string, named bool) (Config, error) {
	host, err := os.Hostname()
	if err != nil {
		return Config{}, fmt.Errorf("read the host name: %w", err)
	}
	host, _, _ = strings.Cut(host, ".")
	config, err := Load(path, strings.ToLower(host), named)
	if named {
		config.Path = path
	}
	return config, err
}

// DataDirOf reads only data_dir from a configuration file, and returns the default on any error. It
// is used to select the jacod version before the file is fully parsed, because the installed binary
// may be older and reject newer fields.
func DataDirOf(path string) string {
	config := struct {
		DataDir string `yaml:"data_dir"`
	}{Default("").DataDir}
	if data, err := os.ReadFile(path); err != nil || yaml.Unmarshal(data, &config) != nil || !filepath.IsAbs(config.DataDir) {
		return Default("").DataDir
	}
	return config.DataDir
}

// Load reads and validates a configuration file, using defaults for unset fields. A missing file is
// an error only if mustExist is set.
func Load(path, hostname string, mustExist bool) (Config, error) {
	source := readSource(path) // first, so that a concurrent edit counts as a change
	config, err := readSettings(path, hostname, mustExist)
	config.Source = source
	return config, err
}

func readSettings(path, hostname string, mustExist bool) (Config, error) {
	config := Default(hostname)
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !mustExist:
		return config, config.Validate()
	case err != nil:
		return Config{}, fmt.Errorf("read configuration: %w", err)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	if err := decoder.Decode(&config); err != nil && !errors.Is(err, io.EOF) {
		return Config{}, fmt.Errorf("%s: %w", path, explain(err, data))
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return Config{}, fmt.Errorf("%s: more than one YAML document", path)
	}
	if err := config.Validate(); err != nil {
		return Config{}, fmt.Errorf("%s: %w", path, explain(err, data))
	}
	return config, nil
}

var nodeNamePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Validate checks all values that can be checked without accessing the system.
func (c Config) Validate() error {
	if !nodeNamePattern.MatchString(c.Name) {
		return fmt.Errorf("name: %q is not a node name (lower-case letters, digits and dashes, at most 63 characters); set name in jacod.yaml", c.Name)
	}
	for key, path := range map[string]string{"data_dir": c.DataDir, "socket": c.Socket, "edge.socket": c.Edge.Socket} {
		if !filepath.IsAbs(path) {
			return fmt.Errorf("%s: %q is not an absolute path", key, path)
		}
	}
	if c.Ingress.ACMERoots != "" && !filepath.IsAbs(c.Ingress.ACMERoots) {
		return fmt.Errorf("ingress.acme_roots: %q is not an absolute path", c.Ingress.ACMERoots)
	}
	if c.IngressLimits.Connections < 0 || c.IngressLimits.PerClient < 0 {
		return errors.New("ingress_limits: limits must not be negative; omit a limit to use its default")
	}
	if filepath.Clean(c.Edge.Socket) == filepath.Clean(c.Socket) {
		return fmt.Errorf("edge.socket: %q is the same path as socket; the two must differ", c.Edge.Socket)
	}
	if err := c.WireGuard.validate(); err != nil {
		return err
	}
	if c.AdvertiseAddress != "" && net.ParseIP(c.AdvertiseAddress) == nil {
		return fmt.Errorf("advertise_address: %q is not an IP address", c.AdvertiseAddress)
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	host, _, err := net.SplitHostPort(c.HTTPListen)
	if err != nil {
		return fmt.Errorf("http_listen: %w", err)
	}
	if ip := net.ParseIP(host); ip == nil || !ip.IsLoopback() {
		return fmt.Errorf("http_listen: %q is not a loopback address; metrics and health checks must not be exposed to the network", c.HTTPListen)
	}
	if c.Webhook.Listen != "" {
		if _, _, err := net.SplitHostPort(c.Webhook.Listen); err != nil {
			return fmt.Errorf("webhook.listen: %w", err)
		}
		if c.Webhook.SecretFile == "" {
			return errors.New("webhook.listen needs webhook.secret_file: without a secret, every delivery is rejected")
		}
	}
	for name, path := range c.SecretFiles {
		if !nodeNamePattern.MatchString(name) {
			return fmt.Errorf("secret_files: %q is not a valid secret name (lower-case letters, digits and dashes, at most 63 characters)", name)
		}
		if !filepath.IsAbs(path) {
			return fmt.Errorf("secret_files.%s: %q is not an absolute path", name, path)
		}
	}
	if err := validateCredentialHelpers(c.CredentialHelpers); err != nil {
		return err
	}
	if err := c.SavedLogs.validate(); err != nil {
		return err
	}
	return c.Log.validate()
}

// interfacePattern excludes the characters that the kernel forbids in interface names (slash,
// colon, white space) and those that are special in paths or shells. The length limit of 15 is
// IFNAMSIZ minus the terminating NUL.
var interfacePattern = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,14}$`)

const (
	// minMTU is the packet size that every IPv4 host must accept (RFC 791). maxMTU is the largest
	// value of the IPv4 length field.
	minMTU = 576
	maxMTU = 65535
)

func (c WireGuard) validate() error {
	switch c.Mode {
	case "auto", "kernel", "userspace":
	default:
		return fmt.Errorf("wireguard.mode: %q must be one of auto, kernel, userspace", c.Mode)
	}
	switch {
	case !interfacePattern.MatchString(c.Interface):
		return fmt.Errorf("wireguard.interface: %q is not a valid interface name (letters, digits, _ . -, at most 15 characters)", c.Interface)
	case strings.HasPrefix(c.Interface, "jb"):
		return fmt.Errorf("wireguard.interface: %q: names that begin with jb are reserved for JACO's bridges", c.Interface)
	case c.Port < 1 || c.Port > math.MaxUint16:
		return fmt.Errorf("wireguard.port: %d is not a port (1 to 65535)", c.Port)
	case c.MTU != 0 && (c.MTU < minMTU || c.MTU > maxMTU):
		return fmt.Errorf("wireguard.mtu: %d must be 0 or between %d and %d", c.MTU, minMTU, maxMTU)
	}
	return nil
}

func (c Log) validate() error {
	switch c.Format {
	case "auto", "journal", "json", "text":
	default:
		return fmt.Errorf("log.format: %q must be one of auto, journal, json, text", c.Format)
	}
	switch c.Level {
	case "debug", "info", "warn", "error":
	default:
		return fmt.Errorf("log.level: %q must be one of debug, info, warn, error", c.Level)
	}
	return nil
}

var (
	// registryHostPattern matches a host as Docker recognizes it in an image name: it has a dot or a
	// port, or is localhost.
	registryHostPattern = regexp.MustCompile(`^(localhost|[a-zA-Z0-9-]+(\.[a-zA-Z0-9-]+)+|([a-zA-Z0-9.-]+|\[[0-9a-fA-F:]+\]):[0-9]{1,5})$`)
	helperNamePattern   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)
)

func validateCredentialHelpers(helpers map[string]string) error {
	for host, name := range helpers {
		if !registryHostPattern.MatchString(host) || host == "index.docker.io" {
			return fmt.Errorf("credential_helpers: %q is not a registry host; "+
				"write it as in an image name, such as registry.example.com:5000, or docker.io for Docker Hub", host)
		}
		if !helperNamePattern.MatchString(name) || strings.HasPrefix(name, "docker-credential-") {
			return fmt.Errorf("credential_helpers.%s: %q is not a helper name; for the program docker-credential-ecr-login, write ecr-login", host, name)
		}
	}
	return nil
}
