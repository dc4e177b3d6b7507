package docker

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/types/volume"

	"github.com/jaco-sh/jaco/agent/docker/request"
)

// legacyHost returns a host with a disk at mnt/disk, and a running container of an earlier version
// that has mnt mounted as a root volume.
func legacyHost(t *testing.T) (*fakeHost, volume.Volume) {
	t.Helper()
	h := newFakeHost(t)
	h.sh("mkdir -p mnt/disk && mount -t tmpfs disk mnt/disk && touch mnt/disk/PG_VERSION")
	v := h.addVolume(legacyRootPrefix+request.PathHash(filepath.Join(h.dir, "mnt")), "rbind", "mnt")
	h.mountVolume(v)
	h.setInUse(true)
	return h, v
}

func TestLegacyRootKeepsHostMounts(t *testing.T) {
	for name, tt := range map[string]struct {
		before func(context.Context, *Engine) error
		want   string
	}{
		"unprotected":         {func(context.Context, *Engine) error { return nil }, ""},
		"crash after upgrade": {func(ctx context.Context, e *Engine) error { _, err := e.retireLegacyRoots(ctx); return err }, "PG_VERSION"},
		"stop":                {func(ctx context.Context, e *Engine) error { return e.Stop(ctx, "db") }, "PG_VERSION"},
		"destroy":             {func(ctx context.Context, e *Engine) error { return e.Destroy(ctx, "db") }, "PG_VERSION"},
	} {
		t.Run(name, func(t *testing.T) {
			h, v := legacyHost(t)
			if err := tt.before(t.Context(), h.Engine); err != nil {
				t.Fatal(err)
			}
			h.unmountVolume(v)
			if got := h.sh("ls mnt/disk"); got != tt.want {
				t.Errorf("the host's disk holds %q, want %q", got, tt.want)
			}
		})
	}
}

// TestLegacyRootIsNotRemovedWhileMounted covers an engine that has lost track of a mount: removing
// the volume would delete the host's files.
func TestLegacyRootIsNotRemovedWhileMounted(t *testing.T) {
	h, v := legacyHost(t)
	h.setInUse(false)
	if left, err := h.retireLegacyRoots(t.Context()); left != 1 || err != nil {
		t.Errorf("%d volumes left, error %v; want 1", left, err)
	}
	if err := h.FindVolume(t.Context(), v.Name); err != nil {
		t.Error(err)
	}
}

func TestRetireLegacyRoots(t *testing.T) {
	h, v := legacyHost(t)
	h.addVolume(legacyRootPrefix+"of-a-user", "rbind", "mnt")
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.RetireLegacyRoots(t.Context(), slog.New(slog.DiscardHandler))
	}()
	h.events <- struct{}{} // received after the first pass
	h.unmountVolume(v)
	h.setInUse(false)
	select {
	case h.events <- struct{}{}:
		<-done
	case <-done:
	}
	if got := h.sh("ls mnt/disk"); got != "PG_VERSION" {
		t.Errorf("the host's disk holds %q", got)
	}
	if volumes, err := h.ListVolumes(t.Context()); err != nil || len(volumes) != 1 || volumes[0].Name == v.Name {
		t.Errorf("volumes %+v, error %v; want only the user's", volumes, err)
	}
}
