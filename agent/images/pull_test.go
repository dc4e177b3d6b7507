package images

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
)

const movingTag = "registry.test/shop:latest"

// prunedEngine has one image, which was built under movingTag. Its registry has no image by any digest.
type prunedEngine struct {
	tagError error // from the registry
}

func (prunedEngine) Image(_ context.Context, reference string) (engine.Image, error) {
	if reference == movingTag {
		return engine.Image{ID: "sha256:2"}, nil
	}
	return engine.Image{}, engine.ErrNotFound
}

func (prunedEngine) Pull(context.Context, string, *engine.Account) error { return engine.ErrNotFound }

func (e prunedEngine) RemoteDigest(context.Context, string, *engine.Account) (string, error) {
	return "", e.tagError
}

// With the containerd image store, an image that was built on the node has its ID as a digest.
func TestPrunedLocalBuildFallsBackToItsTag(t *testing.T) {
	for _, tagError := range []error{errors.New("denied"), nil, engine.ErrUnavailable} {
		e := prunedEngine{tagError: tagError}
		p := newPuller(Deps{Engine: e, Digests: e, Account: anonymous, Hint: func(string) string { return "the helper returned nothing" }}, testConfig)
		image, err := p.fetch(t.Context(), Key{reference: movingTag, pinned: pinnedImage{id: "sha256:1", digest: "registry.test/shop@sha256:1"}})
		if local := tagError != nil && !errors.Is(tagError, engine.ErrUnavailable); local != (image.ID == "sha256:2") ||
			!local && !strings.Contains(fmt.Sprint(err), "the helper returned nothing") {
			t.Errorf("registry error %v: got %+v, %v", tagError, image, err)
		}
	}
}
