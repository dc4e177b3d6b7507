package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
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
	"github.com/kopia/kopia/snapshot/snapshotfs"
	"github.com/kopia/kopia/snapshot/upload"
	"golang.org/x/sys/unix"
)

const (
	// compressor is the fastest compressor that still halves the size of text.
	compressor = "zstd-fastest"
	// A save flushes after flushInterval or flushFiles, whichever comes first. This limits the work
	// that is lost if a long save is interrupted, and the memory for pending index entries.
	flushInterval = 5 * time.Minute
	flushFiles    = 50_000
	// draft is the IncompleteReason of a draft. Because a draft is incomplete, kopia's CLI does not
	// treat it as a backup either.
	draft = "draft"
	// flushedTag is the snapshot tag that records when the save began. The source's file system was
	// synced after that time. See reusable.
	flushedTag = "flushed"
	// timeGranularity is how far a file's modification time may lag behind the clock.
	timeGranularity = 2 * time.Second
)

// uploadPolicy returns kopia's policy for a save. Unlike the default policy, it compresses files.
// It also disables the parallel upload of large files in parts, because Compare could not reproduce
// the resulting IDs. The policy still honors .kopiaignore files, so worker.upload must disable the
// ignore rules.
func uploadPolicy() *policy.Tree {
	p := *policy.DefaultPolicy
	p.CompressionPolicy.CompressorName = compressor
	p.UploadPolicy.ParallelUploadAboveSize = nil
	return policy.BuildTree(nil, &p)
}

// save creates a snapshot of the requested directory or stream. It first repairs the repository if
// that was requested, or if the list of snapshots is damaged. For a draft, it fills the draftState.
func (w *worker) save(ctx context.Context, repository repo.DirectRepository, state *draftState) ([]Snapshot, error) {
	last, unfinished, err := w.previous(ctx, repository)
	repair := w.Repair || w.target.isDamage(ctx, err)
	if repair {
		if err := w.repair(ctx, repository); err != nil {
			return nil, fmt.Errorf("repair the repository: %w", err)
		}
		last, unfinished, err = w.previous(ctx, repository)
	}
	if err != nil {
		return nil, err
	}
	p := pass{tags: w.Labels.tags(), obsolete: unfinished}
	if w.Task == saveStream {
		p.root, p.tags[streamTag] = virtualfs.NewStaticDirectory("/", []fs.Entry{newStreamFile(w.data)}), "yes"
		return w.store(ctx, repository, p)
	}
	if w.Capture != nil {
		return w.saveCapture(ctx, repository, p)
	}
	tree, err := w.scanSource(ctx)
	if err != nil {
		return nil, err
	}
	defer tree.close()
	p.setFiles(tree, w.Began.UTC().Format(time.RFC3339Nano))
	// tmpfs never writes pages back, so it never updates the times of memory-mapped files.
	hasReliableTimes := fileSystemType(w.Directory) != unix.TMPFS_MAGIC
	if !repair && hasReliableTimes {
		p.reuse, tree.rereadFrom = reusable(last, unfinished)
	}
	if w.Draft {
		state.Hashes = map[string][]uint64{}
		tree.hashes = &hashRecorder{hashes: state.Hashes}
		if hasReliableTimes {
			state.CompleteBefore = w.Began.Add(-timeGranularity)
			tree.hashes.changedFrom = w.Began.Add(-activeWindow)
		}
	}
	return w.store(ctx, repository, p)
}

// scanSource flushes and lists the files to save. See reusable for the purpose of the flush.
func (w *worker) scanSource(ctx context.Context) (*scannedTree, error) {
	if !w.WritersStopped {
		if err := syncFileSystem(w.Directory); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
	}
	spool, err := createSpool(w.State)
	if err != nil {
		return nil, err
	}
	scanned, err := newScanner(spool).scan(ctx, w.Directory, w.FileName)
	if err != nil {
		return nil, errors.Join(err, spool.Close())
	}
	return openScannedTree(w.Directory, spool, scanned)
}

