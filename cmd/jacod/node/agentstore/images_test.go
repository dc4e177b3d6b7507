package agentstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// TestPulledImages checks that the list is saved, and that a newer jacod's file is not overwritten.
func TestPulledImages(t *testing.T) {
	kept := PulledImages{t.TempDir()}
	if list, err := kept.Load(); err != nil || list != nil {
		t.Fatalf("without a file: %v, %v", list, err)
	}
	want := []images.PulledImage{
		{ID: "sha256:one", Tags: []string{"web:1"}, Unneeded: time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)},
		{ID: "sha256:two"},
	}
	if err := kept.Save(want); err != nil {
		t.Fatal(err)
	}
	got, err := kept.Load()
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	path := filepath.Join(kept.DataDir, pulledImagesFile)
	for content, newer := range map[string]bool{`{"version":99}`: true, `{"images":`: false} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := kept.Load(); err == nil || errors.Is(err, datadir.ErrNewerFile) != newer {
			t.Errorf("%s: %v", content, err)
		}
		if err := kept.Save(want); errors.Is(err, datadir.ErrNewerFile) != newer {
			t.Errorf("saved over %s: %v", content, err)
		}
	}
}

func TestSpecImagesAreSavedPerDeployment(t *testing.T) {
	store := SpecImages{t.TempDir()}
	blog, shop := images.SpecImage{Deployment: "blog", ID: "sha256:1"}, images.SpecImage{Deployment: "shop", ID: "sha256:2"}
	if err := errors.Join(store.Save("blog", []images.SpecImage{blog}), store.Save("shop", []images.SpecImage{shop})); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Load(); err != nil || !slices.Equal(got, []images.SpecImage{blog, shop}) {
		t.Errorf("loaded %v, error %v", got, err)
	}
	if err := os.WriteFile(filepath.Join(store.DataDir, specImagesDirectory, "blog.json"), []byte(`{"version":999}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Load(); err == nil || !slices.Equal(got, []images.SpecImage{shop}) {
		t.Errorf("with an unreadable file: loaded %v, error %v", got, err)
	}
	if err := store.Save("blog", nil); !errors.Is(err, datadir.ErrNewerFile) {
		t.Errorf("removing a newer file: %v", err)
	}
	if err := store.Save("shop", nil); err != nil {
		t.Fatal(err)
	}
	if got, _ := store.Load(); len(got) > 0 {
		t.Errorf("after the removal: loaded %v", got)
	}
}
