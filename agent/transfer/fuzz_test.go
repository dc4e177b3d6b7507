package transfer

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// encoded puts messages one behind the other, each behind its length.
func encoded(f *testing.F, all ...proto.Message) []byte {
	f.Helper()
	var out []byte
	for _, m := range all {
		data, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		out = append(append(out, byte(len(data))), data...)
	}
	return out
}

// split cuts what a fuzzer made into messages.
func split(data []byte) [][]byte {
	var all [][]byte
	for len(data) > 0 {
		n := min(int(data[0]), len(data)-1)
		all, data = append(all, data[1:1+n]), data[1+n:]
	}
	return all
}

// scripted answers with what a fuzzer made, whatever it is asked.
type scripted struct{ left [][]byte }

func (*scripted) Send(*jacov1.CopyRequest) error { return nil }
func (*scripted) CloseSend() error               { return nil }

func (s *scripted) Recv() (*jacov1.CopyResponse, error) {
	m := &jacov1.CopyResponse{}
	if len(s.left) == 0 {
		return nil, io.EOF
	}
	err := proto.Unmarshal(s.left[0], m)
	s.left = s.left[1:]
	return m, err
}

// FuzzPull has a node send anything: nothing outside of the copy changes, and nothing breaks.
func FuzzPull(f *testing.F) {
	dir, file := uint32(unix.S_IFDIR|0o755), uint32(unix.S_IFREG|0o644)
	root, one := &jacov1.CopyEntry{Mode: dir}, &jacov1.CopyEntry{Path: []byte("a"), Mode: file, Size: 5, Inode: 1}
	link := &jacov1.CopyEntry{Path: []byte("b"), Mode: unix.S_IFLNK | 0o777, Target: []byte("../outside"), Inode: 2}
	listed := &jacov1.CopyResponse{Listed: &jacov1.CopyListed{Began: 9}}
	f.Add(encoded(f, &jacov1.CopyResponse{Entries: []*jacov1.CopyEntry{root, one, link}}, listed, &jacov1.CopyResponse{End: &jacov1.CopyEnd{Entry: root}},
		&jacov1.CopyResponse{Block: &jacov1.CopyBlock{Data: []byte("hello")}}, &jacov1.CopyResponse{End: &jacov1.CopyEnd{Entry: one}}, &jacov1.CopyResponse{End: &jacov1.CopyEnd{Entry: link}}))
	f.Add(encoded(f, &jacov1.CopyResponse{Entries: []*jacov1.CopyEntry{root, link, {Path: []byte("b/x"), Mode: file}}}, listed))
	f.Fuzz(func(t *testing.T, data []byte) {
		above := t.TempDir()
		into, outside := filepath.Join(above, "volume"), filepath.Join(above, "outside")
		must(t, os.Mkdir(into, 0o755), os.WriteFile(outside, []byte("mine"), 0o600))
		open := func(context.Context) (Requests, error) { return &scripted{split(data)}, nil }
		_, _ = Pull(t.Context(), into, Of{}, open, &Memory{}, func(int64, int64) {}) // most of it is refused
		if text, err := os.ReadFile(outside); err != nil || string(text) != "mine" {
			t.Errorf("what lies outside is %q: %v", text, err)
		}
		if entries, err := os.ReadDir(above); err != nil || len(entries) != 2 {
			t.Errorf("%v lie outside: %v", entries, err)
		}
	})
}

// curious asks for what a fuzzer made, and keeps what it is given.
type curious struct {
	left  [][]byte
	given []byte
}

func (c *curious) Send(m *jacov1.CopyResponse) error {
	c.given = append(c.given, m.GetBlock().GetData()...)
	return nil
}

func (c *curious) Recv() (*jacov1.CopyRequest, error) {
	m := &jacov1.CopyRequest{}
	if len(c.left) == 0 {
		return nil, io.EOF
	}
	err := proto.Unmarshal(c.left[0], m)
	c.left = c.left[1:]
	return m, err
}

// FuzzServe has a node ask for anything: it is given nothing from outside of the volume.
func FuzzServe(f *testing.F) {
	for _, path := range []string{"", "in", "../secret", "link", "link/secret", "up/secret"} {
		f.Add(encoded(f, &jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: []byte(path), Hashes: make([]byte, hashSize)}}, &jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: []byte(path), First: 1, End: true}}))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		above := t.TempDir()
		from := filepath.Join(above, "volume")
		must(t, os.Mkdir(from, 0o755), os.WriteFile(filepath.Join(above, "secret"), []byte("secret"), 0o600), os.WriteFile(filepath.Join(from, "in"), []byte("in"), 0o600),
			os.Symlink("../secret", filepath.Join(from, "link")), os.Symlink("..", filepath.Join(from, "up")))
		c := &curious{left: split(data)}
		_ = Serve(t.Context(), from, true, c) // most of it is refused
		for _, b := range c.given {
			if b != 'i' && b != 'n' {
				t.Fatalf("it was given %q", c.given)
			}
		}
	})
}