// saveCapture creates a snapshot from a draft and the spool of Draft.Capture.
func (w *worker) saveCapture(ctx context.Context, repository repo.Repository, p pass) ([]Snapshot, error) {
	at := slices.IndexFunc(p.obsolete, func(m *snapshot.Manifest) bool { return string(m.ID) == w.Capture.Draft })
	if at < 0 {
		return nil, errors.New("another save of the same data has removed the draft; the next backup starts again")
	}
	uploaded := p.obsolete[at]
	spool, err := os.Open(w.Capture.Spool)
	if err != nil {
		return nil, fmt.Errorf("open the captured changes: %w", err)
	}
	tree, err := openScannedTree(w.Directory, spool, w.Capture.Scanned)
	if err != nil {
		return nil, err
	}
	defer tree.close()
	tree.draft = snapshotfs.EntryFromDirEntry(repository, uploaded.RootEntry)
	p.setFiles(tree, uploaded.Tags[flushedTag])
	p.reuse = []*snapshot.Manifest{uploaded}
	return w.store(ctx, repository, p)
}

// previous returns the source's latest complete snapshot, which may be nil. It also returns the
// source's drafts and checkpoints.
func (w *worker) previous(ctx context.Context, repository repo.Repository) (last *snapshot.Manifest, unfinished []*snapshot.Manifest, err error) {
	all, err := snapshot.ListSnapshots(ctx, repository, sourceInfo(w.Source))
	if err != nil {
		return nil, nil, wrapAs(ErrDamaged, fmt.Errorf("find the previous snapshot: %w", err))
	}
	for _, m := range snapshot.SortByTime(all, false) {
		switch {
		case m.RootEntry == nil:
		case m.IncompleteReason == draft, m.IncompleteReason == upload.IncompleteReasonCheckpoint:
			unfinished = append(unfinished, m)
		case m.IncompleteReason == "" && !m.StartTime.ToTime().After(w.Began):
			last = m
		}
	}
	return last, unfinished, nil
}

// reusable returns the earlier snapshots from which unchanged files can be copied without reading
// them. Files modified at or after rereadFrom must be read anyway.
//
// Linux updates the modification time of a memory-mapped file only when a clean page is written. An
// unchanged time therefore proves unchanged content only under two conditions: the file was flushed
// before the earlier snapshot read it, and it was not modified after that flush. Snapshots made
// without a flush are not reused.
func reusable(last *snapshot.Manifest, unfinished []*snapshot.Manifest) (reuse []*snapshot.Manifest, rereadFrom time.Time) {
	candidates := slices.Clone(unfinished)
	// A draft covers all files and is newer than the last snapshot.
	if last != nil && !slices.ContainsFunc(unfinished, func(m *snapshot.Manifest) bool { return m.IncompleteReason == draft }) {
		candidates = append(candidates, last)
	}
	for _, m := range candidates {
		flushed, err := time.Parse(time.RFC3339Nano, m.Tags[flushedTag])
		if err != nil {
			continue
		}
		if from := flushed.Add(-timeGranularity); len(reuse) == 0 || from.Before(rereadFrom) {
			rereadFrom = from
		}
		reuse = append(reuse, m)
	}
	return reuse, rereadFrom
}

// pass is the input of one upload.
type pass struct {
	root     fs.Directory
	tags     map[string]string
	reuse    []*snapshot.Manifest // see reusable
	obsolete []*snapshot.Manifest // drafts and checkpoints to remove after success
}

// setFiles makes the pass upload scanned files. The parameter flushed is the value of flushedTag.
func (p *pass) setFiles(tree *scannedTree, flushed string) {
	p.root = tree.top()
	p.tags[flushedTag] = flushed
	var size int64
	for _, part := range tree.Attributes {
		size += part.Length
	}
	if size > 0 {
		p.tags[attributesTag] = strconv.FormatInt(size, 10)
	}
}

