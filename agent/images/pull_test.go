package images

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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

// refusingEngine fails every pull with the same error.
type refusingEngine struct {
	prunedEngine
	err error
}

func (e refusingEngine) Pull(context.Context, string, *engine.Account) error { return e.err }

func TestRefusedPullWithoutCredentialsNamesRegistries(t *testing.T) {
	for message, isRefusal := range map[string]bool{
		"pull access denied for acme/shop, repository does not exist or may require 'docker login'": true,
		`Head "https://registry.test/v2/shop/manifests/1": denied: access forbidden`:                true,
		`Head "https://registry.test/v2/shop/manifests/1": denied`:                                  true,
		`Head "https://registry.test/v2/shop/manifests/1": no basic auth credentials`:               true,
		"unauthorized: authentication required":                                                     true,
		"failed to fetch anonymous token: unexpected status: 403 Forbidden":                         true,
		"manifest unknown": false,
		"open /var/lib/docker/tmp/1: permission denied": false,
		"dial tcp: connection refused":                  false,
	} {
		for _, account := range []*engine.Account{nil, {Username: "deploy"}} {
			p := newPuller(Deps{
				Engine:  refusingEngine{err: errors.New(message)},
				Account: func(context.Context, string) (*engine.Account, error) { return account, nil },
				Hint:    func(string) string { return "" },
			}, testConfig)
			_, err := p.fetch(t.Context(), Key{reference: "registry.test/shop:1"})
			if hasHint := strings.Contains(fmt.Sprint(err), "`registries`"); hasHint != (isRefusal && account == nil) {
				t.Errorf("with the account %v: %v", account, err)
			}
		}
	}
}

// A wrong password must fail an update at once, and the next password must get a new pull.
func TestPrefetchReportsRefusedLoginAfterRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusing := &refusingEngine{err: errors.New("unauthorized: authentication required")}
		deps := newDeps(&registry{})
		deps.Engine = refusing
		deps.Account = func(context.Context, string) (*engine.Account, error) { return &engine.Account{}, nil }
		m := New(deps, testConfig)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		key, attempts := Key{reference: "private"}, 0
		m.Prefetch(ctx, t.Context(), key, func(err error) {
			attempts++
			if IsUnknown(err) {
				cancel()
			}
		})
		if attempts != maxPulls {
			t.Errorf("%d attempts until the refusal counted, want %d", attempts, maxPulls)
		}
		refusing.err = errors.New("connection refused")
		if _, err := m.Get(t.Context(), t.Context(), key); IsUnknown(err) {
			t.Errorf("the next pull returned the old refusal: %v", err)
		}
		m.Wait()
	})
}
