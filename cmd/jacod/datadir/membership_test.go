package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// makeParts creates all of a member's data except member.json.
func makeParts(t *testing.T, dir string) {
	t.Helper()
	for _, name := range memberParts {
		path := filepath.Join(dir, name)
		if strings.HasSuffix(name, ".db") {
			check(t, os.WriteFile(path, []byte(name), 0o600))
			continue
		}
		check(t, os.MkdirAll(path, 0o700))
		check(t, os.WriteFile(filepath.Join(path, "file"), []byte(name), 0o600))
	}
}

func TestUnfinishedInitIsCleaned(t *testing.T) {
	dir := t.TempDir()
	check(t, BeginInit(dir))
	makeParts(t, dir)
	check(t, SaveMembership(dir, Membership{Cluster: "c"}))
	check(t, os.WriteFile(filepath.Join(dir, "other"), nil, 0o600))
	check(t, BeginInit(dir)) // after a crash
	if got, want := names(t, dir), []string{UnfinishedFile, "other"}; !slices.Equal(got, want) {
		t.Errorf("a second init begins with %q, want %q", got, want)
	}
	makeParts(t, dir)
	check(t, AbandonInit(dir))
	if got, want := names(t, dir), []string{"other"}; !slices.Equal(got, want) {
		t.Errorf("an abandoned init leaves %q, want %q", got, want)
	}
	check(t, AbandonInit(dir)) // succeeds with nothing to remove
}

// BeginInit refuses to touch any part of a member's data unless UnfinishedFile exists.
func TestMemberIsNeverTouched(t *testing.T) {
	for _, part := range memberParts {
		t.Run(part, func(t *testing.T) {
			dir := t.TempDir()
			check(t, os.WriteFile(filepath.Join(dir, part), []byte("precious"), 0o600))
			err := BeginInit(dir)
			if err == nil || !strings.Contains(err.Error(), part) || !strings.Contains(err.Error(), membershipFile) {
				t.Fatalf("init over %s: %v", part, err)
			}
			if data, err := os.ReadFile(filepath.Join(dir, part)); err != nil || string(data) != "precious" {
				t.Errorf("init left %q, %v", data, err)
			}
			if got := names(t, dir); !slices.Equal(got, []string{part}) {
				t.Errorf("init left %q in the directory", got)
			}
		})
	}
}

// EndInit must remove the marker. Otherwise, if member.json were ever lost, the next initialization
// would delete the node's data.
func TestFinishedInitLeavesNoMark(t *testing.T) {
	dir := t.TempDir()
	check(t, BeginInit(dir))
	makeParts(t, dir)
	check(t, SaveMembership(dir, Membership{Cluster: "c"}))
	check(t, EndInit(dir))
	check(t, os.Remove(filepath.Join(dir, membershipFile)))
	if err := BeginInit(dir); err == nil {
		t.Error("init began over a finished one")
	}
	check(t, EndInit(dir)) // succeeds without a marker
}

func TestBeginInitNeedsItsMark(t *testing.T) {
	if err := BeginInit(filepath.Join(t.TempDir(), "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a directory: %v", err)
	}
}

func TestMembership(t *testing.T) {
	dir := t.TempDir()
	if _, err := LoadMembership(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before init: %v", err)
	}
	want := Membership{
		Cluster: "0123456789abcdef", Node: "n1", Address: "10.0.0.1:7000", Branch: "main", Joining: true,
		Peers: []rpc.MemberKey{{Name: "n2", Address: "10.0.0.2:7000", Key: [32]byte{1}}},
	}
	check(t, SaveMembership(dir, want))
	check(t, SaveMembership(dir, want)) // overwrites the file
	if got, err := LoadMembership(dir); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("loaded %+v, %v", got, err)
	}
	if got := names(t, dir); !slices.Equal(got, []string{membershipFile}) {
		t.Errorf("saving left %q", got)
	}
	info, err := os.Stat(filepath.Join(dir, membershipFile))
	check(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v", info.Mode())
	}
	check(t, os.WriteFile(filepath.Join(dir, membershipFile), []byte(`{"cluster":`), 0o600))
	if _, err := LoadMembership(dir); err == nil || !strings.Contains(err.Error(), membershipFile+" is damaged") {
		t.Errorf("cut short: %v", err)
	}
	if err := SaveMembership(filepath.Join(dir, "none"), want); err == nil {
		t.Error("saved into a directory that is not there")
	}
}

func TestLockDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	unlock, err := Lock(dir)
	check(t, err)
	info, err := os.Stat(dir)
	check(t, err)
	if info.Mode().Perm()&0o066 != 0 {
		t.Errorf("others may list the data directory: %v", info.Mode())
	}
	// A flock belongs to the open file, so a second Lock in this process behaves like one from
	// another process.
	if _, err := Lock(dir); err == nil || !strings.Contains(err.Error(), "data directory "+dir+" is in use by another jacod") {
		t.Errorf("a second lock: %v", err)
	}
	unlock()
	unlock, err = Lock(dir)
	check(t, err)
	unlock()
	file := filepath.Join(dir, "lock")
	if _, err := Lock(file); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("a file as data directory: %v", err)
	}
}
