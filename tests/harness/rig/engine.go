package rig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// defaultsEnv is the environment variable that, if not empty, gives all engines the defaults of a new
// Docker 29 installation: the containerd image store and the userland proxy. It needs Docker 28 or
// later.
const defaultsEnv = "JACO_ENGINE_DEFAULTS"

// containerdStore is the value of Engine.Storage for the containerd image store.
const containerdStore = "containerd"

// EngineConfig holds the options of an Engine.
type EngineConfig struct {
	// Subnet is a /16 and is required. Its first /24 is used for the default bridge. Its upper half
	// is the address pool for networks without an explicit subnet, which get a /28 each.
	Subnet netip.Prefix
	// Bridge is the name of the default bridge, which the rig then creates and removes. If it is
	// empty, dockerd creates docker0, which is only suitable in a separate network namespace.
	Bridge string
	// NoLiveRestore disables live restore, so containers stop with dockerd. Swarm requires this.
	NoLiveRestore bool
	// LegacyTables makes the engine and jacod on the same node use iptables-legacy instead of the
	// machine's default iptables.
	LegacyTables bool

	// insecure is the address range in which registries are accessed without TLS.
	insecure netip.Prefix
}

// Engine is a Docker Engine that the rig runs. As on a real host, containerd and dockerd are
// separate processes, so containerd and the containers survive a crash of dockerd. The methods of
// the embedded Docker are safe for concurrent use, but Engine's own methods are not.
type Engine struct {
	*Docker

	space   *Space
	cfg     EngineConfig
	storage string
	host    *hostNet // nil unless the engine runs on the host's network
	ctrd    *Proc
	dockerd *Proc
}

// containerdConfig disables the plugins that dockerd does not use.
const containerdConfig = `version = 2
root = %q
state = %q
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.internal.v1.opt", "io.containerd.internal.v1.tracing", "io.containerd.tracing.processor.v1.otlp"]
[grpc]
  address = %q
`

// engineRoot returns the directory in which a space's engine stores images, containers and volumes.
func engineRoot(space *Space) string { return filepath.Join(space.Dir, "data") }

// startEngine starts an engine in the space and waits until it responds. After an error, the caller
// must close the space to kill any processes that were started.
func startEngine(ctx context.Context, space *Space, cfg EngineConfig) (*Engine, error) {
	e := &Engine{Docker: NewDocker(filepath.Join(space.Dir, "docker.sock")), space: space, cfg: cfg, storage: storageDriver(space.Dir)}
	if space.NetNS == "" {
		e.host = &hostNet{subnet: cfg.Subnet}
		if err := e.host.saveState(ctx); err != nil {
			return e, err
		}
	}
	return e, e.boot(ctx)
}

// boot starts containerd and dockerd. Neither may be running.
func (e *Engine) boot(ctx context.Context) error {
	if e.host == nil {
		// dockerd sets the FORWARD policy to DROP, as on a production host, only if it finds
		// forwarding disabled.
		if err := e.space.NetNS.setSysctl("net/ipv4/ip_forward", "0"); err != nil {
			return err
		}
	}
	if e.cfg.Bridge != "" {
		if err := e.makeBridge(ctx); err != nil {
			return err
		}
	}
	if e.cfg.LegacyTables {
		if err := linkLegacyTables(e.legacyDir()); err != nil {
			return err
		}
	}
	if err := e.startContainerd(ctx); err != nil {
		return err
	}
	return e.Start(ctx)
}

func (e *Engine) makeBridge(ctx context.Context) error {
	ns := e.space.NetNS
	if err := ns.ip(ctx, "link add "+e.cfg.Bridge+" type bridge"); err != nil {
		return err
	}
	if err := ns.ip(ctx, "addr add "+e.bridgeAddress()+" dev "+e.cfg.Bridge); err != nil {
		return err
	}
	return ns.ip(ctx, "link set "+e.cfg.Bridge+" up")
}

func (e *Engine) bridgeAddress() string { return e.cfg.Subnet.Addr().Next().String() + "/24" }

