package histories

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// machine is a host with its container engine. It persists when its node is wiped or replaced.
type machine struct {
	w          *world
	name       string
	names      []string // previous node names
	containers map[string]*container
	volumes    map[string]*volume
	streams    []*stream
	away       bool // the engine is unavailable
	serial     int
}

// container is a container on a machine.
type container struct {
	engine.Container
	byHand  time.Time // time of the last start that JACO did not request; zero if none
	restart bool      // starts automatically with the engine
}

// volume is a volume on a machine, with a record of its contents.
type volume struct {
	engine.Volume
	born   int     // unique serial number
	writes int     // number of container starts with write access; 0 means empty
	writer slotKey // slot of the last writer
	wrote  time.Time
	under  *formed // cluster of the last writer; nil unless the machine was a member of it
	target string  // mount target, for a volume that the compose file does not name
	// decided is the log index at which the replica that the volume was created for was assigned.
	// The cluster's knowledge at that index determines whether an empty start is allowed.
	decided uint64
	asked   time.Time // time of the create request
	since   time.Time // time of the first write
	// abandoned is true if a signed commit gave up the volume's data.
	abandoned bool
}

// stream is an open event stream.
type stream struct {
	events chan engine.Event
	failed chan error
}

// process is one jacod process's client of the engine. After the process is killed it receives no
// responses, but its pending requests may still take effect.
type process struct {
	*machine
	ctx context.Context // canceled when the process is killed
}

var _ engine.Engine = (*process)(nil)

// The durations of engine calls, in virtual time. Read-only calls return immediately.
const (
	takesCreate = 20 * time.Millisecond
	takesStart  = 150 * time.Millisecond
	takesStop   = 100 * time.Millisecond
	takesRemove = 10 * time.Millisecond
)

// ask runs one engine call. During a fault period the call may be slow or fail. It may also take
// effect after the caller has given up.
func ask[T any](ctx context.Context, p *process, op, key string, takes time.Duration, effect func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	var none T
	p.w.mu.Lock()
	if p.ctx.Err() != nil || ctx.Err() != nil {
		p.w.mu.Unlock()
		return none, context.Canceled
	}
	if p.away {
		p.w.mu.Unlock()
		return none, fmt.Errorf("connect: %w", engine.ErrUnavailable)
	}
	slow, fault := p.w.fate(p.name + op + key)
	if fault {
		p.w.mu.Unlock()
		return none, fmt.Errorf("%s: the engine has a bad day", op)
	}
	if takes+slow == 0 {
		defer p.w.mu.Unlock()
		return effect()
	}
	calls := p.w.calls[p.machine]
	p.w.mu.Unlock()
	reply := make(chan answer, 1)
	time.AfterFunc(takes+slow, func() {
		p.w.mu.Lock()
		defer p.w.mu.Unlock()
		a := answer{err: fmt.Errorf("%s: %w", op, engine.ErrUnavailable)}
		if p.w.calls[p.machine] == calls && !p.away {
			a.value, a.err = effect()
		}
		reply <- a
	})
	select {
	case <-p.ctx.Done():
		return none, context.Canceled
	case <-ctx.Done():
		return none, ctx.Err()
	case a := <-reply:
		return a.value, a.err
	}
}

func tell(ctx context.Context, p *process, op, key string, takes time.Duration, effect func() error) error {
	_, err := ask(ctx, p, op, key, takes, func() (struct{}, error) { return struct{}{}, effect() })
	return err
}

func (p *process) Info(ctx context.Context) (engine.Info, error) {
	return ask(ctx, p, "info", "", 0, func() (engine.Info, error) { return engine.Info{Version: "1", CPU: 4e9, Memory: 8 << 30}, nil })
}

func (p *process) Events(context.Context) (<-chan engine.Event, <-chan error) {
	s := &stream{events: make(chan engine.Event, 64), failed: make(chan error, 1)}
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if p.away {
		s.failed <- engine.ErrUnavailable
		return s.events, s.failed
	}
	p.streams = append(p.streams, s)
	return s.events, s.failed
}

// cutLocked ends the event streams.
func (m *machine) cutLocked() {
	for _, s := range m.streams {
		s.failed <- engine.ErrUnavailable
	}
	m.streams = nil
}

// emitLocked sends an event to all streams. It ends any stream whose reader has fallen behind,
// which makes that agent list the containers again.
func (m *machine) emitLocked(c *container, action engine.EventAction, code int) {
	e := engine.Event{Action: action, Container: c.ID, Replica: c.Labels[engine.LabelReplica], ExitCode: code, Time: time.Now()}
	if action == engine.ActionKill {
		e.Signal = 9
	}
	m.streams = slices.DeleteFunc(m.streams, func(s *stream) bool {
		select {
		case s.events <- e:
			return false
		default:
			s.failed <- engine.ErrUnavailable
			return true
		}
	})
}

