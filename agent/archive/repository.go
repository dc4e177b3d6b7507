package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/format"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/snapshot"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

const (
	// user is the same everywhere: what kopia lets its owner alone do, the lock guards here.
	user = "jaco"
	// hash and splitter are for new repositories. Pieces of 1 MiB on average keep the
	// snapshots of a database small, which changes here and there.
	hash     = "BLAKE3-256-128"
	splitter = "DYNAMIC-1M-BUZHASH"
	// unused is after how long without use the cache of a repository is removed.
	unused = 30 * 24 * time.Hour
	// streamTag is the tag of snapshots that hold a stream, and the name of its only file.
	streamTag = "stream"
)

// open opens the repository, which is made where that is asked for and there is none.
func (w *worker) open(ctx context.Context, make bool) (repo.DirectRepository, error) {
	if err := w.target.connect(ctx, make); err != nil {
		return nil, err
	}
	if err := w.ensure(ctx, make); err != nil {
		return nil, err
	}
	file, err := w.configure()
	if err != nil {
		return nil, err
	}
	// What kopia opens by the name in its configuration is the target that is open already.
	blob.AddSupportedStorage(storageType, struct{}{}, func(context.Context, *struct{}, bool) (blob.Storage, error) { return w.target, nil })
	opened, err := repo.Open(ctx, file, w.Place.Password, &repo.Options{DisableRepositoryLog: true})
	if errors.Is(err, repo.ErrInvalidPassword) {
		return nil, ErrPassword
	}
	if err != nil {
		return nil, as(ErrDamaged, fmt.Errorf("open repository: %w", err))
	}
	direct, ok := opened.(repo.DirectRepository)
	if !ok {
		return nil, fmt.Errorf("the repository is a %T", opened)
	}
	// To make a key of the password took 64 MiB, which would be the measure for all that follows.
	debug.FreeOSMemory()
	return direct, nil
}