func (e *Engine) startContainerd(ctx context.Context) error {
	dir := e.space.Dir
	socket := filepath.Join(dir, "containerd.sock")
	config := filepath.Join(dir, "containerd.toml")
	text := fmt.Sprintf(containerdConfig, filepath.Join(dir, "ctrd"), filepath.Join(dir, "ctrd-state"), socket)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return fmt.Errorf("configure containerd: %w", err)
	}
	var err error
	if e.ctrd, err = e.space.Start(ctx, ProcConfig{Name: "containerd", Path: "containerd", Args: []string{"-c", config}, Env: e.env()}); err != nil {
		return err
	}
	return e.ctrd.waitFor(ctx, "containerd to listen", func(ctx context.Context) error {
		return checkDial(ctx, "", "unix", socket)
	})
}

// env returns a minimal environment, so that the engine does not inherit this machine's proxy and
// Docker client settings. It passes on GOGC, because dockerd starts copies of itself for each container.
func (e *Engine) env() []string {
	return []string{e.path(), "HOME=" + e.space.Dir, "TMPDIR=" + e.space.Dir, "GOGC=" + os.Getenv("GOGC")}
}

// Start starts dockerd, but not containerd, and waits until it responds. Use it after Stop or Kill.
func (e *Engine) Start(ctx context.Context) error {
	dir := e.space.Dir
	pidfile := filepath.Join(dir, "docker.pid")
	// dockerd refuses to start if another process has reused the PID in its old PID file.
	if err := os.Remove(pidfile); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove stale pid file: %w", err)
	}
	config := filepath.Join(dir, "daemon.json")
	if err := os.WriteFile(config, []byte("{}"), 0o600); err != nil {
		return fmt.Errorf("configure the engine: %w", err)
	}
	half := e.cfg.Subnet.Addr().As4()
	half[2] = 128
	args := []string{
		"--config-file", config, // ignore the machine's daemon.json
		"--containerd", filepath.Join(dir, "containerd.sock"),
		"--data-root", engineRoot(e.space), "--exec-root", filepath.Join(dir, "exec"),
		"--host", e.Host(), "--pidfile", pidfile,
		"--cgroup-parent", e.space.group.path, "--exec-opt", "native.cgroupdriver=cgroupfs",
		"--default-address-pool", fmt.Sprintf("base=%s/17,size=28", netip.AddrFrom4(half)),
		"--iptables=true",
		"--log-driver", "json-file", "--log-opt", "max-size=1m",
	}
	if e.storage == containerdStore {
		args = append(args, "--feature", "containerd-snapshotter=true")
	} else {
		args = append(args, "--storage-driver", e.storage, "--userland-proxy=false")
	}
	if e.cfg.Bridge != "" {
		args = append(args, "--bridge", e.cfg.Bridge)
	} else {
		args = append(args, "--bip", e.bridgeAddress())
	}
	if !e.cfg.NoLiveRestore {
		args = append(args, "--live-restore")
	}
	if e.cfg.insecure.IsValid() {
		args = append(args, "--insecure-registry", e.cfg.insecure.String())
	}
	var err error
	if e.dockerd, err = e.space.Start(ctx, ProcConfig{Name: "dockerd", Path: "dockerd", Args: args, Env: e.env()}); err != nil {
		return err
	}
	if err := e.dockerd.waitFor(ctx, "the engine to answer", e.Ping); err != nil || e.host != nil {
		return err
	}
	return e.setForwardDrop(ctx)
}

// Proc returns dockerd's current process.
func (e *Engine) Proc() *Proc { return e.dockerd }

// Stop stops dockerd gracefully; containers keep running unless NoLiveRestore.
func (e *Engine) Stop(ctx context.Context) error { return e.dockerd.Stop(ctx, syscall.SIGTERM) }

// Kill sends SIGKILL to dockerd to simulate a crash. containerd and the containers keep running.
func (e *Engine) Kill(ctx context.Context) error { return e.dockerd.Stop(ctx, syscall.SIGKILL) }

