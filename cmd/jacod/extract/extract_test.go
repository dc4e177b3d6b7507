package extract

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
)

// TestMain lets the test binary act as the backup child process, as jacod does.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == archive.Command {
		if err := archive.ServeAtOnce(context.Background(), os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readAll returns the content of the files and links below a directory, by relative path.
func readAll(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch name := strings.TrimPrefix(path, dir+"/"); {
		case err != nil || entry.IsDir():
		case entry.Type() == fs.ModeSymlink:
			all[name], err = os.Readlink(path)
		default:
			var data []byte
			data, err = os.ReadFile(path)
			all[name] = string(data)
		}
		return err
	}))
	return all
}

var noon = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// saver returns a function that saves a cluster's backup in a target with the password "secret".
func saver(t *testing.T, target, clusterID string) func(deployment, volume string, in archive.Input) {
	key, err := cluster.NewBackupTargetKey("secret")
	must(t, err)
	client := archive.New("/proc/self/exe", t.TempDir(), archive.Config{})
	return func(deployment, volume string, in archive.Input) {
		password, err := key.Password(deployment)
		must(t, err)
		place := archive.Place{Path: target, Folder: cluster.BackupFolder(deployment, password), Password: password}
		_, err = client.Save(t.Context(), place, archive.Source{Cluster: clusterID, Deployment: deployment, Volume: volume}, in)
		must(t, err)
	}
}

// newTarget returns a target with the password "secret". It has files and two dumps of shop@prod, and a dump of shop@staging.
func newTarget(t *testing.T) string {
	target, volume := t.TempDir(), t.TempDir()
	must(t, os.Mkdir(filepath.Join(volume, "photos"), 0o755))
	for _, name := range []string{"photos/cat.jpg", "photos/dog\x1b\xff", "photos.txt"} {
		must(t, os.WriteFile(filepath.Join(volume, name), []byte(name), 0o644))
	}
	must(t, os.Chmod(filepath.Join(volume, "photos/cat.jpg"), 0o755|fs.ModeSetuid))
	must(t, os.Symlink("..", filepath.Join(volume, "up")))
	save := saver(t, target, "0123456789abcdef")
	prod := archive.Labels{Environment: "prod"}
	save("shop", "uploads", archive.Input{Directory: volume, At: noon, Labels: prod})
	save("shop", "data", archive.Input{Stream: strings.NewReader("good"), At: noon, Labels: prod})
	prod.Pending = true
	save("shop", "data", archive.Input{Stream: strings.NewReader("pending"), At: noon.Add(time.Hour), Labels: prod})
	save("shop--staging", "data", archive.Input{Stream: strings.NewReader("staging"), At: noon, Labels: archive.Labels{Environment: "staging"}})
	return target
}

func TestRun(t *testing.T) {
	target := newTarget(t)
	saved := readAll(t, target)
	type files = map[string]string
	for name, test := range map[string]struct {
		request       Request
		lists         bool // the request has no Directory
		password      string
		before, after files
		want          string
	}{
		"backups":        {lists: true, want: "uploads  2026-11-23T12:00:00"},
		"files":          {lists: true, request: Request{Volume: "uploads", List: true}, want: `"photos/dog\x1b\xff"`},
		"good dump":      {request: Request{Volume: "data"}, after: files{"data.dump": "good"}, want: "Skipped the newer backup"},
		"dump by time":   {request: Request{Volume: "data", Time: noon.Add(time.Hour), Exact: true}, after: files{"data.dump": "pending"}},
		"environment":    {request: Request{Volume: "data", Environment: "staging"}, after: files{"data.dump": "staging"}},
		"existing dump":  {request: Request{Volume: "data"}, before: files{"data.dump": "mine"}, after: files{"data.dump": "mine"}, want: "exists"},
		"existing files": {request: Request{Volume: "uploads"}, before: files{"photos.txt": "mine"}, after: files{"photos.txt": "mine"}, want: "not empty"},
		"folder and link": {request: Request{Volume: "uploads", Paths: []string{"/photos/", "../up"}},
			after: files{"photos/cat.jpg": "photos/cat.jpg", "photos/dog\x1b\xff": "photos/dog\x1b\xff", "up": ".."}},
		"missing path":       {request: Request{Volume: "uploads", Paths: []string{"photos.txt", "up/x"}}, want: `no file or directory "up/x"`},
		"missing volume":     {request: Request{Volume: "dta"}, want: "has backups of shop@prod/data, shop@prod/uploads"},
		"renamed deployment": {request: Request{Folder: "store", Volume: "data"}, want: "has folders for shop, shop--staging"},
		"wrong password":     {request: Request{Volume: "data"}, password: "x", want: "no password in the target file opens"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, r := t.TempDir(), test.request
			if r.Folder = cmp.Or(r.Folder, "shop"); !test.lists {
				r.Directory = dir
			}
			for name, text := range test.before {
				must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			}
			var out strings.Builder
			err := Run(t.Context(), &out, fmt.Appendf(nil, "path: %s\npassword: secret%s\n", target, test.password), &r)
			if got := fmt.Sprint(&out, err); !strings.Contains(got, test.want) || !maps.Equal(readAll(t, dir), test.after) {
				t.Errorf("want %q and the files %q, got the files %q and:\n%s", test.want, test.after, readAll(t, dir), got)
			}
			if info, err := os.Stat(filepath.Join(dir, "photos/cat.jpg")); err == nil && info.Mode() != 0o755 {
				t.Errorf("the extracted file has the mode %s", info.Mode())
			}
		})
	}
	if !maps.Equal(readAll(t, target), saved) {
		t.Error("the target has changed")
	}
}

func TestBackupsFromBeforeEnvironments(t *testing.T) {
	target := t.TempDir()
	save := saver(t, target, "0123456789abcdef")
	dump := func(text string, hours time.Duration, environment string) archive.Input {
		return archive.Input{Stream: strings.NewReader(text), At: noon.Add(hours * time.Hour), Labels: archive.Labels{Environment: environment}}
	}
	// extract checks the dump of noon. The dump "" means a failure.
	extract := func(environment, firstIn, want string) {
		t.Helper()
		r := Request{Folder: "shop", Environment: environment, FirstIn: firstIn, Volume: "data", Time: noon, Directory: t.TempDir()}
		var out strings.Builder
		err := Run(t.Context(), &out, fmt.Appendf(nil, "path: %s\npassword: secret\n", target), &r)
		got := readAll(t, r.Directory)["data.dump"]
		if got != want || (err != nil) != (want == "") {
			t.Errorf("shop@%s: got the dump %q, want %q: %v\n%s", environment, got, want, err, &out)
		}
	}
	save("shop", "data", dump("before", 0, ""))
	extract("prod", "0123456789abcdef", "before")
	extract("staging", "", "")

	save("shop--staging", "data", dump("staging without a label", 0, ""))
	extract("staging", "", "staging without a label")

	save("shop", "data", dump("after", 1, "prod"))
	saver(t, target, "fedcba9876543210")("shop", "data", dump("another cluster", 0, ""))
	extract("prod", "", "before")
	extract("qa", "", "")
}
