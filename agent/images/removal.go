package images

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// PulledImage is an image that the agent pulled and that the engine did not have before.
type PulledImage struct {
	ID   string   `json:"id"`
	Tags []string `json:"tags,omitempty"` // the tags that the agent's pulls added
	// Unneeded is the time since which no accepted revision has needed the image. It is zero while
	// the image is needed.
	Unneeded time.Time `json:"unneeded,omitzero"`
}

// PulledImages persists the list of pulled images across restarts.
type PulledImages interface {
	Load() ([]PulledImage, error)
	Save([]PulledImage) error
}

// collector garbage-collects the images that this agent pulled and that no accepted revision
// needs. An image is removed after Config.KeepImages, or immediately while the disk is full. An
// image is never removed if it existed before the pull, has other tags, or is used by a container.
type collector struct {
	Deps
	cfg    Config
	pulled chan struct{} // signalled after a new image is recorded
	// history knows the images of earlier revisions whose tags have moved.
	history *history
	disk    *diskWatch

	mu    sync.Mutex // guards the map known, and serializes calls to Pulled.Save
	known map[string]PulledImage
}

func newCollector(deps Deps, cfg Config, history *history) *collector {
	k := &collector{Deps: deps, cfg: cfg, history: history, pulled: make(chan struct{}, 1), known: map[string]PulledImage{}}
	k.disk = &diskWatch{Deps: deps, callTimeout: cfg.CallTimeout, changed: make(chan struct{}, 1)}
	list, err := k.Pulled.Load()
	if err != nil {
		k.Log.Error("cannot load the list of pulled images; images pulled earlier will not be removed automatically", "error", err)
	}
	for _, p := range list {
		k.known[p.ID] = p
	}
	return k
}

// pull pulls an image, and records it for garbage collection if it is new.
func (k *collector) pull(ctx context.Context, reference string, account *engine.Account) error {
	before, unknown := k.list(ctx)
	if err := k.Engine.Pull(ctx, reference, account); err != nil {
		return err
	}
	if unknown == nil {
		unknown = k.recordPull(ctx, reference, before)
	}
	if unknown != nil {
		k.Log.Warn("cannot record a pulled image; it may never be removed automatically", "image", reference, "error", unknown)
	}
	return nil
}

// recordPull records a just-pulled image for garbage collection. It skips an image that the engine
// already had from a source other than this agent. The map before holds the engine's images before
// the pull.
func (k *collector) recordPull(ctx context.Context, reference string, before map[string]engine.StoredImage) error {
	image, err := engine.Call(ctx, k.cfg.CallTimeout, func(ctx context.Context) (engine.Image, error) { return k.Engine.Image(ctx, reference) })
	if err != nil {
		return fmt.Errorf("look up the image: %w", err)
	}
	now, err := k.list(ctx)
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	p, ours := k.known[image.ID]
	if _, was := before[image.ID]; was && !ours {
		return nil
	}
	p.ID, p.Unneeded = image.ID, time.Time{}
	for _, tag := range now[image.ID].Tags {
		if !slices.Contains(before[image.ID].Tags, tag) && !slices.Contains(p.Tags, tag) {
			p.Tags = append(p.Tags, tag)
		}
	}
	k.known[image.ID] = p
	wait.Wake(k.pulled)
	return k.saveLocked()
}

// list returns the engine's images by ID.
func (k *collector) list(ctx context.Context) (map[string]engine.StoredImage, error) {
	list, err := engine.Call(ctx, k.cfg.CallTimeout, k.Store.Images)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	out := make(map[string]engine.StoredImage, len(list))
	for _, image := range list {
		out[image.ID] = image
	}
	return out, nil
}

func (k *collector) saveLocked() error {
	list := make([]PulledImage, 0, len(k.known))
	for _, id := range slices.Sorted(maps.Keys(k.known)) {
		list = append(list, k.known[id])
	}
	if err := k.Pulled.Save(list); err != nil {
		return fmt.Errorf("save the list of pulled images: %w", err)
	}
	return nil
}

// run removes expired images and polls the disk usage until ctx ends.
func (k *collector) run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-k.Ready:
	}
	var due time.Time // when to collect next; zero means now
	for {
		views := k.Views.Changed()
		if k.disk.poll(ctx) || !time.Now().Before(due) {
			var err error
			if due, err = k.collect(ctx); err != nil && ctx.Err() == nil {
				k.Log.Warn("cannot remove unused images; will retry", "error", err)
			}
		}
		timer := time.NewTimer(k.disk.pollInterval())
		select {
		case <-ctx.Done():
		case <-views:
			due = time.Time{}
		case <-k.pulled:
			due = time.Time{}
		case <-k.CheckDisk:
		case <-k.disk.changed:
		case <-timer.C:
		}
		timer.Stop()
		if ctx.Err() != nil {
			return nil
		}
	}
}

