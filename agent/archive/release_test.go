package archive

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/snapshot"
)

// TestEarlierRelease restores the files and the stream that commit 5095a4cb saved, and adds a
// backup to its repository. testdata/release/generate.sh wrote the repository.
func TestEarlierRelease(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("restoring owners needs root")
	}
	client, place, data := newClient(t), newPlace(t), sample{root: filepath.Join(t.TempDir(), "volume")}
	must(t, os.CopyFS(place.Path, os.DirFS("testdata/release/repository")))
	if output, err := exec.CommandContext(t.Context(), "testdata/release/files.sh", data.root).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	var err error
	data.dump, err = os.ReadFile(filepath.Join(data.root, "app.db"))
	must(t, err)

	place.Used = true
	listed, err := client.Snapshots(t.Context(), place, Source{})
	must(t, err)
	if len(listed) != 2 || listed[0].Source != volume || listed[0].Stream || !listed[1].Stream {
		t.Fatalf("listed %+v, want files and a stream", listed)
	}
	for _, saved := range listed {
		must(t, data.restore(t, client, place, saved))
	}
	must(t, client.Compare(t.Context(), place, listed[0].ID, data.root))

	saved, err := data.save(t, client, place, false)
	must(t, err)
	must(t, data.restore(t, client, place, saved))
	direct(t, place, func(ctx context.Context, _ *worker, writer repo.DirectRepositoryWriter) error {
		m, err := snapshot.LoadSnapshot(ctx, writer, manifest.ID(saved.ID))
		// That release did not flush memory-mapped files, so its entries may be stale.
		if must(t, err); m.Stats.CachedFiles != 0 {
			t.Errorf("%d files were taken from the old backup without reading them", m.Stats.CachedFiles)
		}
		return nil
	})
}
