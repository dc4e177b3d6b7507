package diskstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// The results of checking segments are stored as empty files in the index directory, so that they
// outlast a restart.

func (d *DiskSegments) damageMarkPath(s cluster.Segment) string {
	return filepath.Join(d.dir, "index", s.FileName()+".damaged")
}

func (d *DiskSegments) scrubMarkPath() string { return filepath.Join(d.dir, "index", "scrubbed") }

// Path returns the path of a segment's file, or "" if the store has no such file.
func (d *DiskSegments) Path(s cluster.Segment) (found string) {
	if d.withFile(s, func(path string) error {
		found = path
		_, err := os.Stat(path)
		return err
	}) != nil {
		return ""
	}
	return found
}

// MarkDamaged records that a segment's file is damaged.
func (d *DiskSegments) MarkDamaged(s cluster.Segment) error {
	if err := createMark(d.damageMarkPath(s)); err != nil {
		return fmt.Errorf("record the damage of %s: %w", s, err)
	}
	return nil
}

// MarkIntact undoes MarkDamaged. It does nothing if the segment is not marked.
func (d *DiskSegments) MarkIntact(s cluster.Segment) error {
	if !d.MarkedDamaged(s) {
		return nil
	}
	if err := os.Remove(d.damageMarkPath(s)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("record the repair of %s: %w", s, err)
	}
	return nil
}

// MarkedDamaged reports whether the segment is marked as damaged. It does not read the segment.
func (d *DiskSegments) MarkedDamaged(s cluster.Segment) bool {
	_, err := os.Stat(d.damageMarkPath(s))
	return err == nil
}

// SetScrubTime records when the latest check of all files started.
func (d *DiskSegments) SetScrubTime(at time.Time) error {
	err := createMark(d.scrubMarkPath())
	if err == nil {
		err = os.Chtimes(d.scrubMarkPath(), at, at)
	}
	if err != nil {
		return fmt.Errorf("record the time of the history check: %w", err)
	}
	return nil
}

// ScrubTime returns the time of the latest SetScrubTime, or the zero time if it is unknown.
func (d *DiskSegments) ScrubTime() time.Time {
	info, err := os.Stat(d.scrubMarkPath())
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

func createMark(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o600)
}