// ensure sees to it that there is a repository. One node at a time makes it: a second one
// would replace the keys that the first has begun to encrypt with.
func (w *worker) ensure(ctx context.Context, make bool) error {
	for {
		_, err := w.target.GetMetadata(ctx, format.KopiaRepositoryBlobID)
		if !errors.Is(err, blob.ErrBlobNotFound) {
			return err
		}
		if !make {
			return fmt.Errorf("%w: %s", ErrNoRepository, w.Place)
		}
		err = withLock(ctx, w.target, "create", func(ctx context.Context) error {
			err := repo.Initialize(ctx, w.target, &repo.NewRepositoryOptions{
				BlockFormat:  format.ContentFormat{Hash: hash},
				ObjectFormat: format.ObjectFormat{Splitter: splitter},
			}, w.Place.Password)
			if errors.Is(err, repo.ErrAlreadyInitialized) {
				return nil
			}
			return err
		})
		if err == nil {
			return nil
		}
		if !errors.Is(err, errLocked) {
			return fmt.Errorf("make the repository: %w", err)
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

// configure writes kopia's configuration, with a cache for each repository, and returns its name.
func (w *worker) configure() (string, error) {
	id := sha256.Sum256([]byte(w.Place.String()))
	directory := filepath.Join(w.State, hex.EncodeToString(id[:8]))
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return "", fmt.Errorf("make directory for the cache: %w", err)
	}
	caching := &content.CachingOptions{
		CacheDirectory:         filepath.Join(directory, "cache"),
		MetadataCacheSizeBytes: w.Cache, MetadataCacheSizeLimitBytes: w.Cache,
		// The content of files is not asked for, but kopia crashes without room for it.
		ContentCacheSizeBytes: 1 << 20, ContentCacheSizeLimitBytes: 1 << 20,
	}
	if w.Task == restoreFiles || w.Task == restoreStream {
		// Every file would be written to the cache first. See blocks, which takes its place.
		caching = nil
	}
	data, err := json.Marshal(repo.LocalConfig{
		Storage: &blob.ConnectionInfo{Type: storageType, Config: struct{}{}},
		Caching: caching,
		// The repository may have been replaced by another one: a negative duration has its
		// format read each time.
		ClientOptions: repo.ClientOptions{Hostname: user, Username: user, FormatBlobCacheDuration: -1},
	})
	if err != nil {
		return "", fmt.Errorf("encode kopia's configuration: %w", err)
	}
	file := filepath.Join(directory, "repository.config")
	if err := atomicfile.Write(file, data); err != nil {
		return "", fmt.Errorf("write kopia's configuration: %w", err)
	}
	return file, w.clean()
}

// clean removes the caches of repositories that are not in use any more.
func (w *worker) clean() error {
	files, err := filepath.Glob(filepath.Join(w.State, "*", "repository.config"))
	if err != nil {
		return fmt.Errorf("list caches: %w", err)
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err == nil && time.Since(info.ModTime()) > unused {
			err = os.RemoveAll(filepath.Dir(file))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an old cache: %w", err)
		}
	}
	return nil
}

// origin is how kopia names a source.
func origin(s Source) snapshot.SourceInfo {
	return snapshot.SourceInfo{Host: s.Cluster, UserName: s.Deployment, Path: s.Volume}
}

// manifests returns the complete snapshots of all matching sources, oldest first.
func (w *worker) manifests(ctx context.Context, repository repo.Repository) ([]*snapshot.Manifest, error) {
	labels := map[string]string{}
	for label, value := range map[string]string{
		snapshot.HostnameLabel: w.Source.Cluster, snapshot.UsernameLabel: w.Source.Deployment, snapshot.PathLabel: w.Source.Volume,
	} {
		if value != "" {
			labels[label] = value
		}
	}
	ids, err := snapshot.ListSnapshotManifests(ctx, repository, nil, labels)
	if err != nil {
		return nil, as(ErrDamaged, fmt.Errorf("list snapshots: %w", err))
	}
	found, err := snapshot.LoadSnapshots(ctx, repository, ids)
	if err != nil {
		return nil, as(ErrDamaged, fmt.Errorf("read snapshots: %w", err))
	}
	// Incomplete are drafts, and what kopia's own program left so.
	found = slices.DeleteFunc(found, func(m *snapshot.Manifest) bool { return m.IncompleteReason != "" || m.RootEntry == nil })
	return snapshot.SortByTime(found, false), nil
}

// list describes the snapshots of all matching sources, oldest first.
func (w *worker) list(ctx context.Context, repository repo.Repository) ([]Snapshot, error) {
	found, err := w.manifests(ctx, repository)
	if err != nil {
		return nil, err
	}
	results, err := verifications(ctx, repository)
	if err != nil {
		return nil, err
	}
	snapshots := make([]Snapshot, 0, len(found))
	for _, m := range found {
		s := described(m)
		s.Verification = results[m.ID]
		snapshots = append(snapshots, s)
	}
	return snapshots, nil
}

// identity returns a short form of the random ID that kopia gave the repository at its creation.
func identity(repository repo.DirectRepository) string {
	sum := sha256.Sum256(repository.UniqueID())
	return hex.EncodeToString(sum[:8])
}

// described converts a manifest to a Snapshot.
func described(m *snapshot.Manifest) Snapshot {
	s := Snapshot{
		ID: string(m.ID), Source: Source{Cluster: m.Source.Host, Deployment: m.Source.UserName, Volume: m.Source.Path},
		At: m.StartTime.ToTime(), Took: m.EndTime.Sub(m.StartTime), Stream: m.Tags[streamTag] != "", Labels: labelsOf(m.Tags),
	}
	if summary := m.RootEntry.DirSummary; summary != nil {
		s.Size, s.Files = summary.TotalFileSize, int(summary.TotalFileCount)
	}
	if m.StorageStats != nil {
		s.Added = m.StorageStats.NewData.PackedContentBytes
	}
	return s
}

// load finds a snapshot.
func (w *worker) load(ctx context.Context, repository repo.Repository) (*snapshot.Manifest, error) {
	m, err := snapshot.LoadSnapshot(ctx, repository, manifest.ID(w.ID))
	if errors.Is(err, snapshot.ErrSnapshotNotFound) || err == nil && m.RootEntry == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoSnapshot, w.ID)
	}
	if err != nil {
		return nil, as(ErrDamaged, fmt.Errorf("read snapshot %s: %w", w.ID, err))
	}
	return m, nil
}
