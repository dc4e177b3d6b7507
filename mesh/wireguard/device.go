package wireguard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
)

// Options configures a Device.
type Options struct {
	// Logger receives log messages. If it is nil, nothing is logged.
	Logger *slog.Logger
	// Interface is the name of the interface that CleanUp removes. It matters only if Set was never
	// called, as in a program that only cleans up.
	Interface string
}

// Device manages one WireGuard interface. It is safe for concurrent use. A process must not have
// two Devices for the same interface.
type Device struct {
	logger              *slog.Logger
	memoryCheckInterval time.Duration  // equals the constant memoryCheckInterval, unless a test shortens it
	tasks               sync.WaitGroup // running calls of startHandshakes

	// watched is the filter that Watch applies to netlink events. It is nil unless the last Set
	// succeeded.
	watched atomic.Pointer[watched]

	mu     sync.Mutex // guards the fields below
	name   string
	handle *netlink.Handle
	client *wgctrl.Client
	user   *userspace // nil in kernel mode
	last   *applied   // nil unless the last Set succeeded
}

// applied describes the interface at the end of a successful call to Device.Set.
type applied struct {
	config    Config
	network   network
	tunnel    tunnel
	endpoints map[Key]netip.AddrPort
}

// Result is the outcome of Set.
type Result struct {
	Mode Mode // implementation in use: Kernel or Userspace
	MTU  int  // in bytes; container networks use the same MTU
	// Changed reports whether Set modified anything.
	Changed bool
	// Repaired has one line for each external change since the previous Set of this Device. It is
	// also filled when Set fails, in which case the change may not have been reverted yet.
	Repaired []string
}

// Status is the current state of the WireGuard interface.
type Status struct {
	Interface string
	Mode      Mode
	MTU       int // bytes
	PublicKey Key
	Port      int
	Peers     []PeerStatus // in the order of Config.Peers
}

// PeerStatus is the current state of one peer.
type PeerStatus struct {
	Name      string
	PublicKey Key
	// Endpoint is the source of the peer's latest packet, or else its configured endpoint.
	Endpoint netip.AddrPort
	// Handshake is the time of the last handshake, or the zero time if there was none.
	Handshake     time.Time
	ReceivedBytes int64
	SentBytes     int64
}

// errNoDevice is returned by Read while the interface is not set up: before the first Set, after a
// failed Set, and after Close.
var errNoDevice = errors.New("the mesh interface is not set up yet")

// New returns a Device. It does not touch the system until Set is called.
func New(options Options) *Device {
	logger := options.Logger
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	return &Device{logger: logger, name: options.Interface, memoryCheckInterval: memoryCheckInterval}
}

