package consensus

import (
	"errors"
	"os"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// boltLog is the file that stores the raft log. If the file system turns read-only just as the file grows, bbolt
// loses its memory mapping, and every later call fails, including reads. boltLog then opens the file again. It opens it
// for reading only until the file system accepts writes.
type boltLog struct {
	path     string
	openFile func(string, int, os.FileMode) (*os.File, error)

	mu       sync.RWMutex // held for reading during each call of db
	db       *raftboltdb.BoltStore
	readOnly error // why db could not be opened for writing, or nil
	closed   bool
}

// openBoltLog opens or creates the file.
func openBoltLog(path string) (*boltLog, error) {
	l := &boltLog{path: path, openFile: os.OpenFile}
	var err error
	l.db, err = l.open(bbolt.Options{})
	return l, err
}

func (l *boltLog) open(options bbolt.Options) (*raftboltdb.BoltStore, error) {
	options.Timeout, options.NoFreelistSync, options.FreelistType = openTimeout, true, bbolt.FreelistMapType
	return raftboltdb.New(raftboltdb.Options{Path: l.path, BoltOptions: &options})
}

// use calls op, and calls it again if the file had to be reopened.
func (l *boltLog) use(op func(*raftboltdb.BoltStore) error) error {
	for reopened := false; ; reopened = true {
		l.mu.RLock()
		db, readOnly := l.db, l.readOnly
		err := op(db)
		l.mu.RUnlock()
		switch unusable := errors.Is(err, berrors.ErrInvalidMapping) || errors.Is(err, berrors.ErrDatabaseReadOnly) || errors.Is(err, berrors.ErrDatabaseNotOpen); {
		case !unusable || reopened && readOnly == nil:
			return err
		case reopened:
			return readOnly
		}
		l.reopen(db)
	}
}

// reopen replaces an unusable database, unless another goroutine has done so.
func (l *boltLog) reopen(unusable *raftboltdb.BoltStore) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.db != unusable || l.closed {
		return
	}
	_ = unusable.Close() // every acknowledged write is on the disk already
	existing := func(path string, flag int, mode os.FileMode) (*os.File, error) {
		return l.openFile(path, flag&^os.O_CREATE, mode) // an empty log would forget this node's vote
	}
	db, err := l.open(bbolt.Options{OpenFile: existing})
	if l.readOnly = err; err != nil {
		db, err = l.open(bbolt.Options{OpenFile: existing, ReadOnly: true})
	}
	if err == nil {
		l.db = db
	}
}

// Close closes the file for good.
func (l *boltLog) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	return l.db.Close()
}

// FirstIndex implements raft.LogStore.
func (l *boltLog) FirstIndex() (index uint64, err error) {
	err = l.use(func(db *raftboltdb.BoltStore) error { index, err = db.FirstIndex(); return err })
	return index, err
}

// LastIndex implements raft.LogStore.
func (l *boltLog) LastIndex() (index uint64, err error) {
	err = l.use(func(db *raftboltdb.BoltStore) error { index, err = db.LastIndex(); return err })
	return index, err
}

// GetLog implements raft.LogStore.
func (l *boltLog) GetLog(index uint64, entry *raft.Log) error {
	return l.use(func(db *raftboltdb.BoltStore) error { return db.GetLog(index, entry) })
}

// StoreLog implements raft.LogStore.
func (l *boltLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *boltLog) StoreLogs(entries []*raft.Log) error {
	return l.use(func(db *raftboltdb.BoltStore) error { return db.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore.
func (l *boltLog) DeleteRange(first, last uint64) error {
	return l.use(func(db *raftboltdb.BoltStore) error { return db.DeleteRange(first, last) })
}

// Set implements raft.StableStore.
func (l *boltLog) Set(key, value []byte) error {
	return l.use(func(db *raftboltdb.BoltStore) error { return db.Set(key, value) })
}

// Get implements raft.StableStore.
func (l *boltLog) Get(key []byte) (value []byte, err error) {
	err = l.use(func(db *raftboltdb.BoltStore) error { value, err = db.Get(key); return err })
	return value, err
}

// SetUint64 implements raft.StableStore.
func (l *boltLog) SetUint64(key []byte, value uint64) error {
	return l.use(func(db *raftboltdb.BoltStore) error { return db.SetUint64(key, value) })
}

// GetUint64 implements raft.StableStore.
func (l *boltLog) GetUint64(key []byte) (value uint64, err error) {
	err = l.use(func(db *raftboltdb.BoltStore) error { value, err = db.GetUint64(key); return err })
	return value, err
}
