package wireguard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"
)

// socketDirectory is where wgctrl and wg(8) look for the control sockets of userspace WireGuard.
// All network namespaces on the machine share it.
const socketDirectory = "/var/run/wireguard"

// acceptRetryDelay is the pause after Accept fails.
const acceptRetryDelay = 100 * time.Millisecond

func socketPath(name string) string { return filepath.Join(socketDirectory, name+".sock") }

// userspace is an instance of wireguard-go in this process, together with its control socket.
type userspace struct {
	name    string
	index   int      // interface index
	file    *os.File // the TUN device
	standby bool     // see standbyTUN
	device  *device.Device
	tasks   sync.WaitGroup
	stop    context.CancelFunc

	mu       sync.Mutex // guards the fields below
	listener *net.UnixListener
	inode    uint64 // inode of the socket file
	open     map[net.Conn]bool
}

// startUserspace creates a TUN device and starts wireguard-go on it. The caller must hold d.mu.
func (d *Device) startUserspace(ctx context.Context, name string, mtu int, standby bool) (*userspace, error) {
	if err := removeStaleSocket(ctx, name); err != nil {
		return nil, err
	}
	wire, err := tun.CreateTUN(name, mtu)
	switch {
	case errors.Is(err, unix.EBUSY):
		return nil, fmt.Errorf("create interface %s: another process uses an interface with this name; stop that process, or set wireguard.interface: %w", name, err)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ENODEV), err != nil && strings.Contains(err.Error(), "does not exist"):
		return nil, fmt.Errorf("create interface %s: the kernel has no TUN support (run modprobe tun; a container also needs /dev/net/tun): %w", name, err)
	case errors.Is(err, unix.EPERM):
		return nil, fmt.Errorf("create interface %s: CAP_NET_ADMIN is required; run as root: %w", name, err)
	case err != nil:
		return nil, fmt.Errorf("create interface %s: %w", name, err)
	}
	return d.runUserspace(ctx, name, wire, standby)
}

// runUserspace starts wireguard-go on wire, and closes wire if that fails. The caller must hold d.mu.
func (d *Device) runUserspace(ctx context.Context, name string, wire tun.Device, standby bool) (*userspace, error) {
	link, err := d.handle.LinkByName(name)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("find interface %s: %w", name, err), wire.Close())
	}
	// wireguard-go outlives the call to Set. Close stops it.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	u := &userspace{name: name, index: link.Attrs().Index, stop: cancel, open: map[net.Conn]bool{}}
	u.file = wire.File()
	u.standby = standby
	bind := conn.NewDefaultBind()
	if standby {
		wire = standbyTUN{wire}
		bind = standbyBind{bind}
	}
	ours := alwaysUpTUN{Device: wire, events: make(chan tun.Event)}
	u.tasks.Go(ours.forward)
	u.device = device.NewDevice(ours, bind, &device.Logger{
		Verbosef: device.DiscardLogf,
		Errorf: func(format string, args ...any) {
			d.logger.Debug("wireguard-go reports an error", "error", fmt.Sprintf(format, args...))
		},
	})
	if err := u.serve(); err != nil {
		u.close()
		return nil, err
	}
	h, every := d.handle, d.memoryCheckInterval
	u.tasks.Go(func() { u.releaseIdleMemory(ctx, h, every) })
	return u, nil
}

// alwaysUpTUN hides link up and down events from wireguard-go, so that the UDP port stays open from
// Up until Close. Otherwise wireguard-go would open and close the port itself, sometimes a second
// late. It would also silently pick another port if the configured port is in use.
type alwaysUpTUN struct {
	tun.Device
	events chan tun.Event
}

// Events returns a channel that delivers only MTU changes.
func (s alwaysUpTUN) Events() <-chan tun.Event { return s.events }

// forward relays MTU changes to s.events until the device is closed.
func (s alwaysUpTUN) forward() {
	defer close(s.events)
	for e := range s.Device.Events() {
		if e&tun.EventMTUUpdate != 0 {
			s.events <- tun.EventMTUUpdate
		}
	}
}

// removeStaleSocket removes a control socket that a dead process left behind. If a process still
// listens on the socket, it returns an error that names the process.
func removeStaleSocket(ctx context.Context, name string) error {
	path := socketPath(name)
	c, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, unix.ECONNREFUSED):
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove stale socket: %w", err)
		}
		return nil
	case err != nil:
		return fmt.Errorf("connect to socket %s: %w", path, err)
	}
	defer c.Close()
	return fmt.Errorf("socket %s belongs to %s, and all network namespaces share WireGuard's sockets: stop that process, or set wireguard.interface",
		path, socketOwner(c))
}

