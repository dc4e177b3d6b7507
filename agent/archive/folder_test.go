package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/maintenance"
)

func inFolder(place Place, folder, password string) Place {
	place.Folder, place.Password = folder, password
	return place
}

// folderRoundTrip checks that repositories in folders are independent of each other and of the
// shared repository, and that they belong to one target.
func folderRoundTrip(t *testing.T, target Place) {
	t.Helper()
	client := newClient(t)
	shop, blog := inFolder(target, "deployments/shop/1", "shop's"), inFolder(target, "deployments/blog/1", "blog's")
	if folders, err := client.Folders(t.Context(), target, "deployments/shop"); !errors.Is(err, ErrNoRepository) {
		t.Errorf("folders of an unused target: %v, %v", folders, err)
	}
	first, err := client.SaveStream(t.Context(), shop, volume, strings.NewReader("orders"))
	must(t, err)
	shop.Repository, blog.Repository = first.Repository, first.Repository
	if _, err := client.Snapshots(t.Context(), blog, Source{}); !errors.Is(err, ErrNoRepository) {
		t.Errorf("list an unused folder: error %v, want ErrNoRepository", err)
	}
	listed, err := client.Snapshots(t.Context(), shop, Source{})
	if must(t, err); len(listed) != 1 || listed[0] != first {
		t.Errorf("listed %+v, want %+v", listed, first)
	}
	if _, err := client.Snapshots(t.Context(), inFolder(shop, shop.Folder, blog.Password), Source{}); !errors.Is(err, ErrPassword) {
		t.Errorf("open with another folder's password: error %v, want ErrPassword", err)
	}
	for _, folder := range []string{"deployments/shop/0123456789abcdef", "deployments/shopa/123456789abcdef0"} {
		_, err := client.SaveStream(t.Context(), inFolder(shop, folder, "secret"), volume, strings.NewReader("orders"))
		must(t, err)
	}
	folders, err := client.Folders(t.Context(), blog, "deployments/shop")
	if must(t, err); len(folders) != 1 || folders[0].Path != "deployments/shop/0123456789abcdef" || folders[0].Changed.Before(first.At.Add(-time.Second)) {
		t.Errorf("folders %+v, want the repository of shop that has a full name", folders)
	}
	names, err := client.FolderNames(t.Context(), blog, "deployments")
	if must(t, err); strings.Join(names, " ") != "shop shopa" {
		t.Errorf("folder names %q, want shop and shopa", names)
	}
	blog.FolderUsed = true
	if _, err := client.SaveStream(t.Context(), blog, volume, strings.NewReader("posts")); !errors.Is(err, ErrWrongRepository) {
		t.Errorf("save into a folder that has vanished: error %v, want ErrWrongRepository", err)
	}
	shop.Repository = "0123456789abcdef"
	if _, err := client.SaveStream(t.Context(), shop, volume, strings.NewReader("orders")); !errors.Is(err, ErrWrongRepository) {
		t.Errorf("save into another target: error %v, want ErrWrongRepository", err)
	}
	topFilesRoundTrip(t, target)
}

// topFilesRoundTrip creates, replaces and deletes a file beside the repositories of a target.
func topFilesRoundTrip(t *testing.T, target Place) {
	t.Helper()
	const name = "jaco.keys.0123456789"
	client := newClient(t)
	for _, content := range []string{"first", "second", "", ""} {
		must(t, client.WriteTopFile(t.Context(), target, name, []byte(content)))
		files, err := client.ReadTopFiles(t.Context(), target, "jaco.keys.")
		must(t, err)
		if string(files[name]) != content || len(files) != min(len(content), 1) {
			t.Errorf("after writing %q, the files are %q", content, files)
		}
	}
}

func TestFolders(t *testing.T) {
	t.Parallel()
	t.Run("path", func(t *testing.T) { folderRoundTrip(t, newPlace(t)) })
	t.Run("s3", func(t *testing.T) {
		_, place := serveS3(t)
		folderRoundTrip(t, place)
	})
	t.Run("sftp", func(t *testing.T) {
		place := serveSFTP(t)
		folderRoundTrip(t, place)
		if _, err := os.Stat(filepath.Join(place.SFTP.Path, "deployments/blog")); err == nil {
			t.Error("looking for a repository created its folder")
		}
	})
}

