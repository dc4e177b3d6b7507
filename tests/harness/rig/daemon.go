package rig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"
)

// DaemonConfig holds the options of a Daemon.
type DaemonConfig struct {
	// Jacod and Jaco are the paths of the binaries. They default to the result of Bin.
	Jacod, Jaco string
	// Settings are top-level keys for jacod.yaml. They override the rig's defaults for data_dir,
	// socket, name, advertise_address, engine, edge and wireguard. A nil value removes a key.
	Settings map[string]any
	// HostName is the initial value of Daemon.HostName.
	HostName string
	// Env is added to the environment of jacod.
	Env []string
	// DataSize, if not 0, puts the data directory on a separate file system of that many bytes, so
	// that FillDisk can fill it. Like the node's directory, that file system survives PowerOff.
	DataSize int64
	// DataOnLoop makes that file system ext4 on a loop device instead of a tmpfs. See LoopMissing.
	DataOnLoop bool
}

// Daemon controls jacod on a node and the edge that jacod starts, and runs jaco commands against
// it. Only Run, Status and Tail are safe for concurrent use.
type Daemon struct {
	Node   *Node
	Socket string
	// DataDir and ConfigFile survive Kill, Stop and Restart.
	DataDir, ConfigFile string
	// HostName, if set, is the host name that jacod and its edge see from their next start.
	HostName string

	jacod, jaco string
	env         []string
	disk        string   // mount point of the separate file system; empty without DataSize
	loop        loopDisk // the same mount point; empty without DataOnLoop
	proc        *Proc
}

// readyTimeout bounds the wait for jacod's socket.
const readyTimeout = 30 * time.Second

// defaultDataDir returns the data directory of a daemon without a separate file system.
func defaultDataDir(node *Node) string { return filepath.Join(node.Dir, "jacod", "data") }

// NewDaemon writes jacod's configuration and, if DataSize is set, mounts the file system for its
// data. It does not start jacod.
func NewDaemon(node *Node, cfg DaemonConfig) (*Daemon, error) {
	dir := filepath.Join(node.Dir, "jacod")
	d := &Daemon{
		Node: node, Socket: filepath.Join(dir, "jacod.sock"), DataDir: defaultDataDir(node),
		ConfigFile: filepath.Join(dir, "jacod.yaml"), jacod: cfg.Jacod, jaco: cfg.Jaco, env: cfg.Env, HostName: cfg.HostName,
	}
	for name, path := range map[string]*string{"jacod": &d.jacod, "jaco": &d.jaco} {
		if *path != "" {
			continue
		}
		var err error
		if *path, err = Bin(name); err != nil {
			return nil, err
		}
	}
	if cfg.DataSize > 0 {
		d.disk = node.Dir + "-disk"
		d.DataDir = filepath.Join(d.disk, "data")
		var err error
		if cfg.DataOnLoop {
			d.loop = loopDisk(d.disk)
			err = d.loop.create(context.Background(), cfg.DataSize, 0)
		} else {
			err = mountDisk(d.disk, cfg.DataSize)
		}
		if err != nil {
			return nil, err
		}
	}
	settings := map[string]any{
		"data_dir": d.DataDir, "socket": d.Socket, "name": node.Name, "advertise_address": node.Address.String(),
		"edge":      map[string]any{"start": true, "socket": filepath.Join(dir, "edge.sock")},
		"wireguard": map[string]any{"interface": node.WireGuard},
	}
	if node.Engine != nil {
		settings["engine"] = node.Engine.Host()
	}
	maps.Copy(settings, cfg.Settings)
	maps.DeleteFunc(settings, func(_ string, v any) bool { return v == nil })
	if dir, ok := settings["data_dir"].(string); ok {
		d.DataDir = dir
	}
	data, err := yaml.Marshal(settings)
	if err != nil {
		return nil, fmt.Errorf("encode jacod.yaml: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create jacod directory: %w", err)
	}
	if err := os.WriteFile(d.ConfigFile, data, 0o600); err != nil {
		return nil, fmt.Errorf("write jacod.yaml: %w", err)
	}
	return d, nil
}

