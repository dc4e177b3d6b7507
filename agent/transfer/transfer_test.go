package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

func pass(t *testing.T, from, to string, last bool, memory *Memory) Pass {
	t.Helper()
	got, err := Pull(t.Context(), to, Of{Volume: "v", Last: last}, opened(from, last), memory, func(int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// describe returns all properties of a tree that a copy must preserve.
func describe(t *testing.T, directory string) string {
	t.Helper()
	tr, err := openTree(directory)
	if err != nil {
		t.Fatal(err)
	}
	defer tr.close()
	var out strings.Builder
	names := map[uint64]string{}
	err = tr.walk(func(e *jacov1.CopyEntry) error {
		name := string(e.GetPath())
		fmt.Fprintf(&out, "%q %o %d:%d %d %d %q %d", name, e.GetMode(), e.GetUid(), e.GetGid(), e.GetSize(), e.GetModified(), e.GetTarget(), e.GetDevice())
		if isLinked(e) {
			if names[e.GetInode()] == "" {
				names[e.GetInode()] = name
			}
			fmt.Fprintf(&out, " =%s", names[e.GetInode()])
		}
		if kindOf(e) != unix.S_IFLNK {
			attributes, err := xattr.Read(filepath.Join(directory, name))
			if err != nil {
				return err
			}
			for _, name := range slices.Sorted(maps.Keys(attributes)) {
				fmt.Fprintf(&out, " %s=%x", name, attributes[name])
			}
		}
		if kindOf(e) == unix.S_IFREG {
			data, err := os.ReadFile(filepath.Join(directory, name))
			if err != nil {
				return err
			}
			fmt.Fprintf(&out, " %x", hashOf(data))
		}
		out.WriteString("\n")
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func same(t *testing.T, from, to string) {
	t.Helper()
	if want, got := describe(t, from), describe(t, to); want != got {
		t.Fatalf("the copy is not the same\nwant:\n%s\ngot:\n%s", want, got)
	}
}

// TestCopy copies a file of each type, changes the files and copies them again.
func TestCopy(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("changing file owners needs root")
	}
	from, to := t.TempDir(), t.TempDir()
	in := func(name string) string { return filepath.Join(from, name) }
	large := make([]byte, 40*blockSize+123)
	rand.NewChaCha8([32]byte{1}).Read(large)
	must(t,
		os.MkdirAll(in("a/b/c"), 0o750), os.WriteFile(in("a/b/large"), large, 0o640), os.WriteFile(in("a/empty"), nil, 0o600),
		os.WriteFile(in("a/text \xff\n"), []byte("text"), 0o644), os.Symlink("/etc/passwd", in("outside")), os.Symlink("nowhere", in("a/dangling")),
		os.Link(in("a/b/large"), in("z-linked")), unix.Mkfifo(in("pipe"), 0o600), unix.Mknod(in("socket"), unix.S_IFSOCK|0o755, 0), unix.Mknod(in("gone"), unix.S_IFCHR, 0),
		os.Chown(in("a/text \xff\n"), 999, 998), os.Lchown(in("outside"), 5, 6), os.Chmod(in("a/empty"), os.ModeSetuid|0o755), os.Chown(in("a"), 70, 70),
		os.Chmod(from, 0o700), os.Chown(from, 70, 71), os.WriteFile(in("sparse"), nil, 0o600), os.Truncate(in("sparse"), 64<<20),
	)
	if err := unix.Setxattr(in("a/empty"), "user.note", []byte("kept"), 0); err != nil && !errors.Is(err, unix.ENOTSUP) {
		t.Fatal(err)
	}
	var memory Memory
	pass(t, from, to, false, &memory)
	same(t, from, to)
	var s syscall.Stat_t
	if must(t, syscall.Stat(filepath.Join(to, "sparse"), &s)); s.Blocks > 16 {
		t.Errorf("a file of holes takes %d blocks", s.Blocks)
	}

	file, err := os.OpenFile(in("a/b/large"), os.O_RDWR, 0)
	must(t, err)
	_, err = file.WriteAt([]byte("changed"), 7*blockSize+5)
	must(t, err, file.Close(), os.Remove(in("a/empty")), os.Mkdir(in("a/empty"), 0o700), os.RemoveAll(in("pipe")), os.Symlink("elsewhere", in("new")),
		os.Remove(in("outside")), os.WriteFile(in("outside"), []byte("a file now"), 0o600), os.Truncate(in("sparse"), 5<<20))
	got := pass(t, from, to, false, &memory)
	same(t, from, to)
	if got.Received > 2*blockSize {
		t.Errorf("transferred %d bytes for a change of 7", got.Received)
	}
	must(t, os.Remove(in("z-linked")), os.WriteFile(in("z-linked"), []byte("its own"), 0o600))
	pass(t, from, to, true, &memory)
	same(t, from, to)
	// A pass can start from a stale copy. It removes extra files and separates wrong hard links.
	must(t, os.WriteFile(filepath.Join(to, "stale"), nil, 0o600), os.Remove(filepath.Join(to, "a/b/large")),
		os.Link(filepath.Join(to, "z-linked"), filepath.Join(to, "a/b/large")))
	pass(t, from, to, true, &Memory{})
	same(t, from, to)
}

// TestCopyWhileWritten writes to the source continuously, and stops only for the final pass.
func TestCopyWhileWritten(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	random := rand.New(rand.NewPCG(1, 2))
	write := func() error {
		name := filepath.Join(from, fmt.Sprint(random.IntN(4)), fmt.Sprint(random.IntN(20)))
		switch random.IntN(6) {
		case 0:
			return os.RemoveAll(name)
		case 1:
			return os.RemoveAll(filepath.Dir(name))
		case 2:
			_ = os.RemoveAll(name)
			_ = os.MkdirAll(name, 0o755)
			return nil
		}
		_ = os.MkdirAll(filepath.Dir(name), 0o755)
		file, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			return nil //nolint:nilerr // the path may have become a directory
		}
		defer file.Close()
		_, err = file.WriteAt([]byte(fmt.Sprint(random.Int())), random.Int64N(5*blockSize))
		return err
	}
	stop, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				stopped <- nil
				return
			default:
			}
			if err := write(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				stopped <- err
				return
			}
		}
	}()
	var memory Memory
	for range 5 {
		pass(t, from, to, false, &memory)
	}
	close(stop)
	must(t, <-stopped)
	pass(t, from, to, true, &memory)
	same(t, from, to)
}

// TestNoAccessOutsideVolume checks that the other node cannot read or write outside the volume.
func TestNoAccessOutsideVolume(t *testing.T) {
	dir, file := uint32(unix.S_IFDIR|0o755), uint32(unix.S_IFREG|0o644)
	root := &jacov1.CopyEntry{Mode: dir}
	for name, list := range map[string][]*jacov1.CopyEntry{
		"above":              {root, {Path: []byte("../x"), Mode: file}},
		"absolute":           {root, {Path: []byte("/x"), Mode: file}},
		"below a link":       {root, {Path: []byte("l"), Mode: unix.S_IFLNK, Target: []byte("/tmp")}, {Path: []byte("l/x"), Mode: file}},
		"without a parent":   {root, {Path: []byte("a/x"), Mode: file}},
		"twice":              {root, {Path: []byte("x"), Mode: file}, {Path: []byte("x"), Mode: dir}},
		"no volume":          {},
		"the volume is none": {{Mode: file}},
		"a dot":              {root, {Path: []byte("a/./x"), Mode: file}},
	} {
		t.Run(name, func(t *testing.T) {
			open := func(ctx context.Context) (Requests, error) {
				p := &pipe{ctx: ctx, requests: make(chan *jacov1.CopyRequest, 100), responses: make(chan *jacov1.CopyResponse, 4), ended: make(chan struct{})}
				p.responses <- &jacov1.CopyResponse{Entries: list}
				p.responses <- &jacov1.CopyResponse{Listed: &jacov1.CopyListed{}}
				close(p.ended)
				return p, nil
			}
			if _, err := Pull(t.Context(), t.TempDir(), Of{}, open, &Memory{}, func(int64, int64) {}); !errors.Is(err, ErrMalformed) {
				t.Fatalf("got %v", err)
			}
		})
	}
	for _, path := range []string{"../secret", "/secret", "link/secret", "a/../../secret"} {
		from := t.TempDir()
		must(t, os.Mkdir(filepath.Join(from, "v"), 0o755), os.WriteFile(filepath.Join(from, "secret"), []byte("secret"), 0o600), os.Symlink("..", filepath.Join(from, "v/link")))
		stream, _ := opened(filepath.Join(from, "v"), false)(t.Context())
		must(t, stream.Send(&jacov1.CopyRequest{Begin: &jacov1.CopyBegin{}}))
		for listed := false; !listed; {
			m, err := stream.Recv()
			must(t, err)
			listed = m.GetListed() != nil
		}
		_ = stream.Send(&jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: []byte(path), End: true}})
		m, err := stream.Recv()
		if err == nil && (m.GetBlock() != nil || m.GetEnd().GetEntry() != nil) {
			t.Errorf("%s was given: %v", path, m)
		}
	}
}

