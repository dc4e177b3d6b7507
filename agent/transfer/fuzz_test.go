package transfer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/tests/harness/rig/sandbox"
)

// A fuzz input is a sequence of protobuf messages, each after one byte with its length. The targets
// run in a synctest bubble, where a pass that hangs fails as a deadlock or with ErrStalled.

// memoryLimit is how much a pass may allocate for a number of messages.
func memoryLimit(messages int) int { return 4<<20 + messages*20*blockSize }

func encode[M proto.Message](f *testing.F, messages ...M) []byte {
	f.Helper()
	var out []byte
	for _, m := range messages {
		data, err := proto.Marshal(m)
		if err != nil || len(data) > math.MaxUint8 {
			f.Fatalf("cannot encode %v in %d bytes: %v", m, len(data), err)
		}
		out = append(append(out, byte(len(data))), data...)
	}
	return out
}

// decode returns the messages of an input, up to the first malformed one.
func decode[M proto.Message](data []byte, empty func() M) []M {
	var all []M
	for len(data) > 0 {
		n, m := min(int(data[0]), len(data)-1), empty()
		if proto.Unmarshal(data[1:1+n], m) != nil {
			break
		}
		all, data = append(all, m), data[1+n:]
	}
	return all
}

// scriptedSource sends fixed responses, whatever it is asked.
type scriptedSource struct{ left []*jacov1.CopyResponse }

func (*scriptedSource) Send(*jacov1.CopyRequest) error { return nil }
func (*scriptedSource) CloseSend() error               { return nil }

func (s *scriptedSource) Recv() (*jacov1.CopyResponse, error) {
	if len(s.left) == 0 {
		return nil, io.EOF
	}
	m := s.left[0]
	s.left = s.left[1:]
	return m, nil
}

func pullScripted(ctx context.Context, into string, last bool, memory *Memory, responses []*jacov1.CopyResponse) error {
	open := func(context.Context) (Requests, error) { return &scriptedSource{responses}, nil }
	_, err := Pull(ctx, into, Of{Last: last}, open, memory, func(int64, int64) {})
	return err
}

func entry(path string, mode uint32, inode uint64) *jacov1.CopyEntry {
	return &jacov1.CopyEntry{Path: []byte(path), Mode: mode | 0o755, Inode: inode, Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid())}
}

// script returns the responses of a source that has the given entries. Each regular file holds
// "hello".
func script(entries ...*jacov1.CopyEntry) []*jacov1.CopyResponse {
	entries = append([]*jacov1.CopyEntry{entry("", unix.S_IFDIR, 1)}, entries...)
	all := []*jacov1.CopyResponse{{Entries: entries}, {Listed: &jacov1.CopyListed{Began: 2 * timestampMargin}}}
	sent := map[uint64]bool{}
	for _, e := range entries {
		if sent[e.GetInode()] {
			continue
		}
		sent[e.GetInode()] = true
		if kindOf(e) == unix.S_IFREG {
			e.Size = max(e.GetSize(), 5)
			all = append(all, &jacov1.CopyResponse{Block: &jacov1.CopyBlock{Data: []byte("hello")}})
		}
		attributes := []*jacov1.CopyAttribute{{Name: "user.a", Value: []byte("b")}}
		if kindOf(e) != unix.S_IFREG {
			attributes = nil
		}
		all = append(all, &jacov1.CopyResponse{End: &jacov1.CopyEnd{Entry: e, Attributes: attributes}})
	}
	return all
}

