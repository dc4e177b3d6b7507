package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/fs/virtualfs"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/policy"
	"github.com/kopia/kopia/snapshot/upload"
)

const (
	// compressor is the fastest one that still halves text.
	compressor = "zstd-fastest"
	// flushAfter and flushFiles bound what is lost when a long run is ended, and the memory
	// that the list of what is new takes.
	flushAfter = 5 * time.Minute
	flushFiles = 50_000
	// draft is why a draft is incomplete: as such, kopia's own program takes it for no backup either.
	draft = "draft"
)

// rules are how files are saved. None of kopia's own apply: they would leave files out by a
// .kopiaignore, compress nothing, and join large files from parts, which Compare cannot follow.
func rules() *policy.Tree {
	p := *policy.DefaultPolicy
	p.CompressionPolicy.CompressorName = compressor
	p.UploadPolicy.ParallelUploadAboveSize = nil
	return policy.BuildTree(nil, &p)
}

func (w *worker) saveFiles(ctx context.Context, repository repo.Repository) ([]Snapshot, error) {
	root, err := openFolder(w.Directory)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	defer func() { _ = root.root.Close() }() // it was only read
	previous, err := w.previous(ctx, repository)
	if err != nil {
		return nil, as(ErrDamaged, fmt.Errorf("find the snapshot before: %w", err))
	}
	return w.save(ctx, repository, root, w.Labels.tags(), previous)
}

// previous are the snapshots whose files need not be read again where they are unchanged: the
// source's drafts, whatever their dates, and its last snapshot.
func (w *worker) previous(ctx context.Context, repository repo.Repository) ([]*snapshot.Manifest, error) {
	all, err := snapshot.ListSnapshots(ctx, repository, origin(w.Source))
	if err != nil {
		return nil, err
	}
	var found []*snapshot.Manifest
	var last *snapshot.Manifest
	for _, m := range snapshot.SortByTime(all, false) {
		switch {
		case m.IncompleteReason == draft:
			found = append(found, m)
		case m.IncompleteReason == "" && !m.StartTime.ToTime().After(w.Began):
			last = m
		}
	}
	if last != nil {
		found = append(found, last)
	}
	return found, nil
}

// dropDrafts removes the drafts among some snapshots.
func dropDrafts(ctx context.Context, writer repo.RepositoryWriter, among []*snapshot.Manifest) error {
	for _, m := range among {
		if m.IncompleteReason != draft {
			continue
		}
		if err := writer.DeleteManifest(ctx, m.ID); err != nil && !errors.Is(err, manifest.ErrNotFound) {
			return fmt.Errorf("remove draft %s: %w", m.ID, err)
		}
	}
	return nil
}

func (w *worker) saveStream(ctx context.Context, repository repo.Repository) ([]Snapshot, error) {
	file := virtualfs.StreamingFileFromReader(streamTag, w.data)
	tags := w.Labels.tags()
	tags[streamTag] = "yes"
	return w.save(ctx, repository, virtualfs.NewStaticDirectory("/", []fs.Entry{file}), tags, nil)
}

// save makes a snapshot of a directory, and keeps it when all of it could be read.
func (w *worker) save(ctx context.Context, repository repo.Repository, root fs.Directory, tags map[string]string, previous []*snapshot.Manifest) ([]Snapshot, error) {
	var saved *snapshot.Manifest
	var added atomic.Int64
	// What was written before a failure is of use to the next run.
	session := repo.WriteSessionOptions{Purpose: "save", FlushOnFailure: true, OnUpload: func(n int64) { added.Add(n) }}
	err := repo.WriteSession(ctx, repository, session, func(ctx context.Context, writer repo.RepositoryWriter) error {
		uploader := upload.NewUploader(writer)
		progress := &progress{flush: func() error { return writer.Flush(ctx) }, end: uploader.Cancel, flushed: time.Now()}
		uploader.Progress = progress
		uploader.DisableIgnoreRules = true
		uploader.ParallelUploads = runtime.GOMAXPROCS(0)
		// kopia's checkpoints would apply its own rules on which snapshots stay.
		uploader.CheckpointInterval = 0
		if w.Repair {
			uploader.ForceHashPercentage = 100
		}
		defer context.AfterFunc(ctx, uploader.Cancel)()
		m, err := uploader.Upload(ctx, root, rules(), origin(w.Source), previous...)
		if err := errors.Join(progress.failed(), context.Cause(ctx)); err != nil {
			return err
		}
		if err != nil {
			return fmt.Errorf("save: %w", err)
		}
		if m.IncompleteReason != "" {
			return fmt.Errorf("the snapshot is incomplete: %s", m.IncompleteReason)
		}
		if err := writer.Flush(ctx); err != nil { // for added to be right
			return fmt.Errorf("write to the repository: %w", err)
		}
		m.Tags, m.StartTime = tags, fs.UTCTimestampFromTime(cmp.Or(w.At, w.Began))
		m.StorageStats = &snapshot.StorageStats{NewData: snapshot.StorageUsageDetails{PackedContentBytes: added.Load()}}
		if w.Draft {
			m.IncompleteReason = draft
		}
		if _, err := snapshot.SaveSnapshot(ctx, writer, m); err != nil {
			return fmt.Errorf("save the snapshot: %w", err)
		}
		saved = m
		return dropDrafts(ctx, writer, previous)
	})
	if err == nil {
		err = w.target.explain(w.target.sync())
	}
	if err != nil {
		return nil, err
	}
	return []Snapshot{described(saved)}, nil
}

// progress is told by kopia how a run goes on. It writes out what is new from time to time,
// and ends the run with the first error that is none of a file that vanished.
type progress struct {
	upload.NullUploadProgress
	flush func() error
	end   func()

	mu      sync.Mutex // guards the fields below, and has one flush at a time
	flushed time.Time
	files   int // since then
	err     error
}

func (p *progress) failed() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// Error implements upload.Progress.
func (p *progress) Error(path string, err error, ignored bool) {
	if ignored || errors.Is(err, iofs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fail(fmt.Errorf("save %q: %w", decodeName(path), err))
}

func (p *progress) fail(err error) {
	if p.err == nil {
		p.err = err
		p.end()
	}
}

// HashedBytes implements upload.Progress.
func (p *progress) HashedBytes(int64) { p.maybeFlush(0) }

// FinishedFile implements upload.Progress.
func (p *progress) FinishedFile(string, error) { p.maybeFlush(1) }

func (p *progress) maybeFlush(files int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.files += files
	if p.err != nil || p.files < flushFiles && time.Since(p.flushed) < flushAfter {
		return
	}
	if err := p.flush(); err != nil {
		p.fail(fmt.Errorf("write to the repository: %w", err))
	}
	p.files, p.flushed = 0, time.Now()
}

var _ upload.Progress = (*progress)(nil)