// TestLargeFilesAreRemembered modifies, truncates and extends a large file between passes, some of
// which fail. The remembered hashes must always match the local data.
func TestLargeFilesAreRemembered(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	random := rand.New(rand.NewPCG(3, 4))
	file, err := os.Create(filepath.Join(from, "large"))
	must(t, err)
	defer file.Close()
	must(t, file.Truncate(largeFile+5))
	var memory Memory
	for range 60 {
		for range random.IntN(4) {
			data := make([]byte, random.IntN(3*blockSize))
			if random.IntN(2) == 0 {
				_, _ = rand.NewChaCha8([32]byte{byte(random.IntN(3))}).Read(data) // never fails; few seeds, so data repeats
			}
			_, err := file.WriteAt(data, random.Int64N(largeFile+4*blockSize)/blockSize*blockSize)
			must(t, err)
		}
		if random.IntN(3) == 0 {
			must(t, file.Truncate(largeFile-2*blockSize+random.Int64N(6*blockSize)))
		}
		if random.IntN(4) == 0 { // interrupt the pass in the middle of the blocks
			ctx, cancel := context.WithCancel(t.Context())
			left := random.IntN(12)
			open := func(ctx context.Context) (Requests, error) {
				stream, err := opened(from, false)(ctx)
				return &broken{stream, &left, cancel}, err
			}
			_, _ = Pull(ctx, to, Of{}, open, &memory, func(int64, int64) {})
			cancel()
			continue
		}
		pass(t, from, to, false, &memory)
		same(t, from, to)
	}
}

// broken is a stream that fails after a number of messages.
type broken struct {
	Requests
	left   *int
	cancel func()
}

func (b *broken) Recv() (*jacov1.CopyResponse, error) {
	if *b.left--; *b.left < 0 {
		b.cancel()
		return nil, context.Canceled
	}
	return b.Requests.Recv()
}
