package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

func (h *fakeHandle) FindVolume(ctx context.Context, name string) error {
	return serveErr(ctx, h, "find-volume", name, fakeQuick, func() error {
		if _, ok := h.volumes[name]; !ok {
			return fmt.Errorf("no such volume: %w", engine.ErrNotFound)
		}
		return nil
	})
}

func (h *fakeHandle) VolumeSize(context.Context, string) (int64, error) { return 0, nil }

func (h *fakeHandle) ListAll(ctx context.Context) ([]engine.Container, error) {
	return serve(ctx, h, "mounted", "", fakeQuick, func() ([]engine.Container, error) {
		var out []engine.Container
		for _, id := range slices.Sorted(maps.Keys(h.containers)) {
			out = append(out, h.containers[id].snapshot())
		}
		return out, nil
	})
}

func (h *fakeHandle) EnsureVolume(ctx context.Context, v engine.Volume) error {
	return serveErr(ctx, h, "ensure-volume", v.Name, fakeQuick, func() error {
		if _, ok := h.volumes[v.Name]; !ok && v.External {
			return fmt.Errorf("no such volume: %w", engine.ErrNotFound)
		} else if !ok {
			h.volumes[v.Name] = v
		}
		return nil
	})
}

// ListVolumes does not write to the journal, because tests do not depend on how often it is called.
func (h *fakeHandle) ListVolumes(ctx context.Context) ([]engine.Volume, error) {
	h.mu.Lock()
	volumes, lag := slices.Collect(maps.Values(h.volumes)), h.lag["list-volumes"]
	h.mu.Unlock()
	if !wait.Sleep(ctx, lag) {
		return nil, ctx.Err()
	}
	return volumes, nil
}

// volume simulates the manual creation, change or removal of a volume.
func (f *fakeEngine) volume(action engine.EventAction, v engine.Volume) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log.print("person", string(action)+" volume "+v.Name)
	if f.volumes[v.Name] = v; action == engine.ActionDestroy {
		delete(f.volumes, v.Name)
	}
	for s := range f.streams {
		s.queue = append(s.queue, engine.Event{Action: action, Volume: v.Name, Time: time.Now()})
		wait.Wake(s.wake)
	}
}

func (h *fakeHandle) RemoveVolume(ctx context.Context, name string) error {
	return serveErr(ctx, h, "remove-volume", name, fakeQuick, func() error {
		delete(h.volumes, name)
		return nil
	})
}

// noteWritersLocked records the running containers that write to the same volumes as c.
func (f *fakeEngine) noteWritersLocked(c *fakeContainer) {
	for _, id := range slices.Sorted(maps.Keys(f.containers)) {
		for _, m := range f.containers[id].Mounts {
			for _, own := range c.Mounts {
				if id != c.ID && f.containers[id].Status == engine.StatusRunning && m.Volume != "" && m.Volume == own.Volume && m.Writable && own.Writable {
					f.writers = append(f.writers, c.Name+" beside "+f.containers[id].Name+" on "+m.Volume)
				}
			}
		}
	}
}

func (h *fakeHandle) ListUsers(ctx context.Context, volumes []string) ([]engine.Container, error) {
	all, err := h.ListAll(ctx)
	return slices.DeleteFunc(all, func(one engine.Container) bool {
		return !slices.ContainsFunc(one.Mounts, func(m engine.Mount) bool { return slices.Contains(volumes, m.Volume) })
	}), err
}
