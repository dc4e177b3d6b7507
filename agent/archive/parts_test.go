package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/blob/filesystem"
	"pgregory.net/rapid"
)

func TestNames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pieces := rapid.SliceOf(rapid.OneOf(rapid.String(), rapid.Map(rapid.SliceOf(rapid.Byte()), func(b []byte) string { return string(b) }),
			rapid.Map(rapid.Int32Range(0, 255), func(n int32) string { return string(firstEscapeRune + n) }))).Draw(t, "pieces")
		name := strings.Join(pieces, "")
		encoded := encodeName(name)
		if !utf8.ValidString(encoded) {
			t.Errorf("%q became %q, which is not valid UTF-8", name, encoded)
		}
		if decoded := decodeName(encoded); decoded != name {
			t.Errorf("%q became %q and then %q", name, encoded, decoded)
		}
	})
}

func TestLock(t *testing.T) {
	directory := t.TempDir()
	var working, worked atomic.Int32
	var group sync.WaitGroup
	for range 8 {
		storage, err := filesystem.New(t.Context(), &filesystem.Options{Path: directory}, false)
		must(t, err)
		group.Go(func() {
			for range 20 {
				err := withLock(t.Context(), storage, "test", func(context.Context) error {
					if working.Add(1) != 1 {
						t.Error("two at the same time")
					}
					worked.Add(1)
					working.Add(-1)
					return nil
				})
				if err != nil && !errors.Is(err, errLocked) {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	storage, err := filesystem.New(t.Context(), &filesystem.Options{Path: directory}, false)
	must(t, err)
	// The lock of a dead node stays in effect until it expires.
	dead := blob.ID(lockPrefix + "test.dead")
	idle := func(context.Context) error { return nil }
	must(t, storage.PutBlob(t.Context(), dead, lockData("x"), blob.PutOptions{SetModTime: time.Now().Add(time.Minute - lockExpiry)}))
	if err := withLock(t.Context(), storage, "test", idle); !errors.Is(err, errLocked) {
		t.Errorf("with an unexpired lock: %v, want errLocked", err)
	}
	must(t, withLock(t.Context(), storage, "other", idle))
	must(t, storage.PutBlob(t.Context(), dead, lockData("x"), blob.PutOptions{SetModTime: time.Now().Add(-time.Minute - lockExpiry)}))
	must(t, withLock(t.Context(), storage, "test", idle))
	if left, err := blob.ListAllBlobs(t.Context(), storage, lockPrefix); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v %v", left, err)
	}
}

// TestFileReplacedDuringSave replaces files with symbolic links and FIFOs after their directory is
// listed and before they are read.
func TestFileReplacedDuringSave(t *testing.T) {
	outside, root := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(filepath.Join(outside, "file"), []byte("the host's"), 0o600))
	must(t, os.Mkdir(filepath.Join(root, "directory"), 0o700))
	must(t, os.WriteFile(filepath.Join(root, "directory/file"), []byte("ours"), 0o600))
	w := &worker{request: request{Directory: root, State: t.TempDir(), WritersStopped: true}}
	tree, err := w.scanSource(t.Context())
	must(t, err)
	defer tree.close()
	entries, err := fs.GetAllEntries(t.Context(), tree.top())
	must(t, err)
	below, err := fs.GetAllEntries(t.Context(), entries[0].(fs.Directory))
	must(t, err)
	read := func() string {
		r, err := below[0].(fs.File).Open(t.Context())
		if err != nil {
			return "refused"
		}
		defer r.Close()
		data, err := io.ReadAll(r)
		must(t, err)
		return string(data)
	}
	if got := read(); got != "ours" {
		t.Errorf("read %q", got)
	}
	must(t, os.RemoveAll(filepath.Join(root, "directory")))
	must(t, os.Symlink(outside, filepath.Join(root, "directory")))
	if got := read(); got != "refused" {
		t.Errorf("read %q through a link in the directory's place", got)
	}
	must(t, os.Remove(filepath.Join(root, "directory")))
	must(t, os.Mkdir(filepath.Join(root, "directory"), 0o700))
	must(t, os.Symlink(filepath.Join(outside, "file"), filepath.Join(root, "directory/file")))
	if got := read(); got != "refused" {
		t.Errorf("read %q through a link in the file's place", got)
	}
}

func TestPlace(t *testing.T) {
	s3 := func(change func(*S3)) Place {
		s := S3{Endpoint: "s3.example.com", Bucket: "b", AccessKey: "key", SecretKey: "hidden"}
		change(&s)
		return Place{S3: &s, Password: "hidden"}
	}
	for name, test := range map[string]struct {
		place Place
		want  string
	}{
		"none":            {Place{Password: "x"}, "exactly one"},
		"two":             {Place{Path: "/x", SFTP: &SFTP{}, Password: "x"}, "exactly one"},
		"no password":     {Place{Path: "/x"}, "has no password"},
		"no key":          {s3(func(s *S3) { s.AccessKey = "" }), "has no access key"},
		"relative":        {Place{Path: "x", Password: "x"}, "not an absolute path"},
		"any SFTP server": {Place{SFTP: &SFTP{Host: "h", Path: "p", User: "u", PrivateKey: "hidden"}, Password: "x"}, "has no known hosts"},
	} {
		if err := test.place.Validate(); err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
	must(t, s3(func(*S3) {}).Validate())
}

// TestOldCaches checks that the cache of a long-unused repository is removed.
func TestOldCaches(t *testing.T) {
	w := &worker{request: request{Place: Place{Path: "/one"}, State: t.TempDir()}}
	old, err := w.configure()
	must(t, err)
	w.Place.Path = "/two"
	recent, err := w.configure()
	must(t, err)
	long := time.Now().Add(-cacheExpiry - time.Hour)
	must(t, os.Chtimes(old, long, long))
	w.Place.Path = "/three"
	_, err = w.configure()
	must(t, err)
	if _, err := os.Stat(filepath.Dir(old)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the old cache: %v", err)
	}
	_, err = os.Stat(recent)
	must(t, err)
}

// wantNoSecrets checks that the client's state directory contains none of the place's secrets.
func wantNoSecrets(t *testing.T, client *Client, place Place) {
	t.Helper()
	secrets := []string{place.Password}
	if place.S3 != nil {
		secrets = append(secrets, place.S3.SecretKey)
	}
	if place.SFTP != nil {
		secrets = append(secrets, strings.Split(place.SFTP.PrivateKey, "\n")[1])
	}
	files := 0
	must(t, filepath.WalkDir(client.directory, func(path string, entry os.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		files++
		data, err := os.ReadFile(path)
		for _, secret := range secrets {
			if bytes.Contains(data, []byte(secret)) {
				t.Errorf("%s holds a secret", path)
			}
		}
		return err
	}))
	if info, err := os.Stat(client.directory); err != nil || info.Mode().Perm() != 0o700 || files == 0 {
		t.Errorf("%v %v, with %d files", info.Mode(), err, files)
	}
}
