// Package logfiles keeps the logs of containers that are gone, in a directory.
//
// Its rules:
//
//   - A file is a container's log, and is written whole. It is a series of gzip members, which
//     zcat reads: a first line that says whose log it is, and then each line as Kubernetes'
//     runtimes write it: time, stream, the tag F, text.
//   - What is kept is bounded in time, for each container and as a whole; the oldest logs go
//     first. While the disk is short of room nothing is added.
//   - A log may hold secrets, as it does with the engine: directory and files are their owner's.
//   - A file that cannot be read harms no other one, and goes when it is old.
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
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

// Config bounds what is kept.
type Config struct {
	// Age is for how long a line is kept after it was written.
	Age time.Duration
	// Container and Total are the most that one log, and all of them, take on the disk, bytes.
	Container, Total int64
	// Clock is the time; default time.Now.
	Clock func() time.Time
	// Full says that the disk of a directory is short of room. Default: from 90 % on.
	Full func(directory string) (bool, error)
}

// DefaultConfig keeps a day, of a container what the engine has of it by default: 30 MiB of
// text are some 3 MiB here.
func DefaultConfig() Config {
	return Config{Age: 24 * time.Hour, Container: 8 << 20, Total: 512 << 20, Clock: time.Now, Full: full}
}

// Directory keeps logs in a directory, which nobody else writes to.
type Directory struct {
	path string
	cfg  Config

	mu   sync.Mutex // guards the field below, and is held while files come and go
	logs map[string]entry
}

// entry is a file.
type entry struct {
	agent.SavedLog       // without a deployment where the file cannot be read
	size           int64 // on the disk
}

var _ agent.LogFiles = (*Directory)(nil)

// suffix ends the names of logs, which are the containers' ids. block is what the smallest file
// takes on a disk.
const (
	suffix = ".log.gz"
	block  = 4096
)

// New returns the logs at an absolute path. Nothing is made or read before the first call.
func New(path string, cfg Config) *Directory { return &Directory{path: path, cfg: cfg} }

// Since implements agent.LogFiles.
func (d *Directory) Since() time.Time { return d.cfg.Clock().Add(-d.cfg.Age) }

func (d *Directory) file(container string) string { return filepath.Join(d.path, container+suffix) }

// Save implements agent.LogFiles.
func (d *Directory) Save(log agent.SavedLog, read func(func(agent.LogLine) error) error) error {
	if !filepath.IsLocal(log.Container) || filepath.Base(log.Container) != log.Container || log.Container == "." {
		return fmt.Errorf("save a log: %q is no container", log.Container)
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
	// Without fsync: a removal does not wait for the disk, and a power cut may take a log.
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

// loadLocked looks once at what an earlier process left.
func (d *Directory) loadLocked() error {
	if d.logs != nil {
		return nil
	}
	files, err := os.ReadDir(d.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("look for saved logs: %w", err)
	}
	logs := make(map[string]entry, len(files))
	for _, file := range files {
		container, ok := strings.CutSuffix(file.Name(), suffix)
		if !ok { // it was being written when the process ended
			if err := os.RemoveAll(filepath.Join(d.path, file.Name())); err != nil {
				return fmt.Errorf("remove half a log: %w", err)
			}
			continue
		}
		info, err := file.Info()
		if err != nil {
			continue // it went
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

// pruneLocked removes what is too old, and then the oldest until the rest has room.
func (d *Directory) pruneLocked() error {
	var total int64
	for _, e := range d.logs {
		total += max(e.size, block)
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
		total -= max(e.size, block)
		delete(d.logs, container)
	}
	return errors.Join(errs...)
}
