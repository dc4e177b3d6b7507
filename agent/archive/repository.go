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
	"strconv"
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
	// user is kopia's user name and host name on every node. kopia lets only a repository's owner
	// run maintenance, so all nodes act as the owner. withLock keeps them from running maintenance
	// at the same time.
	user = "jaco"
	// hash and splitter are kopia's hash function and chunking algorithm for new repositories.
	// Chunks of 1 MiB on average keep snapshots of a database small, because a database's changes
	// are scattered.
	hash     = "BLAKE3-256-128"
	splitter = "DYNAMIC-1M-BUZHASH"
	// cacheExpiry is how long a repository's cache is kept after its last use.
	cacheExpiry = 30 * 24 * time.Hour
	// streamTag is the tag of a snapshot that holds a stream, and the name of that snapshot's only
	// file.
	streamTag = "stream"
	// identityBytes is the size of the identity of a repository or a target.
	identityBytes = 8
)

// open opens the repository. If the parameter create is true, a missing repository is created.
func (w *worker) open(ctx context.Context, create bool) (repo.DirectRepository, error) {
	var err error
	if w.Place.Folder != "" {
		err = w.enterFolder(ctx, create)
	}
	if err == nil {
		err = w.target.connect(ctx, create)
	}
	if create && w.target.Storage == nil {
		return nil, err
	}
	if err == nil {
		err = w.identify(ctx)
	}
	if create && errors.Is(err, blob.ErrBlobNotFound) {
		if err = w.create(ctx); err == nil {
			err = w.identify(ctx)
		}
	}
	switch {
	case errors.Is(err, blob.ErrBlobNotFound) && w.Place.mustExist():
		return nil, fmt.Errorf("%w: %s has no repository", ErrWrongRepository, w.Place)
	case errors.Is(err, blob.ErrBlobNotFound):
		return nil, fmt.Errorf("%w: %s", ErrNoRepository, w.Place)
	case err != nil:
		return nil, err
	}
	file, err := w.configure()
	if err != nil {
		return nil, err
	}
	// Make kopia use the target that is already open when it resolves storageType.
	blob.AddSupportedStorage(storageType, struct{}{}, func(context.Context, *struct{}, bool) (blob.Storage, error) { return w.target, nil })
	opened, err := repo.Open(ctx, file, w.Place.Password, &repo.Options{DisableRepositoryLog: true})
	if err != nil && !errors.Is(err, repo.ErrInvalidPassword) && ctx.Err() == nil && w.target.failure() == nil &&
		os.RemoveAll(filepath.Join(filepath.Dir(file), "cache")) == nil { // a power cut can damage the cache
		opened, err = repo.Open(ctx, file, w.Place.Password, &repo.Options{DisableRepositoryLog: true})
	}
	if errors.Is(err, repo.ErrInvalidPassword) {
		return nil, ErrPassword
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok { // a local file: errors from the target never wrap a PathError
		return nil, fmt.Errorf("open the local cache of the repository: %w", err)
	}
	if err != nil {
		return nil, wrapAs(ErrDamaged, fmt.Errorf("open repository: %w", err))
	}
	direct, ok := opened.(repo.DirectRepository)
	if !ok {
		return nil, fmt.Errorf("the repository is a %T", opened)
	}
	// Deriving the key from the password allocated 64 MiB, which would otherwise inflate the
	// garbage collector's heap target.
	debug.FreeOSMemory()
	return direct, nil
}

// identify checks that the storage holds the expected repository. The check needs no password. It
// returns blob.ErrBlobNotFound if there is no repository.
func (w *worker) identify(ctx context.Context) error {
	var data buffer
	if err := w.target.GetBlob(ctx, format.KopiaRepositoryBlobID, 0, -1, &data); err != nil {
		return err
	}
	w.target.found.Store(true)
	header, err := format.ParseKopiaRepositoryJSON(data.Bytes())
	if err != nil {
		return wrapAs(ErrDamaged, err)
	}
	if found, want := identity(header.UniqueID), w.Place.Repository; w.Place.Folder == "" && want != "" && found != want {
		return fmt.Errorf("%w: %s has repository %s, expected %s", ErrWrongRepository, w.Place, found, want)
	}
	return nil
}

// create creates the repository unless another node does so first. It holds a lock, because a
// second initialization would replace the keys that the first node already uses.
func (w *worker) create(ctx context.Context) error {
	for {
		err := withLock(ctx, w.target, "create", func(ctx context.Context) error {
			return repo.Initialize(ctx, w.target, &repo.NewRepositoryOptions{
				BlockFormat:  format.ContentFormat{Hash: hash},
				ObjectFormat: format.ObjectFormat{Splitter: splitter},
			}, w.Place.Password)
		})
		if err == nil || errors.Is(err, repo.ErrAlreadyInitialized) {
			return nil
		}
		if !errors.Is(err, errLocked) {
			return fmt.Errorf("create the repository: %w", err)
		}
		if err := randomBackoff(ctx); err != nil {
			return err
		}
		if _, err := w.target.GetMetadata(ctx, format.KopiaRepositoryBlobID); !errors.Is(err, blob.ErrBlobNotFound) {
			return err
		}
	}
}

// configure writes kopia's configuration file and returns its path. Each place has its own cache.
func (w *worker) configure() (string, error) {
	id := sha256.Sum256([]byte(w.Place.String()))
	directory := filepath.Join(w.State, hex.EncodeToString(id[:8]))
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return "", fmt.Errorf("make directory for the cache: %w", err)
	}
	caching := &content.CachingOptions{
		CacheDirectory:         filepath.Join(directory, "cache"),
		MetadataCacheSizeBytes: w.Cache, MetadataCacheSizeLimitBytes: w.Cache,
		// This cache is for file contents, which are not read here, but kopia crashes without it.
		ContentCacheSizeBytes: 1 << 20, ContentCacheSizeLimitBytes: 1 << 20,
	}
	if readsContent := slices.Contains([]task{restoreFiles, restoreStream, exportFiles, extractFiles}, w.Task); readsContent || w.Repair {
		// Disable kopia's cache. A restore would copy every file through it, and is better served
		// by blockCache. A repair must read the data from the target itself.
		caching = nil
	}
	data, err := json.Marshal(repo.LocalConfig{
		Storage: &blob.ConnectionInfo{Type: storageType, Config: struct{}{}},
		Caching: caching,
		// A negative duration makes kopia read the format blob each time, because the repository
		// may have been replaced.
		ClientOptions: repo.ClientOptions{Hostname: user, Username: user, FormatBlobCacheDuration: -1},
	})
	if err != nil {
		return "", fmt.Errorf("encode kopia's configuration: %w", err)
	}
	file := filepath.Join(directory, "repository.config")
	if err := atomicfile.Write(file, data); err != nil {
		return "", fmt.Errorf("write kopia's configuration: %w", err)
	}
	return file, w.removeOldCaches()
}