// Set makes the interface match config, whatever its current state, and reports what it changed. It
// is idempotent. Errors include a remedy where one is known. Changes made before an error are not
// rolled back.
func (d *Device) Set(ctx context.Context, config Config) (Result, error) {
	if err := config.validate(); err != nil {
		return Result{}, fmt.Errorf("mesh interface: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tasks.Wait() // startHandshakes changes keepalives briefly, which would look like drift
	if d.name != "" && d.last != nil && d.name != config.Interface {
		return Result{}, fmt.Errorf("mesh interface: cannot rename %s to %s without a restart", d.name, config.Interface)
	}
	d.name = config.Interface
	var result Result
	if err := d.set(ctx, &config, &result); err != nil {
		// Forget the last state, so that the next Set does not report this partial change as drift.
		d.last = nil
		d.watched.Store(nil)
		return result, fmt.Errorf("mesh interface: %w", err)
	}
	return result, nil
}

func (d *Device) set(ctx context.Context, config *Config, result *Result) error {
	if err := d.open(); err != nil {
		return err
	}
	found, err := readNetwork(d.handle, config.Interface)
	if err != nil {
		return err
	}
	if d.last != nil {
		result.Repaired = d.last.network.differences(&found)
	}
	if result.MTU = config.MTU; result.MTU == 0 {
		if result.MTU, err = pathMTU(d.handle, config.Peers, found.index); err != nil {
			return err
		}
	}
	made, err := d.ensureLink(ctx, config, &found, result)
	if err != nil {
		return err
	}
	inside, err := readTunnel(d.client, config.Interface)
	if err != nil {
		return err
	}
	if d.last != nil && !made {
		result.Repaired = append(result.Repaired, d.last.tunnel.differences(&inside)...)
	}
	if d.user != nil && d.user.standby && len(config.Peers) > 0 {
		if err := d.leaveStandby(ctx, result.MTU); err != nil {
			return err
		}
		inside = tunnel{}
	}
	kind := kindKernel
	if result.Mode == Userspace {
		kind = kindUserspace
	}
	next := applied{config: *config, endpoints: map[Key]netip.AddrPort{}}
	next.network, next.tunnel = desiredState(config, kind, result.MTU)
	for _, p := range config.Peers {
		next.endpoints[p.PublicKey] = p.Endpoint
	}
	if err := d.apply(&next, &found, &inside, made, result); err != nil {
		return err
	}
	next.network.index = found.index
	d.last = &next
	d.watched.Store(newWatched(&next.network))
	if made {
		d.tasks.Go(func() {
			if err := startHandshakes(next.config.Interface, next.config.Peers); err != nil {
				d.logger.Warn("cannot start handshakes; peers may take longer to reconnect", "error", err)
			}
		})
	}
	return nil
}

// apply changes the settings that differ. It configures WireGuard before it brings the interface
// up, and sets the routes last.
func (d *Device) apply(next *applied, found *network, inside *tunnel, made bool, result *Result) error {
	var endpoints map[Key]netip.AddrPort
	if d.last != nil {
		endpoints = d.last.endpoints
	}
	if change, any := tunnelChange(&next.config, &next.tunnel, inside, endpoints); any {
		if err := configure(d.client, &next.config, change); err != nil {
			return err
		}
		// The first Set sends all endpoints even if they are already correct. That is not a change.
		result.Changed = result.Changed || d.last != nil || len(next.tunnel.differences(inside)) > 0
	}
	if d.user != nil {
		// Up opens the UDP port.
		if err := d.user.device.Up(); err != nil {
			if portTaken(err) {
				return portError(next.config.Port, err)
			}
			return fmt.Errorf("open UDP port %d: %w", next.config.Port, err)
		}
	}
	changed, err := setNetwork(d.handle, &next.network, found)
	result.Changed = result.Changed || changed || made
	return err
}

// open opens the netlink handle if it is not open yet.
func (d *Device) open() error {
	if d.handle != nil {
		return nil
	}
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	d.handle = handle
	return nil
}

// Read returns the current state of the interface, including handshakes and traffic counters.
func (d *Device) Read(context.Context) (Status, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last == nil || d.client == nil {
		return Status{}, errNoDevice
	}
	device, err := d.client.Device(d.name)
	if err != nil {
		return Status{}, fmt.Errorf("read the WireGuard configuration of %s: %w", d.name, err)
	}
	status := Status{Interface: d.name, Mode: d.mode(), MTU: d.last.network.mtu, PublicKey: Key(device.PublicKey), Port: device.ListenPort}
	at := make(map[Key]int, len(device.Peers))
	for i := range device.Peers {
		at[Key(device.Peers[i].PublicKey)] = i
	}
	for _, p := range d.last.config.Peers {
		i, found := at[p.PublicKey]
		if !found {
			continue
		}
		have := &device.Peers[i]
		peer := PeerStatus{Name: p.Name, PublicKey: p.PublicKey, ReceivedBytes: have.ReceiveBytes, SentBytes: have.TransmitBytes}
		if have.Endpoint != nil {
			endpoint := have.Endpoint.AddrPort()
			peer.Endpoint = netip.AddrPortFrom(endpoint.Addr().Unmap(), endpoint.Port())
		}
		// WireGuard reports "never" as the Unix epoch, not as Go's zero time.
		if have.LastHandshakeTime.Unix() > 0 {
			peer.Handshake = have.LastHandshakeTime
		}
		status.Peers = append(status.Peers, peer)
	}
	return status, nil
}

func (d *Device) mode() Mode {
	if d.user != nil {
		return Userspace
	}
	return Kernel
}

// Close releases the Device's resources. A userspace interface is deleted. A kernel interface stays
// up with its sessions, so that the next Device can take it over.
func (d *Device) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tasks.Wait()
	d.last = nil
	d.watched.Store(nil)
	return d.release()
}

// release stops wireguard-go and closes all handles. It leaves a kernel interface in place.
func (d *Device) release() error {
	var errs []error
	if d.user != nil {
		d.user.close()
		d.user = nil
	}
	if d.client != nil {
		errs = append(errs, d.client.Close())
		d.client = nil
	}
	if d.handle != nil {
		d.handle.Close()
		d.handle = nil
	}
	return errors.Join(errs...)
}
