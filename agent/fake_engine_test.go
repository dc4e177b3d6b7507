package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// fakeEngine is an in-memory engine that logs every request. As in a real engine, each operation
// takes time and completes even if the caller has gone.
type fakeEngine struct {
	probes fakeProbes

	log *journal

	mu          sync.Mutex // guards the fields below
	containers  map[string]*fakeContainer
	names       map[string]string // container IDs by name
	networks    map[string]bool   // the networks that exist
	volumes     map[string]engine.Volume
	images      map[string]engine.Image
	imageLabels map[string]string           // the labels of every image
	logs        map[string][]engine.LogLine // by replica label
	logPace     time.Duration               // the delay between two log lines
	logsCut     bool                        // a log stream ends when its container is removed
	logsDamaged bool                        // a log stream ends with ErrLogDamaged
	startDelay  time.Duration               // the extra time until a started container runs
	serial      int
	address     int
	down        bool
	streams     map[*fakeStream]bool
	faults      map[string][]error              // errors for the next calls, by operation
	stuck       map[string]bool                 // calls that hang forever
	lag         map[string]time.Duration        // response delays, by operation
	grace       time.Duration                   // how long containers take to stop
	starting    map[string]string               // by image: what its containers do on start, such as "exit 1"
	failing     map[string]int                  // by replica: how many Check calls fail first; all fail if there is no entry
	hooks       []string                        // the hooks that ran, with their container's status
	unchecked   bool                            // containers have no healthcheck
	pulledBy    *engine.Account                 // the credentials of the last pull
	created     map[string]engine.ContainerSpec // the last spec, by container name
	doubled     []string                        // replicas that had two running containers at once
	writers     []string                        // containers that started alongside another writer
	began       map[string]int                  // number of starts, by replica
}

type fakeContainer struct {
	engine.Container
	image    string
	oomScore int64
}

type fakeStream struct {
	events chan engine.Event
	failed chan error
	queue  []engine.Event
	wake   chan struct{}
}

// The durations of operations, in virtual time.
const (
	fakeCreate = 20 * time.Millisecond
	fakeStart  = 200 * time.Millisecond
	fakeStop   = 100 * time.Millisecond
	fakePull   = 2 * time.Second
	fakeQuick  = time.Millisecond

	fakeInterval = 10 * time.Second // of healthchecks
)

func newFakeEngine(log *journal) *fakeEngine {
	return &fakeEngine{
		log:        log,
		containers: map[string]*fakeContainer{},
		names:      map[string]string{},
		networks:   map[string]bool{"jaco_shop_default": true},
		volumes:    map[string]engine.Volume{},
		images:     map[string]engine.Image{"web:1": {ID: "sha256:one", Digest: "web@sha256:d1"}},
		logs:       map[string][]engine.LogLine{},
		streams:    map[*fakeStream]bool{},
		faults:     map[string][]error{},
		starting:   map[string]string{},
		began:      map[string]int{},
		stuck:      map[string]bool{},
		lag:        map[string]time.Duration{},
		unchecked:  true,
	}
}

// fakeHandle is one process's connection to the engine. A killed process gets no more responses,
// but its pending requests still take effect.
type fakeHandle struct {
	*fakeEngine
	dead chan struct{} // closed when the process is killed
}

var _ engine.Engine = (*fakeHandle)(nil)

// serve runs one engine operation. After a delay, the operation either returns an injected error or
// takes effect.
func serve[T any](ctx context.Context, h *fakeHandle, op, args string, takes time.Duration, effect func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	var zero T
	select {
	case <-h.dead:
		return zero, context.Canceled
	default:
	}
	if ctx.Err() != nil {
		return zero, ctx.Err()
	}
	reply := make(chan answer, 1)
	go func() {
		<-time.After(takes + spread(args)) // virtual time
		h.mu.Lock()
		defer h.mu.Unlock()
		var a answer
		lag := h.lag[op]
		switch {
		case h.stuck[op+" "+args]:
			return // never respond
		case h.down:
			a.err = fmt.Errorf("connect: %w", engine.ErrUnavailable)
		case len(h.faults[op]) > 0 && h.faults[op][0] != nil:
			a.err = h.faults[op][0]
			h.faults[op] = h.faults[op][1:]
		default:
			if len(h.faults[op]) > 0 {
				h.faults[op] = h.faults[op][1:]
			}
			a.value, a.err = effect()
		}
		text := strings.TrimSpace(op + " " + args)
		if a.err != nil {
			text += ": " + a.err.Error()
		}
		if op != "inspect" || !errors.Is(a.err, engine.ErrNotFound) {
			// Do not log this. Whether a removed container is inspected before its destroy event
			// arrives is nondeterministic.
			h.log.print("engine", text)
		}
		go func() {
			<-time.After(lag)
			reply <- a
		}()
	}()
	select {
	case <-h.dead:
		return zero, context.Canceled
	case <-ctx.Done():
		return zero, ctx.Err()
	case a := <-reply:
		return a.value, a.err
	}
}