// collect removes the expired images, and returns when it should run next.
func (k *collector) collect(ctx context.Context) (next time.Time, err error) {
	later := time.Now().Add(k.cfg.KeepImages)
	view := k.Views.View()
	k.mu.Lock()
	none := len(k.known) == 0
	k.mu.Unlock()
	if none || view == nil {
		return later, nil
	}
	needed, err := k.needed(ctx, view)
	if err != nil {
		return time.Now(), err
	}
	stored, err := k.list(ctx)
	if err != nil {
		return time.Now(), err
	}
	keep := k.cfg.KeepImages
	if k.disk.pressure.Reason != "" {
		keep = 0
	}
	k.mu.Lock()
	before := maps.Clone(k.known)
	remove := expire(k.known, stored, needed, time.Now(), keep)
	k.mu.Unlock()
	var errs []error
	for _, image := range remove { // k.mu is not held here, because pulls need it and replicas wait for pulls
		errs = append(errs, k.remove(ctx, image))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.known {
		if at := p.Unneeded.Add(keep); !p.Unneeded.IsZero() && at.After(time.Now()) && at.Before(later) {
			later = at
		}
	}
	if !maps.EqualFunc(before, k.known, func(a, b PulledImage) bool { return a.Unneeded.Equal(b.Unneeded) }) {
		errs = append(errs, k.saveLocked())
	}
	return later, errors.Join(errs...)
}

// needed returns the IDs of the images that each deployment uses in its current and previous
// revision, or would use after a rollback.
func (k *collector) needed(ctx context.Context, view *verified.View) (map[string]bool, error) {
	references, out := map[string]bool{}, map[string]bool{}
	keep := func(a *verified.Accepted) {
		if a == nil || a.Desired == nil {
			return
		}
		for i := range a.Desired.Services {
			s := &a.Desired.Services[i]
			pinned := k.history.pinned(a.Name, s)
			references[s.Container.Image], references[pinned.digest], out[pinned.id] = true, true, true
		}
	}
	for _, a := range view.Deployments {
		keep(a)
		keep(a.Previous)
	}
	for _, status := range k.ReadState().DeploymentStatuses() {
		a := view.Deployments[status.Name]
		keep(a.RollbackTarget(status))
		if len(status.Releases) > 0 {
			keep(a.Find(status.Releases[0]))
		}
	}
	delete(references, "")
	for _, reference := range slices.Sorted(maps.Keys(references)) {
		image, err := engine.Call(ctx, k.cfg.CallTimeout, func(ctx context.Context) (engine.Image, error) { return k.Engine.Image(ctx, reference) })
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return nil, fmt.Errorf("look up image %s: %w", reference, err)
		}
		out[image.ID] = true
	}
	return out, nil
}

// expire returns the pulled images that are due for removal. It also updates the map known: it
// records when each image became unneeded, and deletes the entries of images that have disappeared
// or were tagged by another program.
func expire(known map[string]PulledImage, stored map[string]engine.StoredImage, needed map[string]bool, now time.Time,
	keep time.Duration) (remove []engine.StoredImage) {
	for _, id := range slices.Sorted(maps.Keys(known)) {
		p := known[id]
		image, there := stored[id]
		named := slices.ContainsFunc(image.Tags, func(tag string) bool { return !slices.Contains(p.Tags, tag) })
		if !there || named {
			delete(known, id)
			continue
		}
		switch {
		case needed[id]:
			p.Unneeded = time.Time{}
		case p.Unneeded.IsZero():
			p.Unneeded = now
		}
		known[id] = p
		if !needed[id] && !image.Used && now.Sub(p.Unneeded) >= keep {
			remove = append(remove, image)
		}
	}
	return remove
}

// remove removes an image with all its tags. The engine refuses if a container has started to use
// the image.
func (k *collector) remove(ctx context.Context, image engine.StoredImage) error {
	names := image.Tags
	if len(names) == 0 {
		names = []string{image.ID}
	}
	for _, name := range names {
		_, err := engine.Call(ctx, k.cfg.CallTimeout, func(ctx context.Context) (struct{}, error) { return struct{}{}, k.Store.RemoveImage(ctx, name) })
		if err != nil {
			return fmt.Errorf("remove image %s: %w", name, err)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.known, image.ID)
	k.Log.Info("removed an unused image", "image", image.ID, "names", image.Tags)
	return nil
}
