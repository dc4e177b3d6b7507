package images

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/go-containerregistry/pkg/authn"
)

// errHelperTimeout means that a Docker credential helper was still running at a lookup's deadline.
var errHelperTimeout = errors.New("the credential helper in Docker's config.json did not finish in time")

// dockerKeychain reads credentials from the user's Docker configuration, including its credential
// helpers. Unlike authn.DefaultKeychain, it returns when the context ends. The library cannot stop
// a helper, so a goroutine waits for a hung helper until the bot exits.
type dockerKeychain struct{}

// Resolve implements authn.Keychain. The registry client calls ResolveContext instead.
func (dockerKeychain) Resolve(target authn.Resource) (authn.Authenticator, error) {
	return authn.DefaultKeychain.Resolve(target)
}

// ResolveContext implements authn.ContextKeychain.
func (dockerKeychain) ResolveContext(ctx context.Context, target authn.Resource) (authn.Authenticator, error) {
	var auth authn.Authenticator
	done := make(chan error, 1)
	go func() {
		var err error
		auth, err = authn.DefaultKeychain.ResolveContext(ctx, target)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return nil, fmt.Errorf("get the credentials for %s: %w", target.RegistryStr(), errHelperTimeout)
	case err := <-done:
		if err != nil {
			return nil, fmt.Errorf("get the credentials for %s from Docker's config.json: %w", target.RegistryStr(), err)
		}
		return auth, nil
	}
}