// spread returns a small delay that depends on the container, so that concurrent operations finish
// in a deterministic order.
func spread(args string) time.Duration {
	args = strings.TrimRight(strings.TrimSuffix(args, "-c"), "+")
	if args == "" {
		return 0
	}
	return time.Duration(args[len(args)-1]%16) * 100 * time.Microsecond
}

func serveErr(ctx context.Context, h *fakeHandle, op, args string, takes time.Duration, effect func() error) error {
	_, err := serve(ctx, h, op, args, takes, func() (struct{}, error) { return struct{}{}, effect() })
	return err
}

func (h *fakeHandle) Info(ctx context.Context) (engine.Info, error) {
	return serve(ctx, h, "info", "", fakeQuick, func() (engine.Info, error) {
		return engine.Info{Version: "20.10.24", CPU: 2e9, Memory: 8 << 30}, nil
	})
}

func (h *fakeHandle) Events(ctx context.Context) (<-chan engine.Event, <-chan error) {
	s := &fakeStream{events: make(chan engine.Event), failed: make(chan error, 1), wake: make(chan struct{}, 1)}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.log.print("engine", "events")
	if h.down {
		s.failed <- fmt.Errorf("connect: %w", engine.ErrUnavailable)
		return s.events, s.failed
	}
	h.streams[s] = true
	go func() {
		for {
			h.mu.Lock()
			cut := !h.streams[s]
			queue := s.queue
			s.queue = nil
			h.mu.Unlock()
			for _, e := range queue {
				select {
				case s.events <- e:
				case <-ctx.Done():
					s.failed <- ctx.Err()
					return
				}
			}
			if cut {
				s.failed <- fmt.Errorf("%w: %w", engine.ErrUnavailable, io.EOF)
				return
			}
			select {
			case <-s.wake:
			case <-ctx.Done():
				s.failed <- ctx.Err()
				return
			}
		}
	}()
	return s.events, s.failed
}

// cutStreamsLocked ends every event stream after its queued events.
func (f *fakeEngine) cutStreamsLocked() {
	for s := range f.streams {
		delete(f.streams, s)
		wait.Wake(s.wake)
	}
}

// emitLocked sends an event about c.
func (f *fakeEngine) emitLocked(c *fakeContainer, e engine.Event) {
	e.Container, e.Replica = c.ID, c.Labels[engine.LabelReplica]
	if e.Action == engine.ActionConnect || e.Action == engine.ActionDisconnect {
		e.Replica = ""
	}
	e.Time = time.Now()
	for s := range f.streams {
		s.queue = append(s.queue, e)
		wait.Wake(s.wake)
	}
}

func (h *fakeHandle) List(ctx context.Context) ([]engine.Container, error) {
	return serve(ctx, h, "list", "", fakeQuick, func() ([]engine.Container, error) {
		var out []engine.Container
		for _, id := range slices.Sorted(maps.Keys(h.containers)) {
			if c := h.containers[id]; c.Labels[engine.LabelCluster] == testCluster {
				out = append(out, c.snapshot())
			}
		}
		return out, nil
	})
}

func (c *fakeContainer) snapshot() engine.Container {
	out := c.Container
	out.Labels, out.Networks = maps.Clone(c.Labels), maps.Clone(c.Networks)
	return out
}

func (f *fakeEngine) findLocked(idOrName string) (*fakeContainer, error) {
	if id, ok := f.names[idOrName]; ok {
		idOrName = id
	}
	if c := f.containers[idOrName]; c != nil {
		return c, nil
	}
	return nil, fmt.Errorf("no such container %s: %w", idOrName, engine.ErrNotFound)
}

