package mesh

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/bridge"
	"github.com/jaco-sh/jaco/mesh/dns"
	"github.com/jaco-sh/jaco/mesh/firewall"
	"github.com/jaco-sh/jaco/mesh/vacant"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// fakeHost is a fake kernel and engine that records the calls it receives.
type fakeHost struct {
	start time.Time

	mu    sync.Mutex // guards the fields below
	lines []string
	// Results of future calls. They apply until a test changes them.
	wireguardErr, firewallErr, bridgesErr error
	mtu                                   int
	refuse                                map[string]string // reason why a network is not ready, by engine network
	deaf                                  map[netip.Addr]string
	probes                                map[string]Probe
	probeErr                              error
	probing                               chan struct{} // if not nil, Prober.Probe blocks until it is closed
	handshakes                            map[string]time.Time
	sending                               []string // the peers from which packets keep arriving
	// Results of probes from inside containers. They fail with an error unless inside is true.
	inside, nameless bool
	unreached        map[string]bool
	// External changes that have not been repaired yet.
	drift, meshDrift, bridgeDrift []string
	generation                    uint64
	bridges                       []string // existing bridges
	listening                     dns.Config
	named                         map[netip.Addr]time.Time // when each address last appeared in a DNS answer
	changed                       map[string]func()
	watchers                      map[string]chan error // sending an error ends the watch
	block                         chan struct{}         // if not nil, Bridges.Set blocks until it is closed
	memories                      []Memory
	hold                          map[uint64]chan struct{} // blocks the nth call to Firewall.Set

	rules  firewall.Config // as last passed to Firewall.Set
	vacant []vacant.Bridge // as last passed to Vacant.Set
}

func newFakeHost() *fakeHost {
	return &fakeHost{start: time.Now(), mtu: 1420, changed: map[string]func(){}, watchers: map[string]chan error{}, deaf: map[netip.Addr]string{}, refuse: map[string]string{}}
}

