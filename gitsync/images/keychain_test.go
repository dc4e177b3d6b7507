package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestCredentialHelper uses a real registry and a helper program.
func TestCredentialHelper(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the rig's processes need root")
	}
	host := rig.Must[*rig.Host](t)(rig.NewHost(t.Context()))
	t.Cleanup(func() { _ = host.Close(context.WithoutCancel(t.Context())) })
	server := rig.StartRegistry(t, &host.Space)
	image, dir := server.Name("shop/web"), t.TempDir()
	index, err := random.Index(10, 1, 1)
	err = errors.Join(err, remote.WriteIndex(rig.Must[name.Repository](t)(name.NewRepository(image)).Tag("1"), index, remote.WithAuth(authn.Anonymous)),
		server.Protect(t.Context(), "bot", "secret"),
		os.WriteFile(filepath.Join(dir, "config.json"), fmt.Appendf(nil, `{"credHelpers": {%q: "test"}}`, server.Addr), 0o600),
		os.WriteFile(filepath.Join(dir, "docker-credential-test"), []byte(`#!/bin/sh
while [ -e "$DOCKER_CONFIG/hang" ]; do sleep 0.1; done
echo '{"Username": "bot", "Secret": "secret"}'
`), 0o700))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if tags, err := rig.Must[Registry](t)(NewRegistry()).Tags(t.Context(), image); err != nil || len(tags) != 1 {
		t.Errorf("tags %v, error %v; want one tag", tags, err)
	}

	if err := os.WriteFile(filepath.Join(dir, "hang"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	registry := &remoteRegistry{rig.Must[*remote.Puller](t)(remote.NewPuller(remote.WithAuthFromKeychain(dockerKeychain{}))), 100 * time.Millisecond}
	if _, err := registry.Tags(t.Context(), image); !errors.Is(err, errHelperTimeout) {
		t.Errorf("error %v, want a timeout of the helper", err)
	}
}
