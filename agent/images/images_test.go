package images

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

var testConfig = Config{Node: "n1", CallTimeout: time.Minute, PullTimeout: time.Minute, KeepImages: time.Hour, BackoffMin: time.Second, BackoffMax: time.Minute}

func anonymous(context.Context, string) (*engine.Account, error) { return nil, nil }

func emptyState() Snapshot {
	return cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments()).Read()
}

// registry is an engine with an in-memory image store. Its registry has every image except "missing".
type registry struct {
	mu    sync.Mutex // guards the fields below
	local map[string]bool
	pulls int
}

func (r *registry) Image(_ context.Context, reference string) (engine.Image, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.local[reference] {
		return engine.Image{}, engine.ErrNotFound
	}
	return engine.Image{ID: "id-" + reference}, nil
}

func (r *registry) Pull(_ context.Context, reference string, _ *engine.Account) error {
	<-time.After(time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pulls++
	if reference == "missing" {
		return engine.ErrNotFound
	}
	r.local[reference] = true
	return nil
}

func (r *registry) Images(context.Context) (list []engine.StoredImage, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for tag := range r.local {
		list = append(list, engine.StoredImage{ID: "id-" + tag, Tags: []string{tag}})
	}
	return list, nil
}

func (r *registry) RemoveImage(_ context.Context, tag string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.local, tag)
	return nil
}

func (*registry) DiskUsage() (engine.Disk, error) { return engine.Disk{}, nil }

func (*registry) Disk(context.Context) (engine.Disk, error) { return engine.Disk{}, nil }

type noPulled struct{}

func (noPulled) Load() ([]PulledImage, error) { return nil, nil }
func (noPulled) Save([]PulledImage) error     { return nil }

type noSpecImages struct{}

func (noSpecImages) Load() ([]SpecImage, error)     { return nil, nil }
func (noSpecImages) Save(string, []SpecImage) error { return nil }

// fixedView has one deployment, whose service runs web:1.
type fixedView struct{}

func (fixedView) Changed() <-chan struct{} { return nil }

func (fixedView) View() *verified.View {
	web := desired.Service{Name: "web"}
	web.Container.Image = "web:1"
	return &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Desired: &desired.Deployment{Services: []desired.Service{web}}}}}
}

func newDeps(e Engine) Deps {
	ready := make(chan struct{})
	close(ready)
	store, _ := e.(engine.Images)
	return Deps{
		Engine: e, Store: store, Pulled: noPulled{}, SpecImages: noSpecImages{}, Account: anonymous, Hint: func(string) string { return "" },
		Views: fixedView{}, ReadState: emptyState, Ready: ready, Log: slog.New(slog.DiscardHandler),
	}
}

func TestConcurrentRequestsShareOnePull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &registry{local: map[string]bool{}}
		m := New(newDeps(r), testConfig)
		var requests sync.WaitGroup
		for range 3 {
			requests.Go(func() {
				if image, err := m.Get(t.Context(), t.Context(), Key{reference: "web:1"}); err != nil || image.ID != "id-web:1" {
					t.Errorf("got %+v, %v", image, err)
				}
			})
		}
		requests.Wait()
		if r.pulls != 1 {
			t.Errorf("%d pulls, want 1", r.pulls)
		}
	})
}

func TestPrefetchGivesTheRegistryMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(newDeps(&registry{}), testConfig)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		began := time.Now()
		m.Prefetch(ctx, t.Context(), Key{reference: "missing"}, func(err error) {
			if IsUnknown(err) {
				cancel()
			}
		})
		m.Wait()
		if waited := time.Since(began); waited < 2*time.Minute || waited > 3*time.Minute {
			t.Errorf("the image was unknown after %s", waited)
		}
	})
}

func TestOnlyUnneededPulledImagesAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &registry{local: map[string]bool{"manual:1": true}}
		m := New(newDeps(r), testConfig)
		for _, tag := range []string{"web:1", "old:1", "manual:1"} {
			if _, err := m.Get(t.Context(), t.Context(), Key{reference: tag, policy: desired.PullAlways}); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*testConfig.KeepImages)
		defer cancel()
		if err := m.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(maps.Keys(r.local)); !slices.Equal(got, []string{"manual:1", "web:1"}) {
			t.Errorf("the remaining images are %v", got)
		}
	})
}
