package docker

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

// syncMarkFile is stored beside a volume's data, like markFile. It is a separate file, so that it can be
// removed on a full disk.
const syncMarkFile = "jaco-synced.json"

var _ engine.SyncMarks = (*Engine)(nil)

// SyncMark implements engine.SyncMarks.
func (e *Engine) SyncMark(ctx context.Context, name string) (mark time.Time, err error) {
	path, err := e.VolumePath(ctx, name)
	if err != nil {
		return mark, err
	}
	data, err := os.ReadFile(filepath.Join(filepath.Dir(path), syncMarkFile))
	if errors.Is(err, fs.ErrNotExist) {
		return mark, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &mark)
	}
	return mark, err
}

// SetSyncMark implements engine.SyncMarks.
func (e *Engine) SetSyncMark(ctx context.Context, name string, at time.Time) error {
	path, err := e.VolumePath(ctx, name)
	if err != nil {
		return err
	}
	path = filepath.Join(filepath.Dir(path), syncMarkFile)
	data, err := json.Marshal(at)
	if err == nil {
		err = atomicfile.Write(path, data)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(path))
	}
	return nil
}
