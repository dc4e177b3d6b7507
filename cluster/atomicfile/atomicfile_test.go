package atomicfile

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

func TestWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.json")
	for _, text := range []string{"first", "second"} {
		if err := Write(path, []byte(text)); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(path)
		if err != nil || string(got) != text {
			t.Errorf("file contains %q, want %q: %v", got, text, err)
		}
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
		t.Errorf("left in the directory: %v, %v", left, err)
	}
}

// TestWriteFails checks that a failed Write leaves the directory unchanged.
func TestWriteFails(t *testing.T) {
	directory := t.TempDir()
	path := filepath.Join(directory, "here")
	if err := os.MkdirAll(filepath.Join(path, "something"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("x")); err == nil {
		t.Error("Write replaced a non-empty directory")
	}
	if left, err := os.ReadDir(directory); err != nil || len(left) != 1 {
		t.Errorf("left in the directory: %v, %v", left, err)
	}
	if err := Write(filepath.Join(directory, "none", "x"), nil); err == nil {
		t.Error("Write succeeded in a missing directory")
	}
}

// TestWritesAtOnce checks that concurrent writes never leave mixed content.
func TestWritesAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.json")
	var writers sync.WaitGroup
	for i := range 20 {
		writers.Go(func() {
			if err := Write(path, bytes.Repeat([]byte{byte('a' + i)}, 1000)); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	got, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(got, bytes.Repeat(got[:1], 1000)) {
		t.Errorf("file contains %q: %v", got, err)
	}
}