func (c *container) shown() engine.Container {
	out := c.Container
	out.Networks = map[string]netip.Addr{}
	return out
}

func (m *machine) sorted() []*container {
	out := make([]*container, 0, len(m.containers))
	for _, id := range slices.Sorted(maps.Keys(m.containers)) {
		out = append(out, m.containers[id])
	}
	return out
}

func (p *process) List(ctx context.Context) ([]engine.Container, error) {
	return ask(ctx, p, "list", "", 0, func() ([]engine.Container, error) {
		var out []engine.Container
		for _, c := range p.sorted() {
			if c.Labels[engine.LabelCluster] == p.w.cluster.id {
				out = append(out, c.shown())
			}
		}
		return out, nil
	})
}

func (m *machine) findLocked(idOrName string) (*container, error) {
	if c := m.containers[idOrName]; c != nil {
		return c, nil
	}
	for _, c := range m.containers {
		if c.Name == idOrName {
			return c, nil
		}
	}
	return nil, fmt.Errorf("container %s: %w", idOrName, engine.ErrNotFound)
}

func (p *process) Inspect(ctx context.Context, idOrName string) (engine.Container, error) {
	return ask(ctx, p, "inspect", idOrName, 0, func() (engine.Container, error) {
		c, err := p.findLocked(idOrName)
		if err != nil {
			return engine.Container{}, err
		}
		return c.shown(), nil
	})
}

func (p *process) Image(ctx context.Context, reference string) (engine.Image, error) {
	return ask(ctx, p, "image", reference, 0, func() (engine.Image, error) { return imageOf(reference), nil })
}

func (*process) Pull(context.Context, string, *engine.Account) error { return nil }
func (*process) FindNetwork(context.Context, string) error           { return nil }

func (p *process) EnsureVolume(ctx context.Context, v engine.Volume) error {
	asked := time.Now()
	return tell(ctx, p, "make-volume", v.Name, takesRemove, func() error {
		if p.volumes[v.Name] == nil {
			made := p.makeLocked(v)
			made.decided, made.asked = p.w.assigned(p.name, v.Labels), asked
		}
		return nil
	})
}

func (m *machine) makeLocked(v engine.Volume) *volume {
	m.w.born++
	made := &volume{Volume: v, born: m.w.born, asked: time.Now(), target: v.Labels[engine.LabelTarget]}
	m.volumes[v.Name] = made
	m.w.say(m.name, "volume ", v.Name, " is created")
	return made
}

func (p *process) FindVolume(ctx context.Context, name string) error {
	return tell(ctx, p, "find-volume", name, 0, func() error {
		if p.volumes[name] == nil {
			return fmt.Errorf("volume %s: %w", name, engine.ErrNotFound)
		}
		return nil
	})
}

func (p *process) ListVolumes(ctx context.Context) ([]engine.Volume, error) {
	return ask(ctx, p, "volumes", "", 0, func() ([]engine.Volume, error) {
		var out []engine.Volume
		for _, name := range slices.Sorted(maps.Keys(p.volumes)) {
			v := p.volumes[name].Volume
			v.Empty = p.volumes[name].writes == 0
			out = append(out, v)
		}
		return out, nil
	})
}

func (*process) VolumeSize(context.Context, string) (int64, error) { return 0, nil }

func (p *process) ListAll(ctx context.Context) ([]engine.Container, error) {
	return ask(ctx, p, "mounted", "", 0, func() ([]engine.Container, error) {
		var out []engine.Container
		for _, c := range p.sorted() {
			out = append(out, c.shown())
		}
		return out, nil
	})
}

func (p *process) RemoveVolume(ctx context.Context, name string) error {
	return tell(ctx, p, "remove-volume", name, takesRemove, func() error {
		for _, c := range p.containers {
			if slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Volume == name }) {
				return fmt.Errorf("volume %s: %w", name, engine.ErrConflict)
			}
		}
		if v := p.volumes[name]; v != nil {
			p.w.checkRemoval(p.machine, v)
			delete(p.volumes, name)
		}
		return nil
	})
}

func (p *process) Create(ctx context.Context, spec engine.ContainerSpec) (string, error) {
	return ask(ctx, p, "create", spec.Name, takesCreate, func() (string, error) {
		if _, err := p.findLocked(spec.Name); err == nil {
			return "", fmt.Errorf("name %s: %w", spec.Name, engine.ErrConflict)
		}
		c := &container{Container: engine.Container{
			Name: spec.Name, Labels: maps.Clone(spec.Labels), ImageID: imageOf(spec.Container.Image).ID, StopGrace: spec.Container.StopGrace,
		}}
		for _, m := range spec.Container.Mounts {
			if m.Kind != desired.VolumeMount {
				continue
			}
			c.Mounts = append(c.Mounts, engine.Mount{Volume: spec.Volumes[m.Volume], Target: m.Target, Writable: !m.ReadOnly})
		}
		p.addLocked(c)
		return c.ID, nil
	})
}

