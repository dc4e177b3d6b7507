package gitsync

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/jaco-sh/jaco/signing"
)

const (
	// debounce merges the file system events of one push into one wake-up. debounceCeiling limits
	// how long continuous events can delay the wake-up.
	debounce        = 20 * time.Millisecond
	debounceCeiling = 200 * time.Millisecond
)

// refWatcher calls its wake function when the refs of a local repository may have changed. The
// watcher is best effort: polling detects any changes that the watcher misses.
type refWatcher struct {
	repository Repository
	wake       func()
	logger     *slog.Logger

	mu      sync.Mutex // guards the fields below
	watcher *fsnotify.Watcher
	watched map[string]fs.FileInfo
}

func newRefWatcher(r Repository, wake func(), logger *slog.Logger) *refWatcher {
	return &refWatcher{repository: r, wake: wake, logger: logger}
}

// run processes file system events until ctx is done.
func (w *refWatcher) run(ctx context.Context) {
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		w.logger.Warn("cannot watch the repository, polling only", "error", err)
		return
	}
	w.setWatcher(watcher)
	defer w.setWatcher(nil)
	w.updateWatches()
	w.wake() // cover changes from before the watch started
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	defer timer.Stop()
	var first time.Time // time of the first event since the last wake-up
	for {
		select {
		case <-ctx.Done():
			return
		case event := <-watcher.Events:
			if !relevant(event.Name) {
				continue
			}
			if first.IsZero() {
				first = time.Now()
			}
			timer.Reset(min(debounce, max(0, debounceCeiling-time.Since(first))))
		case err := <-watcher.Errors:
			w.logger.Warn("the repository watcher lost events, checking for changes", "error", err)
			timer.Reset(debounce)
		case <-timer.C:
			first = time.Time{}
			w.updateWatches()
			w.wake()
		}
	}
}

// setWatcher replaces the watcher, which may be nil, and closes the previous watcher.
func (w *refWatcher) setWatcher(watcher *fsnotify.Watcher) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watcher != nil {
		_ = w.watcher.Close()
	}
	w.watcher, w.watched = watcher, make(map[string]fs.FileInfo)
}

// updateWatches adds a watch for each relevant directory that exists. It renews the watch of a
// directory that was replaced.
func (w *refWatcher) updateWatches() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watcher == nil {
		return
	}
	for _, dir := range w.directories() {
		info, err := os.Stat(dir)
		old := w.watched[dir]
		if err != nil || old != nil && !os.SameFile(old, info) {
			delete(w.watched, dir)
			if old != nil {
				_ = w.watcher.Remove(dir) // usually already removed together with the directory
			}
		}
		if err != nil || w.watched[dir] != nil {
			continue
		}
		if err := w.watcher.Add(dir); err == nil {
			w.watched[dir] = info
		} else if !errors.Is(err, fs.ErrNotExist) {
			w.logger.Warn("cannot watch a directory of the repository, polling only", "error", err)
		}
	}
}

// directories returns the directories to watch: the git directory (for packed-refs), each directory
// on the path to the branch's ref file, and the tag directories.
func (w *refWatcher) directories() []string {
	git, err := gitDirectory(w.repository.URL)
	if err != nil {
		// Watch the path and its parent, to notice when the repository is created or restored.
		return []string{w.repository.URL, filepath.Dir(w.repository.URL)}
	}
	dirs := []string{git}
	dir := git
	for part := range strings.SplitSeq("refs/heads/"+filepath.Dir(w.repository.Branch), "/") {
		if part == "." {
			break
		}
		dir = filepath.Join(dir, part)
		dirs = append(dirs, dir)
	}
	return append(dirs, tagDirectories(git)...)
}

// maxTagDirectories limits the number of watched tag directories. Polling detects changes in the
// rest.
const maxTagDirectories = 1000

// tagDirectories returns refs/tags and the existing directories of approval and request tags, at
// any depth. Approvals come first, so that other tags cannot use up the limit.
func tagDirectories(git string) []string {
	dirs := []string{filepath.Join(git, "refs", "tags")}
	prefixes := []string{strings.TrimPrefix(approveRefs, tagRefs)}
	for _, kind := range signing.RequestKinds() {
		prefixes = append(prefixes, string(kind.Action))
	}
	for _, prefix := range prefixes {
		root := filepath.Join(dirs[0], prefix)
		_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return fs.SkipDir // the directory does not exist, or was just removed
			case !entry.IsDir():
				return nil
			case len(dirs) == maxTagDirectories:
				return fs.SkipAll
			}
			dirs = append(dirs, path)
			return nil
		})
	}
	return dirs
}

// relevant reports whether a change to the file can affect refs. Lock files are ignored, because
// renaming a lock file into place causes a separate event.
func relevant(name string) bool {
	base := filepath.Base(name)
	switch base {
	case "objects", "logs", "index", "FETCH_HEAD", "ORIG_HEAD", "COMMIT_EDITMSG", "gc.pid":
		return false
	}
	return !strings.HasSuffix(base, ".lock")
}
