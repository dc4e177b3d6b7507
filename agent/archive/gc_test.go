package archive

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/repo/maintenancestats"
	"github.com/kopia/kopia/snapshot/snapshotgc"
)

// TestCollect checks that garbage collection finds the same contents as kopia's own, with the
// safety margin disabled, and that the remaining snapshots stay intact.
func TestCollect(t *testing.T) {
	random := rand.New(rand.NewPCG(23, 24))
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	write(t, random, filepath.Join(root, "stays/large"), 20<<20)
	write(t, random, filepath.Join(root, "stays/small"), 100)
	write(t, random, filepath.Join(root, "goes/large"), 20<<20)
	write(t, random, filepath.Join(root, "goes/small"), 100)
	must(t, os.Symlink("small", filepath.Join(root, "stays/link")))
	other := volume
	other.Volume = "other"
	first, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	must(t, os.RemoveAll(filepath.Join(root, "goes")))
	kept := map[Source]Snapshot{}
	for _, source := range []Source{volume, other} {
		write(t, random, filepath.Join(root, source.Volume), 1000)
		kept[source], err = client.SaveFiles(t.Context(), place, source, root)
		must(t, err)
	}
	must(t, client.Remove(t.Context(), place, volume.Cluster, []string{first.ID}))

	later := time.Now().Add(time.Minute)
	var ours, theirs maintenancestats.SnapshotGCStats
	direct(t, place, func(ctx context.Context, w *worker, writer repo.DirectRepositoryWriter) error {
		must(t, w.collect(ctx, writer, maintenance.SafetyNone, later))
		ours = lastCollected(t, writer)
		must(t, snapshotgc.Run(ctx, writer, true, maintenance.SafetyNone, later))
		theirs = lastCollected(t, writer)
		return w.maintainWith(ctx, writer, true, maintenance.SafetyNone)
	})
	if diff := cmp.Diff(theirs, ours); diff != "" || ours.DeletedContentSize < 10<<20 {
		t.Errorf("%+v (-kopia +ours):\n%s", ours, diff)
	}
	for source, snapshot := range kept {
		to := t.TempDir()
		must(t, newClient(t).RestoreFiles(t.Context(), place, snapshot.ID, to))
		if diff := cmp.Diff(listing(t, to)["stays"], listing(t, root)["stays"]); diff != "" {
			t.Errorf("%v: %s", source, diff)
		}
		must(t, newClient(t).Compare(t.Context(), place, snapshot.ID, to))
	}
}

// direct runs work on a repository in this process, without a worker process.
func direct(t *testing.T, place Place, work func(context.Context, *worker, repo.DirectRepositoryWriter) error) {
	t.Helper()
	w := &worker{request: request{Task: remove, Place: place, State: t.TempDir(), Cache: defaultCache}, target: newTarget(place, time.Minute, func(error) {})}
	repository, err := w.open(t.Context(), false)
	must(t, err)
	must(t, repo.DirectWriteSession(t.Context(), repository, repo.WriteSessionOptions{}, func(ctx context.Context, writer repo.DirectRepositoryWriter) error {
		return work(ctx, w, writer)
	}))
	must(t, repository.Close(t.Context()))
}

// lastCollected returns the statistics of the last garbage collection.
func lastCollected(t *testing.T, repository repo.DirectRepository) maintenancestats.SnapshotGCStats {
	t.Helper()
	schedule, err := maintenance.GetSchedule(t.Context(), repository)
	must(t, err)
	run := schedule.Runs[maintenance.TaskSnapshotGarbageCollection][0]
	if !run.Success || len(run.Extra) != 1 {
		t.Fatalf("the last run was %+v", run)
	}
	kind, err := maintenancestats.BuildFromExtra(run.Extra[0])
	must(t, err)
	stats, ok := kind.(*maintenancestats.SnapshotGCStats)
	if !ok {
		t.Fatalf("the last run recorded %T", kind)
	}
	return *stats
}