// TestTargetInheritsIdentity adds a folder to a target that has a shared repository, and then
// deletes the shared repository. It is not parallel, because direct registers a global storage
// type.
func TestTargetInheritsIdentity(t *testing.T) {
	client, shared := newClient(t), newPlace(t)
	old, err := client.SaveStream(t.Context(), shared, volume, strings.NewReader("old"))
	must(t, err)
	shared.Repository = old.Repository
	shop := inFolder(shared, "deployments/shop/1", "shop's")
	saved, err := client.SaveStream(t.Context(), shop, volume, strings.NewReader("new"))
	if must(t, err); saved.Repository != old.Repository {
		t.Errorf("the target has identity %s, want %s", saved.Repository, old.Repository)
	}
	before := listing(t, filepath.Join(shared.Path, "deployments"))
	direct(t, shared, func(ctx context.Context, w *worker, writer repo.DirectRepositoryWriter) error {
		return w.maintainWith(ctx, writer, true, maintenance.SafetyNone)
	})
	if diff := cmp.Diff(before, listing(t, filepath.Join(shared.Path, "deployments"))); diff != "" {
		t.Errorf("maintenance of the shared repository changed the folders (-before +after):\n%s", diff)
	}
	must(t, os.Remove(filepath.Join(shared.Path, "kopia.repository.f")))
	if info, err := client.Probe(t.Context(), shop); err != nil || info != (TargetInfo{Identity: old.Repository}) {
		t.Errorf("without the shared repository: %+v, error %v", info, err)
	}
}

func TestExportFiles(t *testing.T) {
	t.Parallel()
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	random := rand.New(rand.NewPCG(1, 2))
	write(t, random, filepath.Join(root, "a/b/large"), 3<<20+1)
	write(t, random, filepath.Join(root, "not \xff utf-8\n"), 10)
	write(t, random, filepath.Join(root, "empty"), 0)
	must(t, errors.Join(os.Mkdir(filepath.Join(root, "dir"), 0o710), os.Symlink("/etc", filepath.Join(root, "a/link"))))
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	var export bytes.Buffer
	must(t, client.ExportFiles(t.Context(), place, saved.ID, &export))

	to := t.TempDir()
	must(t, ImportFiles(t.Context(), bytes.NewReader(export.Bytes()), to))
	must(t, client.Compare(t.Context(), place, saved.ID, to))
	if diff := cmp.Diff(listing(t, root), listing(t, to)); diff != "" {
		t.Errorf("(-saved +imported):\n%s", diff)
	}
	for _, length := range []int{0, export.Len() / 2, export.Len() - len("null\n")} {
		if err := ImportFiles(t.Context(), bytes.NewReader(export.Bytes()[:length]), t.TempDir()); !errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, ErrDamaged) {
			t.Errorf("the first %d bytes: error %v, want io.ErrUnexpectedEOF", length, err)
		}
	}
}

func TestImportRejectsMalformedExports(t *testing.T) {
	t.Parallel()
	const top = `{"type":"d","mode":"0700"}` + "\n"
	for name, export := range map[string]string{
		"the root is a file":  `{"type":"f"}` + "\n",
		"no root":             "null\n",
		"a parent directory":  top + `{"name":"..","type":"d"}` + "\nnull\nnull\n",
		"a path":              top + `{"name":"../outside","type":"f"}` + "\nnull\n",
		"a negative size":     top + `{"name":"a","type":"f","size":-1}` + "\nnull\n",
		"an endless line":     top + strings.Repeat(" ", 2*maxExportLine),
		"a link, then a path": top + `{"name":"a","type":"s","size":2}` + "\n.." + `{"name":"a","type":"d"}` + "\nnull\nnull\n",
	} {
		if name == "a link, then a path" && os.Geteuid() != 0 {
			continue // the link's owner is root
		}
		parent := t.TempDir()
		if err := ImportFiles(t.Context(), strings.NewReader(export), filepath.Join(parent, "volume")); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: error %v, want ErrDamaged", name, err)
		}
		if _, err := os.Lstat(filepath.Join(parent, "outside")); err == nil {
			t.Errorf("%s: a file was written outside the destination", name)
		}
	}
}

func TestDamagedCacheIsReplaced(t *testing.T) {
	t.Parallel()
	client, place := newClient(t), newPlace(t)
	_, err := client.SaveStream(t.Context(), place, volume, strings.NewReader("orders"))
	must(t, err)
	shards, err := filepath.Glob(filepath.Join(client.directory, "*", "cache", "*", ".shards"))
	if must(t, err); len(shards) == 0 {
		t.Fatal("the cache has no .shards file")
	}
	for _, file := range shards {
		must(t, os.Truncate(file, 0))
	}
	if listed, err := client.Snapshots(t.Context(), place, Source{}); err != nil || len(listed) != 1 {
		t.Errorf("listed %v, %v", listed, err)
	}
}
