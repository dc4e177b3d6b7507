package consensus

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// unusableLog returns a log with entry 1 whose database refuses every call, as it does without its mapping.
func unusableLog(t *testing.T) *boltLog {
	l, err := openBoltLog(filepath.Join(t.TempDir(), logFile))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	if err := errors.Join(l.StoreLog(&raft.Log{Index: 1, Data: []byte("first")}), l.db.Close()); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLogIsReopenedOnReadOnlyDisk(t *testing.T) {
	l := unusableLog(t)
	l.openFile = func(path string, flag int, mode os.FileMode) (*os.File, error) {
		if flag&os.O_RDWR != 0 {
			return nil, syscall.EROFS
		}
		return os.OpenFile(path, flag, mode)
	}
	for range 2 {
		var entry raft.Log
		if err := l.GetLog(1, &entry); err != nil || string(entry.Data) != "first" {
			t.Errorf("GetLog = %q, %v; want the entry", entry.Data, err)
		}
		if err := l.StoreLog(&raft.Log{Index: 2}); !errors.Is(err, syscall.EROFS) {
			t.Errorf("StoreLog = %v, want the file system's error", err)
		}
	}
	l.openFile = os.OpenFile
	if err := l.StoreLog(&raft.Log{Index: 2}); err != nil {
		t.Errorf("after the repair, StoreLog = %v", err)
	}
	if err := l.Close(); err != nil || l.StoreLog(&raft.Log{Index: 3}) == nil {
		t.Errorf("Close = %v, and the log must then refuse writes", err)
	}
}

func TestMissingLogIsNotCreatedAgain(t *testing.T) {
	l := unusableLog(t)
	if err := os.Remove(l.path); err != nil {
		t.Fatal(err)
	}
	if _, err := l.LastIndex(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("LastIndex = %v, want an error about the missing file", err)
	}
}
