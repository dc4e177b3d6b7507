package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

const (
	choiceFile  = "choice.json"
	lockFile    = "lock"
	programName = "jacod"
)

// Store is the directory versions of a data directory: programs, each in a directory of its
// version, and the choice among them.
type Store struct {
	directory string
	disk      atomicfile.Disk
}

// NewStore returns the store of a data directory. It makes nothing.
func NewStore(dataDir string, disk atomicfile.Disk) *Store {
	return &Store{directory: filepath.Join(dataDir, datadir.VersionsDirectory), disk: disk}
}

// Program is the path of a version's program, whether it is there or not.
func (s *Store) Program(version string) string {
	return filepath.Join(s.directory, version, programName)
}

// Holds reports whether a path is that of one of its programs.
func (s *Store) Holds(path string) bool {
	return filepath.Dir(filepath.Dir(path)) == s.directory
}

// Load reads the choice. Without a file it is the installed program.
func (s *Store) Load() (Choice, error) {
	return datadir.LoadNote[Choice](s.directory, choiceFile)
}

// Change changes the choice. Several processes do, one at a time; after a loss of power
// there is the old one or the new one. Nothing is written when nothing has changed.
func (s *Store) Change(change func(*Choice)) (Choice, error) {
	if err := os.MkdirAll(s.directory, 0o700); err != nil {
		return Choice{}, fmt.Errorf("make the directory of versions: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(s.directory, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return Choice{}, fmt.Errorf("open the directory of versions: %w", err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return Choice{}, fmt.Errorf("lock the directory of versions: %w", err)
	}
	choice, err := s.Load()
	if err != nil {
		return choice, err
	}
	before, err := json.Marshal(choice)
	if err != nil {
		return choice, fmt.Errorf("encode the choice of a version: %w", err)
	}
	change(&choice)
	after, err := json.Marshal(choice)
	if err != nil {
		return choice, fmt.Errorf("encode the choice of a version: %w", err)
	}
	if string(before) == string(after) {
		return choice, nil
	}
	if err := s.disk.Write(filepath.Join(s.directory, choiceFile), append(datadir.WithVersion(after), '\n')); err != nil {
		return choice, fmt.Errorf("write %s: %w", filepath.Join(s.directory, choiceFile), err)
	}
	return choice, nil
}

// Prune removes all programs except those that the choice may still run and the versions in keep.
func (s *Store) Prune(keep ...string) error {
	choice, err := s.Load()
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(s.directory)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if name := entry.Name(); entry.IsDir() && name != choice.Version && name != choice.Before && !slices.Contains(keep, name) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.directory, name)))
		}
	}
	return err
}