func (h *fakeHandle) Inspect(ctx context.Context, idOrName string) (engine.Container, error) {
	return serve(ctx, h, "inspect", idOrName, fakeQuick, func() (engine.Container, error) {
		c, err := h.findLocked(idOrName)
		if err != nil {
			return engine.Container{}, err
		}
		return c.snapshot(), nil
	})
}

func (h *fakeHandle) FindNetwork(ctx context.Context, name string) error {
	return serveErr(ctx, h, "find-network", name, fakeQuick, func() error {
		if !h.networks[name] {
			return fmt.Errorf("no such network: %w", engine.ErrNotFound)
		}
		return nil
	})
}

func (h *fakeHandle) Create(ctx context.Context, spec engine.ContainerSpec) (string, error) {
	return serve(ctx, h, "create", spec.Name, fakeCreate, func() (string, error) { return h.createLocked(spec) })
}

func (f *fakeEngine) createLocked(spec engine.ContainerSpec) (string, error) {
	if _, ok := f.names[spec.Name]; ok {
		return "", fmt.Errorf("name taken: %w", engine.ErrConflict)
	}
	img, ok := f.images[spec.Container.Image]
	if !ok {
		return "", fmt.Errorf("no such image %s: %w", spec.Container.Image, engine.ErrNotFound)
	}
	f.serial++
	if f.created == nil {
		f.created = map[string]engine.ContainerSpec{}
	}
	f.created[spec.Name] = spec
	score := spec.Container.Resources.OOMScoreAdj
	c := &fakeContainer{image: spec.Container.Image, oomScore: score, Container: engine.Container{
		ID:        fmt.Sprintf("%s-c", spec.Labels[engine.LabelReplica]),
		Name:      spec.Name,
		Hostname:  cmp.Or(spec.Container.Hostname, "id-of-"+spec.Labels[engine.LabelReplica]),
		Labels:    maps.Clone(spec.Labels),
		Status:    engine.StatusCreated,
		ImageID:   img.ID,
		Networks:  map[string]netip.Addr{},
		StopGrace: spec.Container.StopGrace,
	}}
	for key, value := range f.imageLabels {
		if _, set := c.Labels[key]; !set {
			c.Labels[key] = value
		}
	}
	for f.containers[c.ID] != nil {
		c.ID += "+"
	}
	for _, at := range spec.Networks {
		c.Networks[at.Network] = netip.Addr{}
	}
	for _, m := range spec.Container.Mounts {
		if m.Kind != desired.TmpfsMount {
			c.Mounts = append(c.Mounts, engine.Mount{Volume: spec.Volumes[m.Volume], Source: m.Source, Target: m.Target, Writable: !m.ReadOnly})
		}
	}
	f.containers[c.ID] = c
	f.names[c.Name] = c.ID
	f.emitLocked(c, engine.Event{Action: engine.ActionCreate})
	return c.ID, nil
}

func (h *fakeHandle) Start(ctx context.Context, id string) error {
	h.mu.Lock()
	takes := fakeStart + h.startDelay
	h.mu.Unlock()
	return serveErr(ctx, h, "start", id, takes, func() error { return h.startLocked(id) })
}

func (f *fakeEngine) startLocked(id string) error {
	c, err := f.findLocked(id)
	if err != nil {
		return err
	}
	if c.Status == engine.StatusRunning {
		return nil
	}
	for name := range c.Networks {
		if !f.networks[name] {
			return fmt.Errorf("network %s: %w", name, engine.ErrNotFound)
		}
		f.address++
		c.Networks[name] = netip.AddrFrom4([4]byte{10, 0, 0, byte(f.address%250 + 1)})
	}
	f.noteWritersLocked(c)
	for other, o := range f.containers {
		if other != id && o.Status == engine.StatusRunning && o.Labels[engine.LabelReplica] == c.Labels[engine.LabelReplica] {
			f.doubled = append(f.doubled, c.Labels[engine.LabelReplica])
		}
	}
	f.began[c.Labels[engine.LabelReplica]]++
	c.Status, c.StartedAt = engine.StatusRunning, time.Now().UTC()
	if !f.unchecked {
		c.Health, c.HealthDue = engine.HealthStarting, time.Now().Add(fakeInterval)
		c.StartPeriod = fakeInterval
	}
	f.emitLocked(c, engine.Event{Action: engine.ActionStart})
	if code, ok := strings.CutPrefix(f.starting[c.image], "exit "); ok {
		n := 0
		fmt.Sscan(code, &n)
		f.dieLocked(c, n)
	}
	return nil
}

