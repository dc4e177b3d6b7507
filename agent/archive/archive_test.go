package archive

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/snapshot"
)

// sampleTree creates a tree with the kinds of files that real volumes contain.
func sampleTree(t testing.TB, random *rand.Rand) string {
	t.Helper()
	root := filepath.Join(t.TempDir(), "volume")
	for name, size := range map[string]int{
		"empty": 0, "small": 10, "deep/er/and/deeper/file": 3000, "large": 9 << 20, ".kopiaignore": 0, "ignored/a": 10,
		"latin1-\xe4\xf6": 100, "latin1-\xe4/\xff": 100, "private-\U0010ff41": 5, "new\nline": 1, " ": 1, "\\back:slash*?\"<>|": 1, "-rf": 1,
		strings.Repeat("n", 240): 1, "mark.kopia-entry": 2, attributesFile: 3,
		"setuid": 20, "locked": 7, "locked-directory/inside": 7, "owned": 4,
	} {
		write(t, random, filepath.Join(root, name), size)
	}
	must(t, os.WriteFile(filepath.Join(root, ".kopiaignore"), []byte("ignored\n"), 0o600))
	must(t, os.MkdirAll(filepath.Join(root, "empty-directory"), 0o755))
	must(t, os.Chmod(filepath.Join(root, "setuid"), 0o755|os.ModeSetuid))
	must(t, os.Chmod(filepath.Join(root, "locked"), 0))
	must(t, os.Chmod(filepath.Join(root, "locked-directory"), 0o500|os.ModeSticky|os.ModeSetgid))
	must(t, os.Symlink("small", filepath.Join(root, "link")))
	must(t, os.Symlink("/nowhere/\xe4", filepath.Join(root, "dangling")))
	must(t, os.Link(filepath.Join(root, "small"), filepath.Join(root, "hard-link")))
	sparse, err := os.Create(filepath.Join(root, "sparse"))
	must(t, err)
	must(t, sparse.Truncate(64<<20))
	_, err = sparse.WriteAt([]byte("end"), 40<<20)
	must(t, errors.Join(err, sparse.Close()))
	if os.Geteuid() == 0 {
		must(t, os.Lchown(filepath.Join(root, "owned"), 999, 998))
		must(t, os.Lchown(filepath.Join(root, "link"), 999, 998))
		must(t, os.Lchown(root, 70, 70))
	}
	old := time.Date(2001, 2, 3, 4, 5, 6, 789012345, time.UTC)
	for _, name := range []string{"small", "deep/er", "."} {
		must(t, os.Chtimes(filepath.Join(root, name), old, old))
	}
	return root
}

// addSpecial adds special files, which a snapshot skips.
func addSpecial(t *testing.T, root string) {
	t.Helper()
	info, err := os.Stat(root)
	must(t, err)
	must(t, syscall.Mkfifo(filepath.Join(root, "pipe"), 0o600))
	must(t, syscall.Mknod(filepath.Join(root, "socket"), syscall.S_IFSOCK|0o600, 0))
	must(t, os.Chtimes(root, info.ModTime(), info.ModTime()))
}

func TestFiles(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	client, place, root := newClient(t), newPlace(t), sampleTree(t, random)
	want := listing(t, root)
	addSpecial(t, root)
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	if saved.Source != volume || saved.Files != len(want)-countOther(want) || saved.Size < 73<<20 || saved.Added < 4<<20 || saved.Added > 8<<20 || saved.Stream {
		t.Errorf("saved %+v", saved)
	}
	listed, err := client.Snapshots(t.Context(), place, Source{})
	must(t, err)
	if diff := cmp.Diff([]Snapshot{saved}, listed); diff != "" {
		t.Errorf("listed (-saved +listed):\n%s", diff)
	}
	to := filepath.Join(t.TempDir(), "restored")
	must(t, os.Mkdir(to, 0o700))
	must(t, client.RestoreFiles(t.Context(), place, saved.ID, to))
	if diff := cmp.Diff(want, listing(t, to)); diff != "" {
		t.Errorf("restored (-want +got):\n%s", diff)
	}
	must(t, client.Compare(t.Context(), place, saved.ID, to))
	if info, err := os.Stat(filepath.Join(to, "sparse")); err != nil || info.Sys().(*syscall.Stat_t).Blocks > 1000 {
		t.Errorf("the sparse file came back full: %v %+v", err, info.Sys())
	}
	if err := client.RestoreFiles(t.Context(), place, saved.ID, to); err == nil {
		t.Error("restored over another directory")
	}
}