// log appends a line with the elapsed time to the transcript.
func (h *fakeHost) log(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, fmt.Sprintf("%7s  ", time.Since(h.start).Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

// set calls change with h.mu held.
func (h *fakeHost) set(change func(h *fakeHost)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(h)
}

// changeExternally applies change and notifies the watcher of the named component.
func (h *fakeHost) changeExternally(facility string, change func(h *fakeHost)) {
	h.set(change)
	h.mu.Lock()
	tell := h.changed[facility]
	h.mu.Unlock()
	tell()
}

func (h *fakeHost) watch(ctx context.Context, facility string, changed func()) error {
	end := make(chan error)
	h.set(func(h *fakeHost) { h.changed[facility], h.watchers[facility] = changed, end })
	select {
	case err := <-end:
		return err
	case <-ctx.Done():
		return nil
	}
}

// failWatch makes a running watch return err.
func (h *fakeHost) failWatch(facility string, err error) {
	h.mu.Lock()
	end := h.watchers[facility]
	h.mu.Unlock()
	end <- err
}

func outcome(err error) string {
	if err == nil {
		return ""
	}
	return ": " + err.Error()
}

type fakeWireGuard struct{ *fakeHost }

func (f fakeWireGuard) Set(_ context.Context, c wireguard.Config) (wireguard.Result, error) {
	f.mu.Lock()
	r := wireguard.Result{Mode: wireguard.Userspace, MTU: f.mtu, Repaired: f.meshDrift}
	f.meshDrift = nil
	err := f.wireguardErr
	f.mu.Unlock()
	var peers []string
	for _, p := range c.Peers {
		peers = append(peers, p.Name)
	}
	f.log("wireguard %s with %s%s", c.Address, strings.Join(peers, " "), outcome(err))
	if err != nil {
		return wireguard.Result{}, err
	}
	return r, nil
}

func (f fakeWireGuard) Read(context.Context) (status wireguard.Status, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, at := range f.handshakes {
		status.Peers = append(status.Peers, wireguard.PeerStatus{Name: name, Handshake: at})
	}
	for _, name := range f.sending {
		status.Peers = append(status.Peers, wireguard.PeerStatus{Name: name, Handshake: time.Now(), ReceivedBytes: time.Now().Unix()})
	}
	return status, nil
}

func (f fakeWireGuard) Watch(ctx context.Context, changed func()) error {
	return f.watch(ctx, "wireguard", changed)
}

type fakeVacant struct{ *fakeHost }

func (f fakeVacant) Set(bridges []vacant.Bridge) { f.set(func(h *fakeHost) { h.vacant = bridges }) }

func (fakeVacant) Run(context.Context) {}

type fakeFirewall struct{ *fakeHost }

func (f fakeFirewall) Set(_ context.Context, c firewall.Config) (firewall.Result, error) {
	f.mu.Lock()
	f.generation++
	f.rules = c
	if hold := f.hold[f.generation]; hold != nil {
		f.mu.Unlock()
		<-hold
		f.mu.Lock()
	}
	r := firewall.Result{Generation: f.generation, Drift: f.drift}
	err := f.firewallErr
	if err == nil {
		f.drift = nil
	}
	f.mu.Unlock()
	var bridges []string
	for _, b := range c.Bridges {
		bridges = append(bridges, fmt.Sprintf("%s[%s]", short(b.Network), join(b.Members)))
	}
	down := ""
	if len(c.Down) > 0 {
		down = " down " + join(c.Down)
	}
	f.log("firewall %s%s%s", strings.Join(orNone(bridges), " "), down, outcome(err))
	return r, err
}

func (f fakeFirewall) Watch(ctx context.Context, changed func()) error {
	return f.watch(ctx, "firewall", changed)
}

type fakeBridges struct{ *fakeHost }

func (f fakeBridges) Set(ctx context.Context, c bridge.Config) (bridge.Result, error) {
	f.mu.Lock()
	block := f.block
	f.mu.Unlock()
	if block != nil {
		f.log("bridges wait")
		select {
		case <-block:
		case <-ctx.Done():
			return bridge.Result{}, ctx.Err()
		}
	}
	f.mu.Lock()
	r := bridge.Result{Ready: map[string]string{}, Repaired: f.bridgeDrift}
	err := f.bridgesErr
	var names []string
	for _, n := range c.Networks {
		names = append(names, short(n.Name)+"="+n.Subnet.String())
		r.Ready[n.Name] = f.refuse[n.Name]
	}
	if err == nil {
		f.bridgeDrift = nil
		r.Changed = !slices.Equal(f.bridges, names) || r.Repaired != nil
		f.bridges = names
	} else {
		r = bridge.Result{}
	}
	f.mu.Unlock()
	f.log("bridges %s mtu %d%s", strings.Join(orNone(names), " "), c.MTU, outcome(err))
	return r, err
}

func (f fakeBridges) Watch(ctx context.Context, changed func()) error {
	return f.watch(ctx, "bridges", changed)
}

type fakeDNS struct{ *fakeHost }

func (f fakeDNS) Set(c dns.Config) {
	ready := 0
	for _, s := range c.Services {
		for _, e := range s.Endpoints {
			if e.Ready {
				ready++
			}
		}
	}
	f.set(func(h *fakeHost) { h.listening = c })
	f.log("dns %d listeners %d ready", len(c.Listeners), ready)
}

func (f fakeDNS) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func (f fakeDNS) Named(address netip.Addr) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.named[address]
}

func (f fakeDNS) Status() dns.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	var s dns.Status
	for _, l := range f.listening.Listeners {
		problem := f.deaf[l.Address]
		s.Listeners = append(s.Listeners, dns.ListenerStatus{Address: l.Address, Serving: problem == "", Problem: problem})
	}
	return s
}

type fakeProber struct{ *fakeHost }

