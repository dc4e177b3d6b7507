package agenttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
)

// table is a map that is safe for concurrent use. The zero value is empty.
type table[V any] struct {
	mu     sync.Mutex // guards the field below
	values map[string]V
}

func (t *table[V]) get(key string) V {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.values[key]
}

func (t *table[V]) set(key string, value V) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.values == nil {
		t.values = map[string]V{}
	}
	t.values[key] = value
}

func (t *table[V]) remove(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.values, key)
}

func (t *table[V]) clone() map[string]V {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.values)
}

func (t *table[V]) replace(values map[string]V) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.values = maps.Clone(values)
}

// list stores the last list that was saved.
type list[T any] struct {
	mu    sync.Mutex // guards the field below
	saved []T
}

func (l *list[T]) Load() ([]T, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.saved), nil
}

func (l *list[T]) Save(values []T) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.saved = slices.Clone(values)
	return nil
}

type confirmedCopies struct{ table[time.Time] }

func (c *confirmedCopies) Load() (map[string]time.Time, error) { return c.clone(), nil }

func (c *confirmedCopies) Save(volumes map[string]time.Time) error {
	c.replace(volumes)
	return nil
}

type specImages struct{ table[[]images.SpecImage] }

func (s *specImages) Load() ([]images.SpecImage, error) {
	return slices.Concat(slices.Collect(maps.Values(s.clone()))...), nil
}

func (s *specImages) Save(deployment string, records []images.SpecImage) error {
	s.set(deployment, slices.Clone(records))
	return nil
}

// replicaFiles stores the files of each replica. The paths that it returns do not exist.
type replicaFiles[T any] struct{ table[[]T] }

func (f *replicaFiles[T]) Put(replica string, files []T) (paths []string, err error) {
	f.set(replica, slices.Clone(files))
	for i := range files {
		paths = append(paths, fmt.Sprintf("/memory/%s/%d", replica, i))
	}
	return paths, nil
}

func (f *replicaFiles[T]) Remove(replica string) error {
	f.remove(replica)
	return nil
}

func (f *replicaFiles[T]) Replicas() ([]string, error) {
	return slices.Sorted(maps.Keys(f.clone())), nil
}

type lineFiles struct{ replicaFiles[agent.SecretFile] }

func (f *lineFiles) Read(replica string) ([]byte, error) {
	if files := f.get(replica); len(files) > 0 {
		return files[0].Data, nil
	}
	return nil, nil
}

// logFiles stores logs by container, and never expires them.
type logFiles struct{ table[*savedLog] }

type savedLog struct {
	agent.SavedLog
	lines []engine.LogLine
}

func (*logFiles) Since() time.Time { return time.Time{} }
func (*logFiles) Prune() error     { return nil }

func (f *logFiles) Save(about agent.SavedLog, read func(func(engine.LogLine) error) error) error {
	log := &savedLog{SavedLog: about}
	err := read(func(line engine.LogLine) error {
		log.lines = append(log.lines, line)
		log.First, log.Last = log.lines[0].Time, line.Time
		return nil
	})
	if err == nil && len(log.lines) > 0 {
		f.set(about.Container, log)
	}
	return err
}

func (f *logFiles) Saved(deployment string) (logs []agent.SavedLog, err error) {
	for _, log := range f.clone() {
		if log.Deployment == deployment {
			logs = append(logs, log.SavedLog)
		}
	}
	slices.SortFunc(logs, func(a, b agent.SavedLog) int { return a.First.Compare(b.First) })
	return logs, nil
}

func (f *logFiles) Read(_ context.Context, container string, since time.Time, send func(engine.LogLine) error) error {
	log := f.get(container)
	if log == nil {
		return engine.ErrNotFound
	}
	for _, line := range log.lines {
		if line.Time.Before(since) {
			continue
		}
		if err := send(line); err != nil {
			return err
		}
	}
	return nil
}

// SyncMarks implements engine.SyncMarks. The zero value has no marks.
type SyncMarks struct{ marks table[time.Time] }

// SyncMark implements engine.SyncMarks.
func (m *SyncMarks) SyncMark(_ context.Context, volume string) (time.Time, error) {
	return m.marks.get(volume), nil
}

// SetSyncMark implements engine.SyncMarks.
func (m *SyncMarks) SetSyncMark(_ context.Context, volume string, at time.Time) error {
	m.marks.set(volume, at)
	return nil
}

// Forget removes a volume's mark, as the removal of the volume does.
func (m *SyncMarks) Forget(volume string) { m.marks.remove(volume) }

// CopyFrom replaces all marks, as copying a disk does.
func (m *SyncMarks) CopyFrom(other *SyncMarks) { m.marks.replace(other.marks.clone()) }

// volumeMarks implements engine.DataEngine for volumes that have marks, but no files.
type volumeMarks struct{ table[engine.CopyMark] }

func (v *volumeMarks) VolumeMark(_ context.Context, volume string) (engine.CopyMark, error) {
	return v.get(volume), nil
}

func (v *volumeMarks) MarkVolume(_ context.Context, volume string, mark engine.CopyMark) error {
	v.set(volume, mark)
	return nil
}

func (*volumeMarks) VolumePath(context.Context, string) (string, error) {
	return "", errors.ErrUnsupported
}
func (*volumeMarks) Pause(context.Context, string) error   { return errors.ErrUnsupported }
func (*volumeMarks) Unpause(context.Context, string) error { return errors.ErrUnsupported }

func (*volumeMarks) Pipe(context.Context, string, []string, io.Reader, io.Writer) (int, string, error) {
	return 0, "", errors.ErrUnsupported
}