func (f *fakeEngine) dieLocked(c *fakeContainer, code int) {
	c.Status, c.ExitCode = engine.StatusExited, code
	f.emitLocked(c, engine.Event{Action: engine.ActionDie, ExitCode: code})
	for name := range c.Networks {
		c.Networks[name] = netip.Addr{}
		f.emitLocked(c, engine.Event{Action: engine.ActionDisconnect, Network: name})
	}
}

func (h *fakeHandle) Stop(ctx context.Context, id string) error {
	h.mu.Lock()
	takes := fakeStop + h.grace
	h.mu.Unlock()
	return serveErr(ctx, h, "stop", id, takes, func() error { return h.stopLocked(id) })
}

func (f *fakeEngine) stopLocked(id string) error {
	c, err := f.findLocked(id)
	if err != nil {
		return err
	}
	if c.Status == engine.StatusRunning || c.Status == engine.StatusPaused {
		f.emitLocked(c, engine.Event{Action: engine.ActionKill, Signal: 15})
		f.dieLocked(c, 143)
		f.emitLocked(c, engine.Event{Action: engine.ActionStop})
	}
	return nil
}

func (h *fakeHandle) Remove(ctx context.Context, id string) error {
	return serveErr(ctx, h, "remove", id, fakeQuick, func() error {
		if c, err := h.findLocked(id); err == nil && (c.Status == engine.StatusRunning || c.Status == engine.StatusPaused) {
			return engine.ErrConflict
		}
		h.removeLocked(id)
		return nil
	})
}

func (h *fakeHandle) Destroy(ctx context.Context, id string) error {
	return serveErr(ctx, h, "destroy", id, fakeQuick, func() error {
		h.removeLocked(id)
		return nil
	})
}

func (f *fakeEngine) removeLocked(id string) {
	c, err := f.findLocked(id)
	if err != nil {
		return
	}
	if c.Status == engine.StatusRunning {
		f.emitLocked(c, engine.Event{Action: engine.ActionKill, Signal: 9})
		f.dieLocked(c, 137)
	}
	delete(f.containers, c.ID)
	delete(f.names, c.Name)
	f.emitLocked(c, engine.Event{Action: engine.ActionDestroy})
}

func (h *fakeHandle) Logs(ctx context.Context, idOrName string, o engine.LogOptions, line func(engine.LogLine) error) error {
	lines, err := serve(ctx, h, "logs", idOrName, fakeQuick, func() ([]engine.LogLine, error) {
		c, err := h.findLocked(idOrName)
		if err != nil {
			return nil, err
		}
		lines := h.logs[c.Labels[engine.LabelReplica]]
		if o.Tail > 0 {
			lines = lines[max(0, len(lines)-o.Tail):]
		}
		return lines, nil
	})
	h.mu.Lock()
	pace, cut := h.logPace, h.logsCut
	if h.logsDamaged && err == nil {
		err = engine.ErrLogDamaged
	}
	h.mu.Unlock()
	for _, l := range lines {
		h.mu.Lock()
		_, gone := h.findLocked(idOrName)
		h.mu.Unlock()
		if cut && gone != nil {
			return nil
		}
		if err := line(l); err != nil {
			return err
		}
		if !wait.Sleep(ctx, pace) {
			return ctx.Err()
		}
	}
	return err
}

// manually simulates a manual action on a replica's container.
func (f *fakeEngine) manually(what, replica string, f2 func(c *fakeContainer)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log.print("person", what+" "+replica)
	for _, c := range f.containers {
		if c.Labels[engine.LabelReplica] == replica {
			f2(c)
			return
		}
	}
	f.log.print("person", "found no container of "+replica)
}

// set changes the engine under its lock.
func (f *fakeEngine) set(what string, change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log.print("world", what)
	change()
}
