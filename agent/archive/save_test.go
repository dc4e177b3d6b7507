package archive

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/policy"
	"golang.org/x/sys/unix"
)

// mapFile creates a file of one page and maps it for writing.
func mapFile(t *testing.T, path string) []byte {
	t.Helper()
	must(t, os.WriteFile(path, make([]byte, 4096), 0o600))
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	page, err := unix.Mmap(int(file.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(page)) })
	return page
}

// TestMappedWrites writes to a memory-mapped file between a draft and a backup. Linux does not
// update the modification time for a write to a page that is already dirty.
func TestMappedWrites(t *testing.T) {
	// A save to a path target, here or in a parallel test, would flush the source's file system too.
	_, server := serveS3(t)
	for name, test := range map[string]struct {
		directory func(*testing.T) string
		// age is the file's age when the draft starts. A negative age stands for a write during
		// the draft, which leaves the page dirty although the draft has flushed it.
		age time.Duration
	}{
		"dirty before the draft": {(*testing.T).TempDir, time.Hour},
		"dirty during the draft": {(*testing.T).TempDir, -time.Minute},
		"tmpfs":                  {func(t *testing.T) string { return mount(t, "size=1m") }, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			client, root := newClient(t), test.directory(t)
			source, path := Source{Cluster: volume.Cluster, Deployment: volume.Deployment, Volume: name}, filepath.Join(root, "mapped")
			page, modified := mapFile(t, path), time.Now().Add(-test.age)
			copy(page, "commit 1")
			must(t, os.Chtimes(path, modified, modified))
			_, err := client.Draft(t.Context(), server, source, Input{Directory: root})
			must(t, err)
			copy(page, "commit 2")
			if test.age < 0 {
				must(t, os.Chtimes(path, modified, modified))
			}
			saved, err := client.SaveFiles(t.Context(), server, source, root)
			must(t, err)
			to := t.TempDir()
			must(t, client.RestoreFiles(t.Context(), server, saved.ID, to))
			wantSameFiles(t, root, to)
		})
	}
}

// TestCheckpoints holds a save open. A checkpoint must protect the uploaded data from garbage
// collection, must not be listed, and must not trigger kopia's own retention.
func TestCheckpoints(t *testing.T) {
	t.Parallel()
	client, place := newClient(t), newPlace(t)
	for range 2 {
		_, err := client.SaveFiles(t.Context(), place, volume, t.TempDir())
		must(t, err)
	}
	direct(t, place, func(ctx context.Context, _ *worker, writer repo.DirectRepositoryWriter) error {
		one, none := policy.OptionalInt(1), policy.OptionalInt(0)
		return policy.SetPolicy(ctx, writer, sourceInfo(volume), &policy.Policy{RetentionPolicy: policy.RetentionPolicy{
			KeepLatest: &one, KeepHourly: &none, KeepDaily: &none, KeepWeekly: &none, KeepMonthly: &none, KeepAnnual: &none,
		}})
	})
	client.config.Checkpoint = 200 * time.Millisecond
	dump := noise(rand.New(rand.NewPCG(35, 36)), 8<<20)
	held, release := io.Pipe()
	defer release.Close()
	var saved Snapshot
	done := make(chan error, 1)
	go func() {
		var err error
		saved, err = client.SaveStream(t.Context(), place, volume, io.MultiReader(bytes.NewReader(dump), held))
		done <- err
	}()

	direct(t, place, func(ctx context.Context, w *worker, writer repo.DirectRepositoryWriter) error {
		timeout := time.After(2 * time.Minute)
		for protected := 0; protected < len(dump)/2; {
			select {
			case err := <-done:
				t.Fatalf("the save ended early: %v", err)
			case <-timeout:
				t.Fatalf("only %d bytes are protected from garbage collection", protected)
			case <-time.After(50 * time.Millisecond):
			}
			must(t, writer.Refresh(ctx))
			used, err := w.referenced(ctx, writer)
			must(t, err)
			protected = 0
			for id := range used {
				info, err := writer.ContentInfo(ctx, id)
				must(t, err)
				protected += int(info.OriginalLength)
			}
		}
		return nil
	})
	if listed, err := client.Snapshots(t.Context(), place, volume); err != nil || len(listed) != 2 {
		t.Errorf("during the save: listed %+v, error %v; want the two earlier backups", listed, err)
	}

	must(t, release.Close())
	must(t, <-done)
	must(t, sample{dump: dump}.restore(t, client, place, saved))
	direct(t, place, func(ctx context.Context, _ *worker, writer repo.DirectRepositoryWriter) error {
		all, err := snapshot.ListSnapshots(ctx, writer, sourceInfo(volume))
		if len(all) != 3 {
			t.Errorf("the repository has %d snapshots, want three backups and no checkpoint", len(all))
		}
		return err
	})
}
