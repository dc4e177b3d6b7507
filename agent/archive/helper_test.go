package archive

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// hurryEnv makes workers use ServeAtOnce. Benchmarks leave it unset, so that they measure the real
// priority.
const hurryEnv = "JACO_TEST_HURRY"

// TestMain lets the test binary act as the worker, as jacod does.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == Command {
		serve := Serve
		if os.Getenv(hurryEnv) != "" {
			serve = ServeAtOnce
		}
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		err := serve(ctx, os.Stdin, os.Stdout)
		stop()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		os.Setenv(hurryEnv, "yes")
	}
	os.Exit(m.Run())
}

// volume is the source of most tests.
var volume = Source{Cluster: "abe5734fce27b525", Deployment: "shop", Volume: "data"}

// newClient returns a client with its own state directory, like a separate node.
func newClient(t testing.TB) *Client {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return New(program, filepath.Join(t.TempDir(), "archive"), Config{Stall: time.Minute})
}

// SaveFiles and SaveStream are shorthands for Save.
func (c *Client) SaveFiles(ctx context.Context, place Place, source Source, directory string) (Snapshot, error) {
	return c.Save(ctx, place, source, Input{Directory: directory})
}

func (c *Client) SaveStream(ctx context.Context, place Place, source Source, r io.Reader) (Snapshot, error) {
	return c.Save(ctx, place, source, Input{Stream: r})
}

func newPlace(t testing.TB) Place {
	t.Helper()
	return Place{Path: filepath.Join(t.TempDir(), "repository"), Password: "correct horse"}
}

// must fails the test if err is not nil.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// write creates a file of random data that compresses to about half its size.
func write(t testing.TB, random *rand.Rand, path string, size int) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, noise(random, size), 0o644))
}

func noise(random *rand.Rand, size int) []byte {
	data := make([]byte, size+8)
	for i := 0; i < size; i += 8 {
		if i&64 == 0 {
			binary.LittleEndian.PutUint64(data[i:], random.Uint64())
		}
	}
	return data[:size]
}

// listing describes every entry in a directory tree, except for file contents.
func listing(t testing.TB, root string) map[string]string {
	t.Helper()
	found := map[string]string{}
	must(t, filepath.WalkDir(root, func(path string, entry os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		stat, ok := info.Sys().(*syscall.Stat_t)
		if !ok {
			return fmt.Errorf("no stat of %s", path)
		}
		line := fmt.Sprintf("%v %d:%d %s", info.Mode(), stat.Uid, stat.Gid, info.ModTime().Format(time.RFC3339Nano))
		if info.Mode().IsRegular() {
			line += fmt.Sprintf(" %d", info.Size())
		}
		if info.Mode()&os.ModeSymlink != 0 {
			target, err := os.Readlink(path)
			if err != nil {
				return err
			}
			line += " -> " + target
		}
		relative, err := filepath.Rel(root, path)
		found[relative] = line
		return err
	}))
	return found
}