// FuzzPull lets a source send anything in two passes. The receiver must touch nothing outside the
// volume, and use memory and disk only in proportion to what it received.
func FuzzPull(f *testing.F) {
	file := func(path string) *jacov1.CopyEntry { return entry(path, unix.S_IFREG|unix.S_ISUID, 2) }
	link := func(path, target string) *jacov1.CopyEntry {
		e := entry(path, unix.S_IFLNK, 3)
		e.Target = []byte(target)
		return e
	}
	hardLinked := func(e *jacov1.CopyEntry) *jacov1.CopyEntry { e.Inode, e.Links = 9, 2; return e }
	sized := func(size int64) *jacov1.CopyEntry { e := file("a"); e.Size = size; return e }
	directory, pipe := entry("a", unix.S_IFDIR, 4), entry("a", unix.S_IFIFO, 5)
	for _, passes := range [][2][]*jacov1.CopyEntry{
		{{directory, file("a/b"), link("c", "a")}, {pipe, entry("b", unix.S_IFCHR, 6)}},
		{{file("../secret")}, {link("a", "../outside"), file("a/secret")}},
		{{link("a", "../secret")}, {file("a")}},
		{{link("a", "../secret")}, {pipe}},
		{{link("a", "../outside")}, {directory, file("a/secret")}},
		{{hardLinked(link("a", "../secret")), hardLinked(file("b"))}, {file("b")}},
		{{hardLinked(file("a")), hardLinked(file("b"))}, {file("a")}},
		{{sized(math.MaxInt64)}, {sized(1 << 36)}},
		{{sized(1 << 36)}, {file("a")}},
	} {
		f.Add(encode(f, script(passes[0]...)...), encode(f, script(passes[1]...)...))
	}
	distant := script(file("a"))
	distant[3].Block.Offset = 1 << 36
	f.Add(encode(f, distant[:4]...), []byte{})

	box := sandbox.New(f)
	f.Fuzz(func(t *testing.T, first, last []byte) {
		empty := func() *jacov1.CopyResponse { return &jacov1.CopyResponse{} }
		passes := [][]*jacov1.CopyResponse{decode(first, empty), decode(last, empty)}
		messages, entries := len(passes[0])+len(passes[1]), 0
		var paths []string
		for _, responses := range passes {
			for _, m := range responses {
				for _, e := range append(m.GetEntries(), m.GetEnd().GetEntry()) {
					if e == nil {
						continue
					}
					e.Device = 0 // no node for a real device
					entries++
					paths = append(paths, string(e.GetPath()), string(e.GetTarget()))
				}
			}
		}
		if !sandbox.Contains(paths...) {
			t.Skip("on purpose: the input could leave the sandbox")
		}
		box.Reset(t)
		box.Run(t, memoryLimit(messages+entries), func() {
			synctest.Test(t, func(t *testing.T) {
				var memory Memory
				for i, responses := range passes {
					if err := pullScripted(t.Context(), box.Volume, i == 1, &memory, responses); errors.Is(err, ErrStalled) {
						t.Errorf("pass %d: %v", i+1, err)
					}
					wantSmallFiles(t, box.Volume, int64(messages)*blockSize)
				}
			})
		})
	})
}

// wantSmallFiles ends the test if a file is longer than limit. The next pass would hash all of it.
func wantSmallFiles(t *testing.T, directory string, limit int64) {
	t.Helper()
	tr, err := openTree(directory)
	must(t, err)
	defer tr.close()
	_ = tr.walk(func(e *jacov1.CopyEntry) error { // without root, a directory may be unreadable
		if e.GetSize() > limit {
			t.Fatalf("%q has %d bytes, but at most %d were sent", e.GetPath(), e.GetSize(), limit)
		}
		return nil
	})
}

// scriptedReceiver sends fixed requests, and checks the responses.
type scriptedReceiver struct {
	t    *testing.T
	left []*jacov1.CopyRequest
}

func (r *scriptedReceiver) Send(m *jacov1.CopyResponse) error {
	if data := m.GetBlock().GetData(); bytes.Contains(data, []byte(sandbox.Secret)) {
		r.t.Errorf("sent %q", data)
	}
	if e := m.GetEnd().GetEntry(); bytes.Contains(e.GetPath(), []byte("secret")) {
		r.t.Errorf("sent the metadata of %q", e.GetPath())
	}
	return nil
}

func (r *scriptedReceiver) Recv() (*jacov1.CopyRequest, error) {
	if len(r.left) == 0 {
		return nil, io.EOF
	}
	m := r.left[0]
	r.left = r.left[1:]
	return m, nil
}

// FuzzServe lets a receiver request anything. The source must touch nothing outside the volume, and
// change nothing in it.
func FuzzServe(f *testing.F) {
	for _, path := range []string{"", "file", "a/file", "large", "pipe", "../secret", "link", "up", "up/secret", "a/../../secret", "up/outside/secret"} {
		f.Add(encode(f, &jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: []byte(path), End: true}}))
		f.Add(encode(f,
			&jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: []byte(path), Hashes: make([]byte, hashSize)}},
			&jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: []byte(path), First: 1, End: true}}))
	}
	box := sandbox.New(f)
	in := func(name string) string { return filepath.Join(box.Volume, name) }
	if err := errors.Join(os.Mkdir(in("a"), 0o700), os.WriteFile(in("file"), []byte("data"), 0o600), os.Link(in("file"), in("a/file")),
		os.WriteFile(in("large"), []byte("data"), 0o600), os.Truncate(in("large"), 2*blockSize+1), unix.Mkfifo(in("pipe"), 0o600),
		os.Symlink("../secret", in("link")), os.Symlink("..", in("up"))); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		requests := decode(data, func() *jacov1.CopyRequest { return &jacov1.CopyRequest{} })
		for _, r := range requests {
			if !sandbox.Contains(string(r.GetWant().GetPath())) {
				t.Skip("on purpose: the input could leave the sandbox")
			}
		}
		before := describe(t, box.Volume)
		box.Run(t, memoryLimit(len(requests)), func() {
			synctest.Test(t, func(t *testing.T) {
				if err := Serve(t.Context(), box.Volume, true, &scriptedReceiver{t, requests}); errors.Is(err, ErrStalled) {
					t.Error(err)
				}
			})
		})
		if after := describe(t, box.Volume); after != before {
			t.Errorf("the volume changed from\n%s\nto\n%s", before, after)
		}
	})
}