// removeOldCaches removes the caches of repositories that have not been used recently.
func (w *worker) removeOldCaches() error {
	files, err := filepath.Glob(filepath.Join(w.State, "*", "repository.config"))
	if err != nil {
		return fmt.Errorf("list caches: %w", err)
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err == nil && time.Since(info.ModTime()) > cacheExpiry {
			err = os.RemoveAll(filepath.Dir(file))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an old cache: %w", err)
		}
	}
	return nil
}

// sourceInfo converts a Source to kopia's SourceInfo.
func sourceInfo(s Source) snapshot.SourceInfo {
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
		return nil, wrapAs(ErrDamaged, fmt.Errorf("list snapshots: %w", err))
	}
	found, err := snapshot.LoadSnapshots(ctx, repository, ids)
	if err != nil {
		return nil, wrapAs(ErrDamaged, fmt.Errorf("read snapshots: %w", err))
	}
	// Drafts and checkpoints are incomplete.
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
		s := snapshotFromManifest(m)
		s.Verification = results[m.ID]
		snapshots = append(snapshots, s)
	}
	return snapshots, nil
}

// identity returns a short form of the random ID that kopia gave the repository at its creation.
func identity(uniqueID []byte) string {
	sum := sha256.Sum256(uniqueID)
	return hex.EncodeToString(sum[:identityBytes])
}

// snapshotFromManifest converts a manifest to a Snapshot.
func snapshotFromManifest(m *snapshot.Manifest) Snapshot {
	s := Snapshot{
		ID: string(m.ID), Source: Source{Cluster: m.Source.Host, Deployment: m.Source.UserName, Volume: m.Source.Path},
		At: m.StartTime.ToTime(), Took: m.EndTime.Sub(m.StartTime), Stream: m.Tags[streamTag] != "", Labels: labelsOf(m.Tags),
	}
	if summary := m.RootEntry.DirSummary; summary != nil {
		s.Size, s.Files = summary.TotalFileSize, int(summary.TotalFileCount)
	}
	if size, err := strconv.ParseInt(m.Tags[attributesTag], 10, 64); err == nil {
		s.Size -= size
		s.Files--
	}
	if m.StorageStats != nil {
		s.Added = m.StorageStats.NewData.PackedContentBytes
	}
	return s
}

// load returns the requested snapshot. It returns ErrNoSnapshot for the ID of a draft or
// checkpoint.
func (w *worker) load(ctx context.Context, repository repo.Repository) (*snapshot.Manifest, error) {
	m, err := snapshot.LoadSnapshot(ctx, repository, manifest.ID(w.ID))
	if errors.Is(err, snapshot.ErrSnapshotNotFound) || err == nil && (m.RootEntry == nil || m.IncompleteReason != "") {
		return nil, fmt.Errorf("%w: %q", ErrNoSnapshot, w.ID)
	}
	if err != nil {
		return nil, wrapAs(ErrDamaged, fmt.Errorf("read snapshot %s: %w", w.ID, err))
	}
	return m, nil
}