// Pause suspends only dockerd, with SIGSTOP, until Resume is called. Its socket still accepts
// connections, but no request gets a response. Containers keep running.
func (e *Engine) Pause(context.Context) error { return e.dockerd.Signal(syscall.SIGSTOP) }

// PauseContainerd suspends containerd until the returned function is called. Meanwhile the engine creates and lists
// containers, but a start does not complete.
func (e *Engine) PauseContainerd() (resume func() error, err error) {
	return func() error { return e.ctrd.Signal(syscall.SIGCONT) }, e.ctrd.Signal(syscall.SIGSTOP)
}

// Resume continues a paused dockerd.
func (e *Engine) Resume(context.Context) error { return e.dockerd.Signal(syscall.SIGCONT) }

// Restart stops and starts dockerd.
func (e *Engine) Restart(ctx context.Context) error {
	if err := e.Stop(ctx); err != nil {
		return err
	}
	return e.Start(ctx)
}

// Tail returns the end of dockerd's log.
func (e *Engine) Tail(lines int) string {
	if e.dockerd == nil {
		return "--- dockerd was not started\n"
	}
	return e.dockerd.Tail(lines)
}

// Version returns the engine's version, such as "20.10.24+dfsg1".
func (e *Engine) Version(ctx context.Context) (string, error) {
	var v struct{ Version string }
	err := e.Do(ctx, http.MethodGet, "/version", nil, &v)
	return v.Version, err
}

// Storage returns the image store in use: overlay2, vfs or containerd.
func (e *Engine) Storage() string { return e.storage }

// storageDriver returns containerdStore if defaultsEnv is set, and "overlay2" if an overlay can be
// mounted in dir. Otherwise, for example if dir is itself on an overlay, it returns "vfs", which is
// slow and uses more space.
func storageDriver(dir string) string {
	if os.Getenv(defaultsEnv) != "" {
		return containerdStore
	}
	probe := filepath.Join(dir, "probe")
	defer func() { _ = os.RemoveAll(probe) }()
	var parts []string
	for _, d := range []string{"lowerdir", "upperdir", "workdir", "merged"} {
		p := filepath.Join(probe, d)
		if os.MkdirAll(p, 0o755) != nil {
			return "vfs"
		}
		parts = append(parts, d+"="+p)
	}
	merged := filepath.Join(probe, "merged")
	if unix.Mount("overlay", merged, "overlay", 0, strings.Join(parts[:3], ",")) != nil {
		return "vfs"
	}
	_ = unix.Unmount(merged, unix.MNT_DETACH)
	return "overlay2"
}

// bridges returns the bridge names of the engine's networks, or nil if the engine does not respond.
func (e *Engine) bridges(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var networks []struct {
		ID      string `json:"Id"`
		Driver  string
		Options map[string]string
	}
	if err := e.Do(ctx, http.MethodGet, "/networks", nil, &networks); err != nil {
		return nil // hostNet.restore still finds the bridges inside the engine's subnet
	}
	var names []string
	for _, n := range networks {
		if n.Driver != "bridge" {
			continue
		}
		name := n.Options["com.docker.network.bridge.name"]
		if name == "" && len(n.ID) > 12 {
			name = "br-" + n.ID[:12]
		}
		names = append(names, name)
	}
	return names
}

// removeShimSockets removes the sockets that containerd shims leave in a directory shared by all
// engines on the machine. Their paths are recorded only in the task bundles below dir.
func removeShimSockets(dir string) error {
	files, err := filepath.Glob(filepath.Join(dir, "ctrd-state/io.containerd.runtime.v2.task/*/*/address"))
	if err != nil {
		return fmt.Errorf("find shim sockets: %w", err)
	}
	for _, f := range files {
		data, err := os.ReadFile(f)
		if err != nil {
			continue // the bundle has just been removed
		}
		var params struct{ Address string }
		address := string(data)
		if json.Unmarshal(data, &params) == nil {
			address = params.Address
		}
		socket, ok := strings.CutPrefix(strings.TrimSpace(address), "unix://")
		if !ok {
			continue
		}
		if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove shim socket: %w", err)
		}
	}
	return nil
}
