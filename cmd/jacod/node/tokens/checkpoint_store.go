package tokens

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// checkpointStore keeps the compressed checkpoints of join tokens, each in a file that is named
// after the checkpoint's hash. It is safe for concurrent use.
type checkpointStore struct {
	directory string

	mu      sync.Mutex       // guards issuing, and serializes changes of the directory
	issuing map[[32]byte]int // checkpoints whose tokens may not be in the cluster state yet
}

func newCheckpointStore(directory string) *checkpointStore {
	return &checkpointStore{directory: directory, issuing: map[[32]byte]int{}}
}

func (s *checkpointStore) path(hash [32]byte) string {
	return filepath.Join(s.directory, hex.EncodeToString(hash[:])+".json.gz")
}

// put stores a compressed checkpoint.
func (s *checkpointStore) put(hash [32]byte, compressed []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := os.MkdirAll(s.directory, 0o700)
	if err == nil {
		err = atomicfile.Write(s.path(hash), compressed)
	}
	if err != nil {
		return fmt.Errorf("store the token's checkpoint: %w", err)
	}
	return nil
}

// hold protects a checkpoint from prune until release is called.
func (s *checkpointStore) hold(hash [32]byte) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.issuing[hash]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.issuing[hash]--; s.issuing[hash] == 0 {
			delete(s.issuing, hash)
		}
	}
}

// open opens a compressed checkpoint. The error wraps rpc.ErrNotFound if the file does not exist.
func (s *checkpointStore) open(hash [32]byte) (io.ReadCloser, error) {
	file, err := os.Open(s.path(hash))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the token's checkpoint: %w", rpc.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	return file, nil
}

// verify returns an error unless the store has an intact copy of a checkpoint.
func (s *checkpointStore) verify(hash [32]byte) error {
	file, err := s.open(hash)
	if err != nil {
		return err
	}
	defer file.Close()
	return rpc.DecompressCheckpoint(io.Discard, file, hash)
}

// prune deletes every file except the checkpoints that are held or that needed returns. It calls
// needed with the store locked, so that a hold cannot end between that call and the deletion.
func (s *checkpointStore) prune(needed func() [][32]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := map[string]bool{}
	for _, hash := range needed() {
		keep[s.path(hash)] = true
	}
	for hash := range s.issuing {
		keep[s.path(hash)] = true
	}
	entries, err := os.ReadDir(s.directory)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if path := filepath.Join(s.directory, entry.Name()); !keep[path] {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}