// store uploads a directory and stores its snapshot. After any read or write error, no snapshot is
// stored.
func (w *worker) store(ctx context.Context, repository repo.Repository, p pass) ([]Snapshot, error) {
	var saved *snapshot.Manifest
	var added atomic.Int64
	// Flush even after a failure, so that the next save can reuse the uploaded data.
	session := repo.WriteSessionOptions{Purpose: "save", FlushOnFailure: true, OnUpload: func(n int64) { added.Add(n) }}
	err := repo.WriteSession(ctx, repository, session, func(ctx context.Context, writer repo.RepositoryWriter) error {
		m, checkpoint, err := w.upload(ctx, writer, p)
		if err != nil {
			return err
		}
		if err := writer.Flush(ctx); err != nil { // flush first, so that the count of added bytes is final
			return fmt.Errorf("write to the repository: %w", err)
		}
		if err := w.target.failure(); err != nil { // kopia ignores some read errors
			return err
		}
		m.Tags, m.StartTime = p.tags, fs.UTCTimestampFromTime(cmp.Or(w.At, w.Began))
		m.StorageStats = &snapshot.StorageStats{NewData: snapshot.StorageUsageDetails{PackedContentBytes: added.Load()}}
		if w.Draft {
			m.IncompleteReason = draft
		}
		if _, err := snapshot.SaveSnapshot(ctx, writer, m); err != nil {
			return fmt.Errorf("save the snapshot: %w", err)
		}
		saved = m
		if checkpoint != "" {
			err = writer.DeleteManifest(ctx, checkpoint)
		}
		for _, old := range p.obsolete {
			err = errors.Join(err, writer.DeleteManifest(ctx, old.ID))
		}
		return err
	})
	if err == nil {
		err = w.target.explain(w.target.sync())
	}
	if err != nil {
		return nil, err
	}
	return []Snapshot{snapshotFromManifest(saved)}, nil
}

// upload runs kopia's uploader. It returns the complete snapshot, which the caller must still
// store, and the ID of the latest checkpoint, if any.
func (w *worker) upload(ctx context.Context, writer repo.RepositoryWriter, p pass) (*snapshot.Manifest, manifest.ID, error) {
	checkpoints := &checkpointWriter{RepositoryWriter: writer}
	uploader := upload.NewUploader(checkpoints)
	progress := &progress{flush: func() error { return writer.Flush(ctx) }, end: uploader.Cancel, flushed: time.Now()}
	uploader.Progress = progress
	uploader.DisableIgnoreRules = true
	uploader.ParallelUploads = runtime.GOMAXPROCS(0)
	uploader.CheckpointInterval, uploader.CheckpointLabels = w.Checkpoint, p.tags
	defer context.AfterFunc(ctx, uploader.Cancel)()
	m, err := uploader.Upload(ctx, p.root, uploadPolicy(), sourceInfo(w.Source), p.reuse...)
	checkpoint := checkpoints.finish()
	if err := errors.Join(progress.failed(), context.Cause(ctx)); err != nil {
		return nil, "", err
	}
	if err != nil {
		return nil, "", fmt.Errorf("save: %w", err)
	}
	if m.IncompleteReason != "" {
		return nil, "", fmt.Errorf("the snapshot is incomplete: %s", m.IncompleteReason)
	}
	return m, checkpoint, nil
}

// progress receives kopia's upload callbacks. It flushes the repository periodically, and cancels
// the upload at the first error other than a deleted file.
type progress struct {
	upload.NullUploadProgress
	flush func() error
	end   func()

	mu      sync.Mutex // guards the fields below, and serializes flushes
	flushed time.Time
	files   int // files since the last flush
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
	if p.err != nil || p.files < flushFiles && time.Since(p.flushed) < flushInterval {
		return
	}
	if err := p.flush(); err != nil {
		p.fail(fmt.Errorf("write to the repository: %w", err))
	}
	p.files, p.flushed = 0, time.Now()
}

var _ upload.Progress = (*progress)(nil)