// addLocked creates a container and, as Docker does, any volumes that are missing.
func (m *machine) addLocked(c *container) {
	m.serial++
	c.ID, c.Status = fmt.Sprintf("%s-%04d", m.name, m.serial), engine.StatusCreated
	for _, mount := range c.Mounts {
		if m.volumes[mount.Volume] == nil {
			m.makeLocked(engine.Volume{Name: mount.Volume})
		}
	}
	m.containers[c.ID] = c
	m.emitLocked(c, engine.ActionCreate, 0)
}

func (p *process) Start(ctx context.Context, id string) error {
	asked := time.Now()
	return tell(ctx, p, "start", id, takesStart, func() error {
		c, err := p.findLocked(id)
		if err != nil || c.Status == engine.StatusRunning {
			return err
		}
		p.w.checkStart(p.machine, c, asked)
		p.runLocked(c)
		return nil
	})
}

// runLocked starts a container and records its writes.
func (m *machine) runLocked(c *container) {
	c.Status, c.StartedAt = engine.StatusRunning, time.Now()
	for _, mount := range c.Mounts {
		if v := m.volumes[mount.Volume]; mount.Writable {
			if v.writes++; v.writes == 1 {
				v.since = time.Now()
			}
			if slot := slotOf(c); slot != (slotKey{}) { // writes by unmanaged containers do not change the data's owner
				v.writer, v.abandoned = slot, v.abandoned && !c.byHand.IsZero()
			}
			v.wrote, v.under = time.Now(), nil
			if member := m.w.nodes[m].member; member != nil && member.id == c.Labels[engine.LabelCluster] {
				v.under = member
			}
		}
	}
	m.w.say(m.name, c.Name, " runs")
	m.emitLocked(c, engine.ActionStart, 0)
}

// endLocked stops a running container with the given exit code.
func (m *machine) endLocked(c *container, code int) {
	if c.Status != engine.StatusRunning {
		return
	}
	c.Status, c.ExitCode = engine.StatusExited, code
	m.w.say(m.name, c.Name, " has exited")
	m.emitLocked(c, engine.ActionDie, code)
}

func (p *process) Stop(ctx context.Context, id string) error {
	return tell(ctx, p, "stop", id, takesStop, func() error {
		c, err := p.findLocked(id)
		if err != nil || c.Status != engine.StatusRunning {
			return err
		}
		p.emitLocked(c, engine.ActionKill, 0)
		p.endLocked(c, 143)
		p.emitLocked(c, engine.ActionStop, 0)
		return nil
	})
}

func (*process) Recheck(context.Context, string) error       { return nil }
func (*process) Check(context.Context, string) (bool, error) { return false, nil }

func (*process) Probe(context.Context, engine.ProbeTarget, *desired.NodeCheck) error {
	return engine.ErrNotProbed
}

func (p *process) Remove(ctx context.Context, id string) error {
	return tell(ctx, p, "remove", id, takesRemove, func() error {
		c, err := p.findLocked(id)
		switch {
		case err != nil:
			return nil
		case c.Status == engine.StatusRunning:
			return engine.ErrConflict
		}
		p.removeLocked(c)
		return nil
	})
}

// Destroy implements engine.Engine. The agent only uses it after restoring a backup, which no
// history does.
func (p *process) Destroy(ctx context.Context, id string) error { return p.Remove(ctx, id) }

func (m *machine) removeLocked(c *container) {
	m.endLocked(c, 137)
	delete(m.containers, c.ID)
	m.emitLocked(c, engine.ActionDestroy, 0)
}

func (p *process) Logs(context.Context, string, engine.LogOptions, func(engine.LogLine) error) error {
	return nil
}

// imageOf returns an image's metadata. Images with an odd version declare a volume.
func imageOf(reference string) engine.Image {
	img := engine.Image{ID: "sha256:" + reference, Digest: reference}
	if (reference[len(reference)-1]-'0')%2 == 1 {
		img.Volumes = []string{"/state"}
	}
	return img
}

// Exec implements engine.Engine. No history has post_start commands.
func (p *process) Exec(context.Context, string, desired.Hook, []string) (status int, output string, err error) {
	return 0, "", errors.New("no commands are run here")
}

func (p *process) ListUsers(ctx context.Context, volumes []string) ([]engine.Container, error) {
	all, err := p.ListAll(ctx)
	return slices.DeleteFunc(all, func(one engine.Container) bool {
		return !slices.ContainsFunc(one.Mounts, func(m engine.Mount) bool { return slices.Contains(volumes, m.Volume) })
	}), err
}
