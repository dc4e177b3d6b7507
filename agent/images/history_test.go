package images

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// localImages is an engine whose images have no digest. It counts the lookups.
type localImages struct {
	engine.Engine
	lookups atomic.Int32
}

func (e *localImages) Image(context.Context, string) (engine.Image, error) {
	e.lookups.Add(1)
	return engine.Image{ID: "sha256:local"}, nil
}

func TestImageWithoutDigestIsLookedUpOnce(t *testing.T) {
	local := &localImages{}
	h := New(newDeps(local), testConfig).history
	for i := range 100 {
		image := SpecImage{Deployment: fmt.Sprint("app", i), Reference: "web:1", ID: "sha256:local"}
		h.records[image.key()] = image
		h.addDigests(t.Context())
	}
	if n := local.lookups.Load(); n != 1 {
		t.Errorf("%d lookups of one image", n)
	}
}

func TestOnlyChangedImageRecordsAreSaved(t *testing.T) {
	local := &localImages{}
	h := New(newDeps(local), testConfig).history
	revision := func(name string, number byte) *verified.Accepted {
		s := desired.Service{Name: "web", SpecHash: fmt.Sprint(number)}
		s.Container.Image = "web:1"
		return &verified.Accepted{Name: name, Revision: signing.Hash{number}, Desired: &desired.Deployment{Services: []desired.Service{s}}}
	}
	accept := func(want string, deployments map[string]*verified.Accepted) {
		t.Helper()
		h.resolveAll(t.Context(), &verified.View{Deployments: deployments}, emptyState())
		counts := map[string]int{}
		for name, list := range h.takeDirty() {
			counts[name] = len(list)
		}
		if got := fmt.Sprint(counts); got != want {
			t.Errorf("records to save: %s, want %s", got, want)
		}
	}
	blog, old := revision("blog", 1), revision("shop", 1)
	accept("map[blog:1 shop:1]", map[string]*verified.Accepted{"blog": blog, "shop": old})
	shop := revision("shop", 2)
	accept("map[shop:1]", map[string]*verified.Accepted{"blog": blog, "shop": shop})
	// The container was observed with the first view.
	h.recordContainerLocked(specKey{"shop", "web", "1"}, old, &old.Desired.Services[0], &engine.Container{})
	accept("map[shop:1]", map[string]*verified.Accepted{"blog": blog, "shop": shop})
	accept("map[blog:0]", map[string]*verified.Accepted{"shop": shop})
}