func (f fakeProber) Probe(_ context.Context, targets []wireguard.Target, mtu int) ([]Probe, error) {
	var names []string
	var out []Probe
	f.mu.Lock()
	for _, t := range targets {
		names = append(names, fmt.Sprintf("%s(%s)", t.Name, t.Address))
		out = append(out, f.probes[t.Name])
	}
	err, hold := f.probeErr, f.probing
	f.mu.Unlock()
	f.log("probe with %d bytes %s%s", mtu, strings.Join(names, " "), outcome(err))
	if hold != nil {
		<-hold
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// short returns a network's name without the prefix that all test networks share.
func short(name string) string { return strings.TrimPrefix(name, "jaco_shop_") }

// trial is a Mesh that runs on a fake host, inside a synctest bubble.
type trial struct {
	forwardingOff atomic.Bool
	addressLost   atomic.Bool // no interface has the node's address
	*fakeHost
	t    *testing.T
	mesh *Mesh
	stop func()
}

// inBubble runs script against a new trial. Unless name is empty, it compares the transcript with a
// golden file.
func inBubble(t *testing.T, name string, memory Memory, script func(*trial)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		host := newFakeHost()
		tr := &trial{fakeHost: host, t: t}
		tr.mesh = New(Deps{
			WireGuard: fakeWireGuard{host}, Firewall: fakeFirewall{host}, Bridges: fakeBridges{host}, DNS: fakeDNS{host}, Vacant: fakeVacant{host}, Prober: fakeProber{host}, Containers: fakeContainers{host},
			Keep: func(m Memory) error {
				host.set(func(h *fakeHost) { h.memories = append(h.memories, m) })
				return nil
			},
			HasAddress: func(netip.Addr) bool { return !tr.addressLost.Load() },
			Forwards:   func(string) bool { return !tr.forwardingOff.Load() },
			Clock:      time.Now, Logger: slog.New(slog.DiscardHandler),
		}, Config{Local: local, PublicKey: wireguard.Key{1}, Mode: wireguard.Userspace, Version: "1", PID: 9, Memory: memory})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- tr.mesh.Run(ctx) }()
		tr.stop = func() {
			cancel()
			if err := <-ended; err != nil {
				t.Errorf("the mesh ended with %v", err)
			}
		}
		synctest.Wait()
		script(tr)
		tr.stop()
		if name != "" {
			golden(t, name+".transcript", strings.Join(host.lines, "\n")+"\n")
		}
	})
}

// firewallSets returns the number of calls to Firewall.Set so far.
func (tr *trial) firewallSets() (n uint64) {
	tr.set(func(h *fakeHost) { n = h.generation })
	return n
}

func (tr *trial) drifted() (d []string) {
	tr.set(func(h *fakeHost) { d = h.drift })
	return d
}

func (tr *trial) names() (c dns.Config) {
	tr.set(func(h *fakeHost) { c = h.listening })
	return c
}

// step adds a heading to the transcript.
func (tr *trial) step(format string, args ...any) {
	tr.set(func(h *fakeHost) { h.lines = append(h.lines, "# "+fmt.Sprintf(format, args...)) })
}

// pass advances the clock by d and waits until all goroutines are idle.
func (tr *trial) pass(d time.Duration) {
	timer := time.NewTimer(d)
	<-timer.C
	synctest.Wait()
}

// logReport adds the current report to the transcript.
func (tr *trial) logReport() {
	synctest.Wait()
	r := tr.mesh.Report()
	tr.log("report applied %d firewall %t %q generation %d problem %q", r.Applied, r.Firewall.Ready, r.Firewall.Reason, r.Firewall.Generation, r.Problem)
	if r.Firewall.Blocked != "" {
		tr.log("report   blocked: %s", r.Firewall.Blocked)
	}
	for _, n := range r.Networks {
		tr.log("report   %s %d %s ready %t %q", short(n.Network), n.Serial, n.Prefix, n.Ready, n.Reason)
	}
	for _, e := range r.Events {
		tr.log("report   event %d %s on %s: %s", e.Number, e.Event.Type, e.Event.Node, e.Event.Message)
	}
	for _, p := range r.Peers {
		tr.log("report   peer %+v", p)
	}
}

var errFake = errors.New("operation not permitted")

// only removes all networks from s except the named one.
func only(s *edgestate.State, name string) *edgestate.State {
	s.Networks = slices.DeleteFunc(s.Networks, func(n edgestate.Network) bool { return n.Network != name })
	return s
}

// at sets the index of s and returns s.
func at(index uint64, s *edgestate.State) *edgestate.State {
	s.Index = index
	return s
}