// Start starts jacod and waits until its socket accepts connections. If jacod exits first, the
// error includes the end of its log.
func (d *Daemon) Start(ctx context.Context) error {
	if d.Running() {
		return errors.New("start jacod: already running")
	}
	// Remove the socket of a killed jacod, so that it is not mistaken for the new one.
	if err := os.Remove(d.Socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove stale socket: %w", err)
	}
	process := ProcConfig{Name: "jacod", Path: d.jacod, Args: []string{"--config", d.ConfigFile}, Env: d.environment()}
	if d.HostName != "" {
		process = withHostName(process, d.HostName)
	}
	var err error
	if d.proc, err = d.Node.Start(ctx, process); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return d.proc.waitFor(ctx, "jacod's socket", func(ctx context.Context) error {
		return checkDial(ctx, "", "unix", d.Socket)
	})
}

// environment returns the environment variables for jacod and the edge.
func (d *Daemon) environment() []string {
	env := append(os.Environ(), "GOGC=") // jacod uses as much memory as in production
	if d.Node.Engine != nil {
		env = append(env, d.Node.Engine.path())
	}
	return append(env, d.env...)
}

// Kill sends SIGKILL to jacod, if it is running, and waits for it to exit. The edge keeps running.
func (d *Daemon) Kill(ctx context.Context) error { return d.stopWith(ctx, syscall.SIGKILL) }

// Stop sends SIGTERM to jacod, if it is running, and waits for it to exit. The edge keeps running.
func (d *Daemon) Stop(ctx context.Context) error { return d.stopWith(ctx, syscall.SIGTERM) }

func (d *Daemon) stopWith(ctx context.Context, sig syscall.Signal) error {
	if d.proc == nil {
		return nil
	}
	return d.proc.Stop(ctx, sig)
}

// Pause suspends only jacod, with SIGSTOP, to simulate a debugger or a long stall. Containers keep
// running. Kill works on a paused jacod, but Stop blocks until Resume is called.
func (d *Daemon) Pause(ctx context.Context) error {
	if err := d.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return WaitFor(ctx, "jacod to be paused", func(context.Context) (bool, string) {
		state := processState(d.proc.PID)
		return state == 'T', fmt.Sprintf("process state %q", state)
	}, d)
}

// Resume continues a paused jacod.
func (d *Daemon) Resume(context.Context) error { return d.signal(syscall.SIGCONT) }

func (d *Daemon) signal(sig syscall.Signal) error {
	if !d.Running() {
		return fmt.Errorf("signal jacod on %s: not running", d.Node.Name)
	}
	return d.proc.Signal(sig)
}

// Restart stops jacod and starts it again.
func (d *Daemon) Restart(ctx context.Context) error {
	if err := d.Stop(ctx); err != nil {
		return err
	}
	return d.Start(ctx)
}

// Running reports whether the jacod process is alive. A paused jacod counts as running.
func (d *Daemon) Running() bool { return d.proc != nil && d.proc.Running() }

// Proc returns the most recently started jacod process, or nil before the first Start.
func (d *Daemon) Proc() *Proc { return d.proc }

// Tail is like Proc.Tail for jacod's log. Every start appends to the same log.
func (d *Daemon) Tail(lines int) string { return tailFile(d.logFile(), lines) }

// ReadLog returns jacod's whole log, including the lines that Tail omits.
func (d *Daemon) ReadLog(t TB) string {
	t.Helper()
	return string(Must[[]byte](t)(os.ReadFile(d.logFile())))
}

func (d *Daemon) logFile() string { return filepath.Join(d.Node.Dir, "jacod.log") }

// Run runs "jaco --socket SOCKET ARGS…" and returns its trimmed standard output, even if the
// command fails. The error is a *CommandError with the exit code and standard error.
func (d *Daemon) Run(ctx context.Context, args ...string) (string, error) {
	return d.Node.Run(ctx, d.jaco, append([]string{"--socket", d.Socket}, args...)...)
}

// Status runs "jaco status -o json" and decodes it into out, a pointer to a
// struct, or to a map[string]any.
func (d *Daemon) Status(ctx context.Context, out any) error {
	text, err := d.Run(ctx, "status", "-o", "json")
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), out); err != nil {
		return fmt.Errorf("decode status: %w\n%s", err, text)
	}
	return nil
}

// ExitCode returns the exit code in a *CommandError. It returns 0 if err is nil, and -1 for any
// other error.
func ExitCode(err error) int {
	if err == nil {
		return 0
	}
	if cmd, ok := errors.AsType[*CommandError](err); ok {
		return cmd.Code
	}
	return -1
}
