package sim

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/agenttest"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cmd/jacod/node"
	"github.com/jaco-sh/jaco/desired"
)

// simEngine is a machine's simulated container engine. It survives restarts of jacod.
type simEngine struct {
	agenttest.Host
	agenttest.SyncMarks

	name   string
	watch  func(*container, engine.EventAction) // called with the lock held when a container starts or exits
	subnet func(bridge string) netip.Prefix

	mu         sync.Mutex    // guards the fields below and everything that they refer to
	away       bool          // the daemon is down
	dark       bool          // the machine has no power
	offline    bool          // registries are unreachable
	hung       chan struct{} // non-nil while the engine hangs; closed when it recovers
	crashing   string        // the image whose containers are in a crash loop, or ""
	images     map[string]bool
	serial     int
	longIDs    bool // container IDs are as long and as random as real ones
	changes    int  // number of container starts and exits, excluding jobs
	containers map[string]*container
	volumes    map[string]engine.Volume
	written    map[string]int // the contents of each volume: a number of writes, or a set of a history
	marks      map[string]engine.CopyMark
	files      string // directory with the volumes' contents, for code that reads files
	streams    []*events
}

// containerID returns the ID of the newest container.
func (c *client) containerID() string {
	id := fmt.Sprintf("%s-%06d", c.name, c.serial)
	if c.longIDs {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
	}
	return id
}

// container is a container on an engine.
type container struct {
	engine.Container
	spec       engine.ContainerSpec
	since      int  // number of starts, so that timers of an earlier run can be ignored
	portClosed bool // the process has stopped listening
}

type events struct {
	come   chan engine.Event
	failed chan error
}

// The durations of calls and container events.
const (
	pullTime   = time.Second
	createTime = 20 * time.Millisecond
	startTime  = 150 * time.Millisecond
	stopTime   = 100 * time.Millisecond
	healthTime = 2 * time.Second  // from the start to the first health check result
	slowTime   = 18 * time.Second // the same, for a slow image
	crashTime  = time.Second
	jobTime    = 20 * time.Second
)

func newEngine(name, files string, watch func(*container, engine.EventAction)) *simEngine {
	return &simEngine{name: name, files: files, watch: watch, marks: map[string]engine.CopyMark{}, containers: map[string]*container{}, volumes: map[string]engine.Volume{}, written: map[string]int{}, images: map[string]bool{}}
}

// client is one jacod process's client of the engine. Its calls fail after the process is killed.
type client struct {
	*simEngine
	cluster string
	process context.Context
}

var _ node.Engine = (*client)(nil)

