package upgrade

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/desired"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// release returns the Upgrade for a program that is served at url.
func release(version, url, program string) *desired.Upgrade {
	sum := sha256.Sum256([]byte(program))
	return &desired.Upgrade{Version: version, URL: url + "/jacod-{arch}", SHA256: map[string]string{runtime.GOARCH: hex.EncodeToString(sum[:])}}
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func TestFetch(t *testing.T) {
	const program = "a program"
	asked := 0
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked++
		switch {
		case strings.HasPrefix(r.URL.Path, "/slow/"):
			w.WriteHeader(http.StatusOK)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		case strings.HasPrefix(r.URL.Path, "/away/"):
			http.Redirect(w, r, "http://192.0.2.1/jacod", http.StatusFound)
		case strings.HasPrefix(r.URL.Path, "/round/"):
			http.Redirect(w, r, r.URL.Path, http.StatusFound)
		case r.URL.Path == "/jacod-"+runtime.GOARCH:
			_, _ = io.WriteString(w, program)
		default:
			http.NotFound(w, r)
		}
	})
	from := Downloader{Transport: http.DefaultTransport, MaxSize: 100, Timeout: time.Minute}
	store := NewStore(t.TempDir(), atomicfile.Disk{})
	path, err := store.Fetch(t.Context(), from, release("v1", url, program))
	check(t, err)
	if data, err := os.ReadFile(path); err != nil || string(data) != program || path != store.Program("v1") {
		t.Fatalf("%s has %q, %v", path, data, err)
	}
	if _, err := store.Fetch(t.Context(), from, release("v1", url, program)); err != nil || asked != 1 {
		t.Errorf("a stored binary was downloaded again: %d requests, %v", asked, err)
	}
	small, hasty := from, from
	small.MaxSize, hasty.Timeout = int64(len(program))-1, 50*time.Millisecond
	other := release("v2", url, program)
	other.SHA256 = map[string]string{"other": strings.Repeat("0", 64)}
	for _, test := range []struct {
		name, want string
		from       Downloader
		release    *desired.Upgrade
	}{
		{"a wrong sum", "the file's SHA-256 is ", from, release("v2", url, "another program")},
		{"too large", "exceeds the limit of 8 bytes", small, release("v2", url, program)},
		{"slow", "timed out after 50ms", hasty, release("v2", url+"/slow", program)},
		{"not there", "the server responded with 404 Not Found", from, release("v2", url+"/none", program)},
		{"to http elsewhere", "must be https", from, release("v2", url+"/away", program)},
		{"redirect loop", "more than 10 redirects", from, release("v2", url+"/round", program)},
		{"another architecture", "has no checksum for this node's architecture, " + runtime.GOARCH, from, other},
	} {
		if _, err := store.Fetch(t.Context(), test.from, test.release); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
		if left, _ := filepath.Glob(filepath.Join(filepath.Dir(store.Program("v2")), "*")); len(left) > 0 {
			t.Errorf("%s leaves %q", test.name, left)
		}
	}
}

// TestPowerIsLost interrupts an upgrade at each fsync in turn. The selected binary must always
// exist, and the upgrade must succeed when it is repeated.
func TestPowerIsLost(t *testing.T) {
	const program = "a program"
	url := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, program) })
	from := Downloader{Transport: http.DefaultTransport, MaxSize: 100, Timeout: time.Minute}
	wanted := release("v2", url, program)
	lost := errors.New("the power is lost")
	upgrade := func(ctx context.Context, store *Store) error {
		change := func(f func(*Choice)) func() error {
			return func() error { _, err := store.Change(f); return err }
		}
		for _, step := range []func() error{
			change(func(c *Choice) { c.Ask("v2", "v1") }),
			func() error { _, err := store.Fetch(ctx, from, wanted); return err },
			change(func(c *Choice) { c.Try("v2", "") }),
			change(func(c *Choice) { c.Begin("v1") }),
			change((*Choice).Settle),
			func() error { return store.Prune() },
		} {
			if err := step(); err != nil {
				return err
			}
		}
		return nil
	}
	for last := 1; ; last++ {
		dir, synced := t.TempDir(), 0
		failed := upgrade(t.Context(), NewStore(dir, atomicfile.Disk{Sync: func(file *os.File) error {
			if synced++; synced >= last {
				return lost
			}
			return file.Sync()
		}}))
		store := NewStore(dir, atomicfile.Disk{})
		choice, err := store.Load()
		check(t, err)
		if have, err := sumOf(store.Program("v2")); choice.Version != "" && (err != nil || have != wanted.SHA256[runtime.GOARCH]) {
			t.Fatalf("after %d writes %+v is selected, but its binary is missing: %v", last-1, choice, err)
		}
		if failed == nil {
			if last < 8 {
				t.Errorf("there are only %d writes", last-1)
			}
			return
		}
		if !errors.Is(failed, lost) {
			t.Fatal(failed)
		}
		check(t, upgrade(t.Context(), store))
		if choice, err := store.Load(); err != nil || choice.Version != "v2" || choice.Trial != nil {
			t.Fatalf("the second time: %+v, %v", choice, err)
		}
	}
}

func TestPrune(t *testing.T) {
	store := NewStore(t.TempDir(), atomicfile.Disk{})
	check(t, store.Prune()) // succeeds on an empty store
	for _, version := range []string{"v1", "v2", "v3"} {
		check(t, os.MkdirAll(filepath.Dir(store.Program(version)), 0o700))
	}
	_, err := store.Change(func(c *Choice) { c.Try("v3", "v2") })
	check(t, err)
	check(t, store.Prune())
	for version, want := range map[string]bool{"v1": false, "v2": true, "v3": true} {
		if _, err := os.Stat(filepath.Dir(store.Program(version))); (err == nil) != want {
			t.Errorf("%s: %v", version, err)
		}
	}
}