// socketOwner describes the process at the other end of a Unix socket.
func socketOwner(c net.Conn) string {
	const unknown = "another process"
	u, ok := c.(*net.UnixConn)
	if !ok {
		return unknown
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return unknown
	}
	var credentials *unix.Ucred
	if controlErr := raw.Control(func(fd uintptr) {
		credentials, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); controlErr != nil || err != nil {
		return unknown
	}
	name, err := os.ReadFile("/proc/" + strconv.Itoa(int(credentials.Pid)) + "/comm")
	if err != nil {
		return fmt.Sprintf("process %d", credentials.Pid)
	}
	return fmt.Sprintf("process %d (%s)", credentials.Pid, strings.TrimSpace(string(name)))
}

// serve listens on the control socket. If a listener already exists, serve recreates the socket
// only if the socket's file was deleted or replaced.
func (u *userspace) serve() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	path := socketPath(u.name)
	if u.listener != nil {
		if inode, err := inodeOf(path); err == nil && inode == u.inode {
			return nil
		}
		u.listener.Close()
	}
	listener, err := listenPrivately(path)
	if err != nil {
		return fmt.Errorf("listen on the WireGuard control socket: %w", err)
	}
	if u.inode, err = inodeOf(path); err != nil {
		listener.Close()
		return fmt.Errorf("listen on the WireGuard control socket: %w", err)
	}
	u.listener = listener
	u.tasks.Go(func() { u.accept(listener) })
	return nil
}

// listenPrivately creates a Unix socket that only its owner can ever connect to. It creates the
// socket in a private directory, and moves it to path after setting its mode.
func listenPrivately(path string) (*net.UnixListener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	private, err := os.MkdirTemp(filepath.Dir(path), ".new-") // mode 0700
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(private)
	first := filepath.Join(private, "s")
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: first, Net: "unix"})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false)
	err = os.Chmod(first, 0o600)
	if err == nil {
		err = os.Rename(first, path)
	}
	if err != nil {
		listener.Close()
		return nil, err
	}
	return listener, nil
}

func inodeOf(path string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		return 0, fmt.Errorf("stat %s: %w", path, err)
	}
	return st.Ino, nil
}

// accept serves connections until the listener is closed.
func (u *userspace) accept(listener *net.UnixListener) {
	for {
		c, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // most likely out of file descriptors
			select {
			case <-u.device.Wait():
				return
			case <-time.After(acceptRetryDelay):
				continue
			}
		}
		u.mu.Lock()
		if u.open == nil {
			u.mu.Unlock()
			c.Close()
			return
		}
		u.open[c] = true
		u.tasks.Go(func() {
			u.device.IpcHandle(c) // closes c
			u.mu.Lock()
			defer u.mu.Unlock()
			delete(u.open, c)
		})
		u.mu.Unlock()
	}
}

// ended reports whether wireguard-go has shut down, which happens when its interface is deleted.
func (u *userspace) ended() bool {
	select {
	case <-u.device.Wait():
		return true
	default:
		return false
	}
}

// close stops everything that startUserspace started, and deletes the interface.
func (u *userspace) close() {
	u.stop()
	u.mu.Lock()
	if u.listener != nil {
		u.listener.Close()
		if inode, err := inodeOf(socketPath(u.name)); err == nil && inode == u.inode {
			os.Remove(socketPath(u.name))
		}
	}
	for c := range u.open {
		c.Close()
	}
	u.open = nil
	u.mu.Unlock()
	u.device.Close()
	u.tasks.Wait()
}

// Parameters of releaseIdleMemory.
const (
	memoryCheckInterval = 30 * time.Second
	// idleBytes is the amount of traffic per memoryCheckInterval below which the interface counts
	// as idle.
	idleBytes = 1 << 20
)

// releaseIdleMemory returns wireguard-go's packet buffers to the operating system after a burst of
// traffic. Each buffer is 64 KiB, and traffic at full speed allocates hundreds of MiB. The pools
// cannot be limited (PreallocatedBuffersPerPool is a constant, 0 on Linux), and the Go runtime
// would keep most of that memory.
func (u *userspace) releaseIdleMemory(ctx context.Context, h *netlink.Handle, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	quiet := uint64(idleBytes * every / memoryCheckInterval) //nolint:gosec // both are above 0
	var last uint64
	busy := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		link, err := h.LinkByIndex(u.index)
		if err != nil || link.Attrs().Statistics == nil {
			continue
		}
		total := link.Attrs().Statistics.RxBytes + link.Attrs().Statistics.TxBytes
		switch {
		case total-last >= quiet:
			busy = true
		case busy:
			// Two collections are needed. The first only moves the contents of a sync.Pool to its
			// victim cache.
			runtime.GC()
			debug.FreeOSMemory()
			busy = false
		}
		last = total
	}
}