// call waits for the call's duration and then runs effect.
func (c *client) call(ctx context.Context, takes time.Duration, effect func() error) error {
	c.mu.Lock()
	hung := c.hung
	c.mu.Unlock()
	if hung != nil {
		select {
		case <-hung:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.process.Done():
			return context.Canceled
		}
	}
	if takes > 0 {
		done := make(chan error, 1)
		time.AfterFunc(takes, func() { done <- c.now(effect) }) // takes effect even if the caller has given up
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-c.process.Done():
			return context.Canceled
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.now(effect)
}

func (c *client) now(effect func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.away || c.dark || c.process.Err() != nil {
		return engine.ErrUnavailable
	}
	return effect()
}

func (c *client) Close() error { return nil }

func (c *client) HostPaths(string) engine.HostPaths { return c.Host }

func (c *client) Info(ctx context.Context) (info engine.Info, err error) {
	err = c.call(ctx, 0, func() error {
		info = engine.Info{Version: "26.1.5", CPU: 4e9, Memory: 8 << 30, LiveRestore: true}
		return nil
	})
	return info, err
}

func (c *client) Events(context.Context) (<-chan engine.Event, <-chan error) {
	e := &events{make(chan engine.Event, 256), make(chan error, 1)}
	if err := c.now(func() error { c.streams = append(c.streams, e); return nil }); err != nil {
		e.failed <- err
	}
	return e.come, e.failed
}

func (e *simEngine) emitLocked(c *container, action engine.EventAction) {
	e.sendLocked(engine.Event{Action: action, Container: c.ID, Replica: c.Labels[engine.LabelReplica], ExitCode: c.ExitCode, Time: time.Now()})
	if action == engine.ActionStart || action == engine.ActionDie {
		if !strings.HasSuffix(c.spec.Container.Image, "-job") {
			e.changes++
		}
		e.watch(c, action)
	}
}

func (e *simEngine) cutLocked() {
	for _, s := range e.streams {
		s.failed <- engine.ErrUnavailable
	}
	e.streams = nil
}

func (e *simEngine) findLocked(id string) (*container, error) {
	for _, c := range e.containers {
		if c.ID == id || c.Name == id {
			return c, nil
		}
	}
	return nil, fmt.Errorf("container %s: %w", id, engine.ErrNotFound)
}

// sortedLocked returns the containers in order of creation.
func (e *simEngine) sortedLocked() []*container {
	return slices.SortedFunc(maps.Values(e.containers), func(a, b *container) int { return strings.Compare(a.ID, b.ID) })
}

func (c *client) List(ctx context.Context) (all []engine.Container, err error) {
	err = c.call(ctx, 0, func() error {
		for _, one := range c.sortedLocked() {
			if one.Labels[engine.LabelCluster] == c.cluster {
				all = append(all, one.Container)
			}
		}
		return nil
	})
	return all, err
}

func (c *client) Inspect(ctx context.Context, id string) (found engine.Container, err error) {
	err = c.call(ctx, 0, func() error {
		one, err := c.findLocked(id)
		if err == nil {
			found = one.Container
		}
		return err
	})
	return found, err
}

func (c *client) Image(ctx context.Context, reference string) (image engine.Image, err error) {
	err = c.call(ctx, 0, func() error {
		if !c.images[reference] {
			return fmt.Errorf("image %s: %w", reference, engine.ErrNotFound)
		}
		image = engine.Image{ID: "sha256:" + reference, Digest: reference}
		return nil
	})
	return image, err
}

func (c *client) Pull(ctx context.Context, reference string, _ *engine.Account) error {
	return c.call(ctx, pullTime, func() error {
		if c.offline {
			return errors.New("the registry does not answer")
		}
		c.images[reference] = true
		return nil
	})
}

func (c *client) FindNetwork(context.Context, string) error { return nil }

func (c *client) EnsureVolume(ctx context.Context, v engine.Volume) error {
	return c.call(ctx, createTime, func() error {
		if _, there := c.volumes[v.Name]; !there {
			c.volumes[v.Name] = v
		}
		return nil
	})
}

func (c *client) FindVolume(ctx context.Context, name string) error {
	return c.call(ctx, 0, func() error {
		if _, there := c.volumes[name]; !there {
			return fmt.Errorf("volume %s: %w", name, engine.ErrNotFound)
		}
		return nil
	})
}

func (c *client) ListVolumes(ctx context.Context) (all []engine.Volume, err error) {
	err = c.call(ctx, 0, func() error {
		for _, name := range slices.Sorted(maps.Keys(c.volumes)) {
			v := c.volumes[name]
			v.Mark = engine.EffectiveMark(v.Labels, c.marks[name])
			all = append(all, v)
		}
		return nil
	})
	return all, err
}

func (c *client) VolumeSize(context.Context, string) (int64, error) { return 0, nil }

func (c *client) ListAll(ctx context.Context) (all []engine.Container, err error) {
	err = c.call(ctx, 0, func() error {
		for _, one := range c.sortedLocked() {
			all = append(all, one.Container)
		}
		return nil
	})
	return all, err
}

func (c *client) RemoveVolume(ctx context.Context, name string) error {
	return c.call(ctx, createTime, func() error {
		return c.removeVolumeLocked(name)
	})
}

func (e *simEngine) removeVolumeLocked(name string) error {
	e.sendLocked(engine.Event{Action: engine.ActionDestroy, Volume: name, Time: time.Now()})
	delete(e.volumes, name)
	delete(e.written, name)
	delete(e.marks, name)
	e.Forget(name)
	return os.RemoveAll(filepath.Join(e.files, name))
}

func (c *client) Create(ctx context.Context, spec engine.ContainerSpec) (id string, err error) {
	err = c.call(ctx, createTime, func() error {
		if _, err := c.findLocked(spec.Name); err == nil {
			return fmt.Errorf("name %s: %w", spec.Name, engine.ErrConflict)
		}
		c.serial++
		one := &container{spec: spec, Container: engine.Container{
			ID: c.containerID(), Hostname: cmp.Or(spec.Container.Hostname, c.containerID()), Name: spec.Name, Labels: maps.Clone(spec.Labels), Status: engine.StatusCreated,
			ImageID: "sha256:" + spec.Container.Image, StopGrace: spec.Container.StopGrace, Networks: map[string]netip.Addr{},
		}}
		for _, m := range spec.Container.Mounts {
			if m.Kind == desired.VolumeMount {
				one.Mounts = append(one.Mounts, engine.Mount{Volume: spec.Volumes[m.Volume], Target: m.Target, Writable: !m.ReadOnly})
			}
		}
		c.containers[one.ID], id = one, one.ID
		c.emitLocked(one, engine.ActionCreate)
		return nil
	})
	return id, err
}

func (c *client) Start(ctx context.Context, id string) error {
	return c.call(ctx, startTime, func() error {
		one, err := c.findLocked(id)
		if err != nil || one.Status == engine.StatusRunning {
			return err
		}
		c.runLocked(one)
		return nil
	})
}

// runLocked starts a container. The image name determines its behavior: -slow, -sick, -job or
// -crash. It also crashes if its variable MODE starts with "crash".
func (e *simEngine) runLocked(c *container) {
	c.Status, c.StartedAt, c.ExitCode = engine.StatusRunning, time.Now(), 0
	c.since++
	for _, n := range c.spec.Networks {
		c.Networks[n.Network] = cmp.Or(c.spec.Addresses[n.Network], e.freeAddressLocked(n.Network))
	}
	run := c.since
	later := func(wait time.Duration, then func()) {
		time.AfterFunc(wait, func() {
			e.mu.Lock()
			defer e.mu.Unlock()
			if c.since == run && c.Status == engine.StatusRunning {
				then()
			}
		})
	}
	e.emitLocked(c, engine.ActionStart)
	if c.spec.Container.Healthcheck != nil {
		c.Health = engine.HealthStarting
		wait := healthTime
		if strings.Contains(c.spec.Container.Image, "-slow") {
			wait = slowTime
		}
		later(wait, func() {
			c.Health = engine.HealthHealthy
			if strings.HasSuffix(c.spec.Container.Image, "-sick") {
				c.Health = engine.HealthUnhealthy
			}
			e.emitLocked(c, engine.ActionHealth)
		})
	}
	if strings.HasSuffix(c.spec.Container.Image, "-job") {
		later(jobTime, func() { e.endLocked(c, 0) })
	}
	later(crashLoopInterval, func() { e.crashLocked(c) })
	if strings.HasSuffix(c.spec.Container.Image, "-crash") || strings.HasPrefix(c.spec.Container.Environment["MODE"], "crash") {
		later(crashTime, func() { e.endLocked(c, 1) })
	}
}

func (e *simEngine) endLocked(c *container, code int) {
	if c.Status == engine.StatusRunning {
		c.Status, c.ExitCode, c.Health = engine.StatusExited, code, engine.HealthNone
		e.emitLocked(c, engine.ActionDie)
	}
}

func (c *client) Stop(ctx context.Context, id string) error {
	return c.call(ctx, stopTime, func() error {
		one, err := c.findLocked(id)
		if err != nil {
			return err
		}
		c.endLocked(one, 143)
		return nil
	})
}

func (c *client) Recheck(context.Context, string) error { return nil }

func (c *client) Check(ctx context.Context, id string) (passed bool, err error) {
	err = c.call(ctx, createTime, func() error {
		one, err := c.findLocked(id)
		passed = err == nil && one.spec.Container.Healthcheck != nil && !strings.HasSuffix(one.spec.Container.Image, "-sick")
		return err
	})
	return passed, err
}

// Probe is not simulated, because no simulated service has an x-jaco-healthcheck.
func (*client) Probe(context.Context, engine.ProbeTarget, *desired.NodeCheck) error {
	return engine.ErrNotProbed
}

func (c *client) Exec(ctx context.Context, id string, _ desired.Hook, _ []string) (status int, output string, err error) {
	return 0, "", c.call(ctx, createTime, func() error { _, err := c.findLocked(id); return err })
}

func (c *client) Remove(ctx context.Context, id string) error {
	return c.call(ctx, createTime, func() error {
		if one, err := c.findLocked(id); err == nil {
			if one.Status == engine.StatusRunning {
				return engine.ErrConflict
			}
			c.endLocked(one, 137)
			delete(c.containers, one.ID)
			c.emitLocked(one, engine.ActionDestroy)
		}
		return nil
	})
}

func (c *client) Destroy(ctx context.Context, id string) error {
	_ = c.Stop(ctx, id)
	return c.Remove(ctx, id)
}

func (c *client) Logs(context.Context, string, engine.LogOptions, func(engine.LogLine) error) error {
	return nil
}

func (c *client) Disk(ctx context.Context) (engine.Disk, error) {
	return engine.Disk{}, c.call(ctx, 0, func() error { return engine.ErrNotFound })
}

func (*client) DiskUsage() (engine.Disk, error) { return engine.Disk{}, engine.ErrNotFound }

// power turns the machine's power on or off. Containers do not restart automatically; the agent has
// to start them.
func (e *simEngine) power(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dark = !on
	if !on {
		for _, c := range e.sortedLocked() {
			e.endLocked(c, 255)
		}
		e.cutLocked()
	}
}

// answer starts or stops the engine's daemon. Containers keep running.
func (e *simEngine) answer(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.away = !on
	if !on {
		e.cutLocked()
	}
}

// hang makes all calls block, or releases the blocked calls.
func (e *simEngine) hang(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case on && e.hung == nil:
		e.hung = make(chan struct{})
	case !on && e.hung != nil:
		close(e.hung)
		e.hung = nil
	}
}

// registry sets whether images can be pulled.
func (e *simEngine) registry(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.offline = !on
}

// sendLocked sends an event to all streams. It ends the streams whose reader has fallen behind.
func (e *simEngine) sendLocked(event engine.Event) {
	e.streams = slices.DeleteFunc(e.streams, func(s *events) bool {
		select {
		case s.come <- event:
			return false
		default:
			s.failed <- engine.ErrUnavailable
			return true
		}
	})
}

func (c *client) ListUsers(ctx context.Context, volumes []string) ([]engine.Container, error) {
	all, err := c.ListAll(ctx)
	return slices.DeleteFunc(all, func(one engine.Container) bool {
		return !slices.ContainsFunc(one.Mounts, func(m engine.Mount) bool { return slices.Contains(volumes, m.Volume) })
	}), err
}
