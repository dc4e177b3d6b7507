// Package logfiles stores the logs of removed containers in a directory.
//
// Each file holds the log of one container and is written atomically. It is a sequence of gzip
// members, so zcat can read it. The first line is a JSON header that identifies the container. The
// other lines use the Kubernetes CRI log format: time, stream, the tag F and the text.
//
// Retention is limited by age, by size per container and by total size. The oldest logs are removed
// first. No logs are added while the disk is nearly full. An unreadable file does not affect other
// files, and is removed when it expires.
//
// Logs may contain secrets, so only the owner can access the directory and its files.
package logfiles

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

// Config holds the retention limits.
type Config struct {
	// Age is how long a line is kept after it was written.
	Age time.Duration
	// Container limits the disk usage of one container's log, and Total limits the usage of all
	// logs. Both are in bytes.
	Container, Total int64
	// Clock returns the current time. DefaultConfig uses time.Now.
	Clock func() time.Time
	// Full reports whether the disk that holds directory is nearly full. DefaultConfig uses a
	// threshold of 90%.
	Full func(directory string) (bool, error)
}

// DefaultConfig returns limits that keep logs for one day. The limit per container fits the 30 MiB
// that the engine keeps by default, which compress to about 3 MiB.
func DefaultConfig() Config {
	return Config{Age: 24 * time.Hour, Container: 8 << 20, Total: 512 << 20, Clock: time.Now, Full: isDiskFull}
}

// Directory stores logs in a directory. No other writer may use that directory.
type Directory struct {
	path string
	cfg  Config

	mu   sync.Mutex // guards logs; held while files are added or removed
	logs map[string]entry
}

// entry describes one log file.
type entry struct {
	agent.SavedLog       // Deployment is empty if the file is unreadable
	size           int64 // file size in bytes
}

var _ agent.LogFiles = (*Directory)(nil)

// A log's file name is its container ID followed by the constant suffix. minFileSize is the disk
// usage that is assumed for a smaller file.
const (
	suffix      = ".log.gz"
	minFileSize = 4096
)

// New returns a Directory for an absolute path. It does not access the disk.
func New(path string, cfg Config) *Directory { return &Directory{path: path, cfg: cfg} }

// Since implements agent.LogFiles.
func (d *Directory) Since() time.Time { return d.cfg.Clock().Add(-d.cfg.Age) }

func (d *Directory) file(container string) string { return filepath.Join(d.path, container+suffix) }

// Save implements agent.LogFiles.
func (d *Directory) Save(log agent.SavedLog, read func(func(engine.LogLine) error) error) error {
	if !filepath.IsLocal(log.Container) || filepath.Base(log.Container) != log.Container || log.Container == "." {
		return fmt.Errorf("save a log: invalid container ID %q", log.Container)
	}
	if d.cfg.Total <= 0 || d.cfg.Container <= 0 || d.cfg.Age <= 0 {
		return nil
	}
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return fmt.Errorf("save a log: %w", err)
	}
	if short, err := d.cfg.Full(d.path); err != nil || short {
		return err
	}
	p := newPacker(int(min(d.cfg.Container, d.cfg.Total)))
	if err := read(p.add); err != nil {
		return err
	}
	data, err := p.pack(&log)
	if err != nil || data == nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.loadLocked(); err != nil {
		return err
	}
	// Skip fsync, so that removing a container does not wait for the disk. A power failure may lose
	// the log.
	disk := atomicfile.Disk{Sync: func(*os.File) error { return nil }}
	if err := disk.Write(d.file(log.Container), data); err != nil {
		return fmt.Errorf("save a log: %w", err)
	}
	d.logs[log.Container] = entry{log, int64(len(data))}
	return d.pruneLocked()
}

// Saved implements agent.LogFiles.
func (d *Directory) Saved(deployment string) ([]agent.SavedLog, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.loadLocked(); err != nil {
		return nil, err
	}
	var out []agent.SavedLog
	since := d.Since()
	for _, e := range d.logs {
		if e.Deployment == deployment && e.Last.After(since) {
			out = append(out, e.SavedLog)
		}
	}
	slices.SortFunc(out, func(a, b agent.SavedLog) int {
		return cmp.Or(a.First.Compare(b.First), cmp.Compare(a.Container, b.Container))
	})
	return out, nil
}

// Prune implements agent.LogFiles.
func (d *Directory) Prune() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.loadLocked(); err != nil {
		return err
	}
	return d.pruneLocked()
}

// loadLocked indexes the logs in the directory and deletes all other files there. After the first
// successful call, later calls return immediately.
func (d *Directory) loadLocked() error {
	if d.logs != nil {
		return nil
	}
	files, err := os.ReadDir(d.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list saved logs: %w", err)
	}
	logs := make(map[string]entry, len(files))
	for _, file := range files {
		container, ok := strings.CutSuffix(file.Name(), suffix)
		if !ok { // a temporary file from an interrupted write
			if err := os.RemoveAll(filepath.Join(d.path, file.Name())); err != nil {
				return fmt.Errorf("remove a partially written log: %w", err)
			}
			continue
		}
		info, err := file.Info()
		if err != nil {
			continue // removed since it was listed
		}
		e := entry{size: info.Size()}
		if e.SavedLog, err = readHeader(d.file(container)); err != nil || e.Container != container {
			e.SavedLog = agent.SavedLog{Last: info.ModTime()}
		}
		logs[container] = e
	}
	d.logs = logs
	return nil
}

// pruneLocked removes expired logs, and then the oldest logs until the rest fit the total limit.
func (d *Directory) pruneLocked() error {
	var total int64
	for _, e := range d.logs {
		total += max(e.size, minFileSize)
	}
	since := d.Since()
	byAge := slices.SortedFunc(maps.Keys(d.logs), func(a, b string) int {
		return cmp.Or(d.logs[a].Last.Compare(d.logs[b].Last), cmp.Compare(a, b))
	})
	var errs []error
	for _, container := range byAge {
		e := d.logs[container]
		if e.Last.After(since) && total <= d.cfg.Total {
			break
		}
		if err := os.RemoveAll(d.file(container)); err != nil {
			errs = append(errs, fmt.Errorf("remove a saved log: %w", err))
			continue
		}
		total -= max(e.size, minFileSize)
		delete(d.logs, container)
	}
	return errors.Join(errs...)
}

// fullThreshold is the used fraction at which a disk counts as full. Image cleanup uses the same
// threshold.
const fullThreshold = 0.9

// isDiskFull is the default for Config.Full. Like df, it does not count space that is reserved for
// root as available.
func isDiskFull(directory string) (bool, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(directory, &stat); err != nil {
		return false, fmt.Errorf("check the disk of %s: %w", directory, err)
	}
	used := float64(stat.Blocks - stat.Bfree)
	return used >= fullThreshold*(used+float64(stat.Bavail)), nil
}
