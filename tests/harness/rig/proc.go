package rig

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// Space is an environment for processes. It consists of a network namespace, an address in that
// namespace, a directory, and a cgroup through which all of its processes can be killed.
type Space struct {
	// Name is short and unique within the rig: "n1", "lan", "host".
	Name string
	// NetNS is empty for the host's own network.
	NetNS NetNS
	// Address is the space's IP address on the LAN.
	Address netip.Addr
	// Dir holds the files that the space's processes write. Closing the rig removes it.
	Dir string

	group *group

	mu    sync.Mutex // guards the fields below
	procs []*Proc
	off   bool // powered off; Start fails
}

// setNames sets the space's names, paths and address. It does not create anything.
func (s *Space) setNames(r *Rig, name string, address netip.Addr) {
	s.Name, s.NetNS, s.Address, s.Dir = name, NetNS(r.ID+"-"+name), address, filepath.Join(r.Dir, name)
	s.group = &group{path: filepath.Join(r.group.path, name)}
}

// create creates the space's network namespace, and its directory and cgroup if they are missing.
func (s *Space) create(ctx context.Context) error {
	if err := os.MkdirAll(s.Dir, 0o755); err != nil {
		return fmt.Errorf("create directory for %s: %w", s.Name, err)
	}
	if _, err := newGroup(s.group.path); err != nil {
		return err
	}
	return s.NetNS.create(ctx)
}

// ProcConfig describes a process to start.
type ProcConfig struct {
	// Name determines the log file, NAME.log in the space's directory. A restarted process appends
	// to the same file.
	Name string
	Path string
	Args []string
	// Env replaces the environment when it is not nil.
	Env []string
}

// Proc is a process that was started in a Space.
type Proc struct {
	Name string
	PID  int
	// Log is the path of the file that receives standard output and standard error.
	Log string

	done chan struct{} // closed after the process was reaped
	err  error         // set before done is closed
}

// Start starts a process in the space and reaps it when it exits. The process gets its own session,
// so Ctrl-C in the terminal does not reach it. The context applies only to starting, and canceling
// it later does not kill the process.
func (s *Space) Start(ctx context.Context, cfg ProcConfig) (*Proc, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cfg.Name, err)
	}
	s.mu.Lock()
	off := s.off
	s.mu.Unlock()
	if off {
		return nil, fmt.Errorf("start %s: %s is powered off", cfg.Name, s.Name)
	}
	leaf, err := s.group.openLeaf("_" + cfg.Name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = leaf.Close() }()
	p := &Proc{Name: cfg.Name, Log: filepath.Join(s.Dir, cfg.Name+".log"), done: make(chan struct{})}
	out, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open log of %s: %w", cfg.Name, err)
	}
	defer func() { _ = out.Close() }()
	cmd := s.NetNS.Command(context.WithoutCancel(ctx), cfg.Path, cfg.Args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = cfg.Env, out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(leaf.Fd())}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cfg.Name, err)
	}
	p.PID = cmd.Process.Pid
	go func() { // Proc.Stop and Space.kill wait for this goroutine
		p.err = cmd.Wait()
		close(p.done)
	}()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.procs = append(s.procs, p)
	return p, nil
}

// Run runs a command in the space's network namespace and returns its trimmed standard output. The
// error is a *CommandError.
func (s *Space) Run(ctx context.Context, name string, args ...string) (string, error) {
	return output(s.NetNS.Command(ctx, name, args...))
}

// kill kills all processes in the space and waits for them to exit.
func (s *Space) kill(ctx context.Context) error {
	if s.group == nil {
		return nil // the space was never set up
	}
	if err := s.group.kill(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.procs {
		select {
		case <-p.done:
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", p.Name, ctx.Err())
		}
	}
	s.procs = nil
	return nil
}

// Signal sends a signal to the process. It returns nil if the process has already exited.
func (p *Proc) Signal(sig syscall.Signal) error {
	select {
	case <-p.done:
		return nil
	default:
	}
	if err := syscall.Kill(p.PID, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("signal %s: %w", p.Name, err)
	}
	return nil
}

// Stop sends the signal and waits until the process exits or the context is done.
func (p *Proc) Stop(ctx context.Context, sig syscall.Signal) error {
	if err := p.Signal(sig); err != nil {
		return err
	}
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for %s to exit after %s: %w", p.Name, sig, ctx.Err())
	}
}

// Done returns a channel that is closed when the process has exited.
func (p *Proc) Done() <-chan struct{} { return p.done }

// Err returns nil if the process exited with status 0, and an *exec.ExitError otherwise. Call it
// only after Done is closed.
func (p *Proc) Err() error { return p.err }

// Running reports whether the process is still alive.
func (p *Proc) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// waitFor is like WaitFor, but fails as soon as the process exits.
func (p *Proc) waitFor(ctx context.Context, desc string, cond func(context.Context) error) error {
	ended := false
	err := WaitFor(ctx, desc, func(ctx context.Context) (bool, string) {
		if ended = !p.Running(); ended {
			return true, ""
		}
		if err := cond(ctx); err != nil {
			return false, err.Error()
		}
		return true, ""
	}, p)
	if ended {
		return fmt.Errorf("wait for %s: %s exited (%s)\n%s", desc, p.Name, fmt.Sprint(p.Err()), p.Tail(30))
	}
	return err
}

// checkDial returns an error unless the address accepts connections.
func checkDial(ctx context.Context, ns NetNS, network, address string) error {
	conn, err := ns.DialContext(ctx, network, address)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", address, err)
	}
	if err := conn.Close(); err != nil {
		return fmt.Errorf("close connection to %s: %w", address, err)
	}
	return nil
}

// Tail returns the last lines of the log under a heading. It omits the debug lines about single requests.
func (p *Proc) Tail(lines int) string { return tailFile(p.Log, lines) }

func tailFile(path string, lines int) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return fmt.Sprintf("--- %s: %v\n", path, err)
	}
	all := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	all = slices.DeleteFunc(all, isRequestLine)
	all = all[max(0, len(all)-lines):]
	return fmt.Sprintf("--- %s\n%s\n", path, strings.Join(all, "\n"))
}

// isRequestLine reports whether a log line is among the debug lines that the edge's proxy writes for every request.
func isRequestLine(line string) bool {
	return strings.Contains(line, " level=DEBUG ") && strings.Contains(line, " logger=http.handlers.")
}