// TestDraft abandons drafts. A draft is read during writes, and must never count as a backup.
func TestDraft(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	write(t, random, filepath.Join(root, "stays"), 1000)
	old := time.Now().Add(-time.Hour) // recently modified files are always read
	must(t, os.Chtimes(filepath.Join(root, "stays"), old, old))
	for range 2 { // the first run stopped after its draft
		_, err := client.Draft(t.Context(), place, volume, Input{Directory: root})
		must(t, err)
	}
	listed, err := client.Snapshots(t.Context(), place, volume)
	if must(t, err); len(listed) != 0 {
		t.Errorf("drafts are listed: %+v", listed)
	}

	write(t, random, filepath.Join(root, "new"), 1000)
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)

	direct(t, place, func(ctx context.Context, _ *worker, writer repo.DirectRepositoryWriter) error {
		all, err := snapshot.ListSnapshots(ctx, writer, sourceInfo(volume))
		if must(t, err); len(all) != 1 || string(all[0].ID) != saved.ID {
			t.Fatalf("the repository has %d snapshots, want only %s", len(all), saved.ID)
		}
		if stats := all[0].Stats; stats.CachedFiles != 1 || stats.NonCachedFiles != 1 {
			t.Errorf("%d files were read and %d taken from the draft, want one each", stats.NonCachedFiles, stats.CachedFiles)
		}
		return nil
	})
	must(t, client.Compare(t.Context(), place, saved.ID, root))
}

// TestCompare makes changes that a directory listing might not show.
func TestCompare(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(23, 24))
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	write(t, random, filepath.Join(root, "b/file"), 30<<20)
	must(t, os.Symlink("there", filepath.Join(root, "link")))
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	file, link := filepath.Join(root, "b/file"), filepath.Join(root, "link")
	whole, err := os.ReadFile(file)
	must(t, err)
	for _, test := range []struct {
		want           string
		change, revert func() error
	}{
		{`"b/file" has different content`, func() error {
			other := bytes.Clone(whole)
			other[random.IntN(len(other))] ^= 1
			return os.WriteFile(file, other, 0o644)
		}, func() error { return os.WriteFile(file, whole, 0o644) }},
		{`"b/file" has different content`, func() error { return os.WriteFile(file, noise(random, 60<<20), 0o644) }, func() error { return os.WriteFile(file, whole, 0o644) }},
		{`"b/file" has mode -rw-------`, func() error { return os.Chmod(file, 0o600) }, func() error { return os.Chmod(file, 0o644) }},
		{`"link" has different content`, func() error { return errors.Join(os.Remove(link), os.Symlink("here", link)) },
			func() error { return errors.Join(os.Remove(link), os.Symlink("there", link)) }},
		{`"b" has 2 entries, but 1`, func() error { return os.Mkdir(filepath.Join(root, "b/more"), 0o700) }, func() error { return os.Remove(filepath.Join(root, "b/more")) }},
		{`"b" is missing`, func() error { return os.Rename(filepath.Join(root, "b"), filepath.Join(root, "c")) },
			func() error { return os.Rename(filepath.Join(root, "c"), filepath.Join(root, "b")) }},
	} {
		must(t, test.change())
		if err := client.Compare(t.Context(), place, saved.ID, root); !errors.Is(err, ErrDiffers) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("error %v, want %s", err, test.want)
		}
		must(t, test.revert())
	}
	must(t, client.Compare(t.Context(), place, saved.ID, root))
	if found := packFiles(t, place); len(found) != 1 {
		t.Errorf("Compare wrote to the repository: %q", found)
	}
}

// countOther counts the entries that are not regular files.
func countOther(listing map[string]string) int {
	n := 0
	for _, line := range listing {
		if !strings.HasPrefix(line, "-") && !strings.HasPrefix(line, "u") {
			n++
		}
	}
	return n
}

// TestLabelsAndVerification checks that another node sees a snapshot's labels and its latest
// verification result, and that only the owning cluster can remove the snapshot.
func TestLabelsAndVerification(t *testing.T) {
	t.Parallel()
	client, place := newClient(t), newPlace(t)
	at := time.Date(2020, 1, 2, 3, 4, 5, 6, time.UTC)
	labels := Labels{Engine: "jaco_shop_data", Branch: 1 << 63, KeepUntil: time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC), Reason: "backup/shop/v2", Gaps: 2}
	want, err := client.Save(t.Context(), place, volume, Input{Stream: strings.NewReader("dump"), At: at, Labels: labels})
	must(t, err)
	if want.Labels != labels || !want.At.Equal(at) || want.Repository == "" || !want.Stream {
		t.Errorf("saved %+v", want)
	}
	for _, want.Verification = range []string{"failed", "checked"} {
		must(t, client.SetVerification(t.Context(), place, want.ID, want.Verification))
	}
	must(t, client.Remove(t.Context(), place, "another cluster", []string{want.ID, "unknown"}))
	listed, err := newClient(t).Snapshots(t.Context(), place, volume)
	must(t, err)
	if diff := cmp.Diff([]Snapshot{want}, listed); diff != "" {
		t.Errorf("listed (-want +got):\n%s", diff)
	}
	must(t, client.Remove(t.Context(), place, volume.Cluster, []string{want.ID}))
	if err := client.SetVerification(t.Context(), place, want.ID, "checked"); !errors.Is(err, ErrNoSnapshot) {
		t.Errorf("after Remove: error %v, want ErrNoSnapshot", err)
	}
}
