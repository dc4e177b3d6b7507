package archive

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// settledDraft uploads a draft whose cutoff is its end. A test then need not wait until its files count as old.
func settledDraft(t *testing.T, client *Client, place Place, root string) *Draft {
	t.Helper()
	draft, err := client.Draft(t.Context(), place, volume, Input{Directory: root})
	must(t, err)
	t.Cleanup(draft.Close)
	if wanted := time.Now().Add(-timeGranularity); draft.state.CompleteBefore.After(wanted) {
		t.Fatalf("the draft claims the changes up to %s", draft.state.CompleteBefore)
	}
	draft.state.CompleteBefore = time.Now()
	// File times come from a coarse clock, which must first reach the cutoff.
	for probe := filepath.Join(t.TempDir(), "probe"); ; {
		must(t, os.WriteFile(probe, []byte("x"), 0o600))
		info, err := os.Stat(probe)
		must(t, err)
		if info.ModTime().After(draft.state.CompleteBefore) {
			break
		}
	}
	return draft
}

func overwrite(t *testing.T, path string, offset int64, text string) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	_, err = file.WriteAt([]byte(text), offset)
	must(t, errors.Join(err, file.Close()))
}

// TestCaptureFixesOneMoment changes files before and after a capture. The snapshot must have only the first changes.
func TestCaptureFixesOneMoment(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(41, 42))
	client := newClient(t)
	place := newPlace(t)
	root := t.TempDir()
	in := func(name string) string { return filepath.Join(root, name) }
	for name, size := range map[string]int{
		"db/\xe4": 4<<20 + 5, "deleted later": 1 << 20, "shrinks": 1 << 20,
		"old": 100, "gone": 1, "dir/moves": 100, "same time": 4,
	} {
		write(t, random, in(name), size)
	}
	draft := settledDraft(t, client, place, root)
	if changes, err := draft.Capture(t.Context()); err != nil || changes != (Changes{}) {
		t.Fatalf("unchanged files: %+v, %v", changes, err)
	}

	overwrite(t, in("db/\xe4"), 1<<20, "commit")
	overwrite(t, in("deleted later"), 0, "commit")
	write(t, random, in("new"), 1000)
	write(t, random, in("empty"), 0)
	info, err := os.Stat(in("same time"))
	must(t, err)
	overwrite(t, in("same time"), 0, "next")
	must(t, errors.Join(
		os.Chtimes(in("same time"), info.ModTime(), info.ModTime()), os.Truncate(in("shrinks"), 100_000),
		os.Remove(in("gone")), os.Rename(in("dir"), in("moved")),
	))
	// A capture must work without the target.
	must(t, os.Rename(place.Path, place.Path+".away"))
	changes, err := draft.Capture(t.Context())
	must(t, errors.Join(err, os.Rename(place.Path+".away", place.Path)))
	if !changes.Any || changes.Copied > 4*capturedBlockSize {
		t.Errorf("captured %+v, want only the changed blocks", changes)
	}
	want := filepath.Join(t.TempDir(), "want")
	must(t, exec.CommandContext(t.Context(), "cp", "-a", root, want).Run())

	overwrite(t, in("db/\xe4"), 1<<20, "later!")
	overwrite(t, in("db/\xe4"), 3<<20, "later!")
	overwrite(t, in("old"), 0, "later!")
	write(t, random, in("too late"), 10)
	must(t, errors.Join(os.Remove(in("deleted later")), os.Remove(in("new"))))
	at := time.Now().Round(0).UTC()
	saved, err := draft.Save(t.Context(), at)
	must(t, err)
	to := t.TempDir()
	must(t, client.RestoreFiles(t.Context(), place, saved.ID, to))
	if diff := cmp.Diff(listing(t, want), listing(t, to)); diff != "" || !saved.At.Equal(at) {
		t.Errorf("saved at %s, want %s; restored (-want +got):\n%s", saved.At, at, diff)
	}
	wantSameFiles(t, want, to)
}

// TestLostFileFailsTheSave deletes a file that neither the draft nor the capture has under its path.
func TestLostFileFailsTheSave(t *testing.T) {
	t.Parallel()
	client := newClient(t)
	place := newPlace(t)
	root := t.TempDir()
	write(t, rand.New(rand.NewPCG(43, 44)), filepath.Join(root, "a/file"), 100)
	draft := settledDraft(t, client, place, root)
	must(t, os.Rename(filepath.Join(root, "a"), filepath.Join(root, "b")))
	_, err := draft.Capture(t.Context())
	must(t, errors.Join(err, os.Remove(filepath.Join(root, "b/file"))))
	if _, err := draft.Save(t.Context(), time.Now()); err == nil || !strings.Contains(err.Error(), `"b/file"`) {
		t.Errorf("got %v, want an error about b/file", err)
	}

	timedOut, cancel := context.WithCancelCause(t.Context())
	cancel(io.ErrNoProgress)
	if _, err := draft.Capture(timedOut); !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("a capture after its deadline returned %v", err)
	}
	if _, err := draft.Save(t.Context(), time.Now()); err == nil {
		t.Error("a failed capture was saved")
	}
}

// TestSavesDoNotWaitForEachOther saves a file while the same client holds another save of the repository open.
func TestSavesDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	client := newClient(t)
	place := newPlace(t)
	dump, dumper := io.Pipe()
	defer dumper.Close()
	held := make(chan error, 1)
	go func() {
		_, err := client.SaveStream(t.Context(), place, Source{volume.Cluster, volume.Deployment, "dump"}, dump)
		held <- err
	}()
	_, err := dumper.Write(make([]byte, 1<<20)) // exceeds all buffers, so the worker has opened the repository
	must(t, err)

	file := filepath.Join(t.TempDir(), "descriptor")
	must(t, os.WriteFile(file, []byte("rows"), 0o640))
	in := Input{Directory: file, FileName: "app.db", WritersStopped: true}
	saved, err := client.Save(t.Context(), place, volume, in)
	must(t, errors.Join(err, dumper.Close(), <-held))
	to := t.TempDir()
	must(t, client.RestoreFiles(t.Context(), place, saved.ID, to))
	if got, err := os.ReadFile(filepath.Join(to, "app.db")); string(got) != "rows" {
		t.Errorf("restored %q, %v", got, err)
	}
}
