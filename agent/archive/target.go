package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/blob/filesystem"
	"github.com/kopia/kopia/repo/blob/s3"
	"github.com/kopia/kopia/repo/blob/sftp"
	"github.com/kopia/kopia/repo/blob/sharded"
	"github.com/kopia/kopia/repo/format"
	"github.com/minio/minio-go/v7"
	"golang.org/x/crypto/ssh/knownhosts"
	"golang.org/x/sys/unix"
)

// storageType is the storage type in kopia's configuration file. It refers to the target that the
// worker has already opened, so the file contains no secrets.
const storageType = "jaco"

// indexPrefix is the name prefix of index blobs, which list the contents of packs.
const indexPrefix = "x"

// target wraps kopia's storage for a backup location. It detects stalls, retries reads and records
// the first failure.
type target struct {
	blob.Storage
	place Place
	stall time.Duration
	end   context.CancelCauseFunc

	// networkMount is set for a path on a network file system, where EIO means a lost connection.
	networkMount bool
	found        atomic.Bool // the repository has been seen in this storage
	indexSizes   sync.Map    // blob.ID to int64; index blobs never change

	blocks   blockCache
	progress atomic.Int64 // progress counter, for stall detection
	read     atomic.Int64 // bytes requested in small reads from packs

	mu      sync.Mutex // guards the fields below
	running int        // number of running operations
	timer   *time.Timer
	seen    int64 // the progress counter's value when the timer was set
	failed  error // the first storage failure; see isAnswer
	// unwritable is the error of a failed PutBlob.
	unwritable    error
	writesBlocked bool // writes are blocked
}

func newTarget(place Place, stall time.Duration, end context.CancelCauseFunc) *target {
	return &target{place: place, stall: stall, end: end}
}

// connect opens the storage. It creates a missing directory only if the parameter create is true.
func (t *target) connect(ctx context.Context, create bool) error {
	err := t.watch(func() (err error) {
		t.Storage, err = t.dial(ctx, create)
		return err
	})
	// Strip kopia's wrapping, which includes all connection settings.
	for err != nil && strings.Contains(err.Error(), "ssh.ClientConfig") {
		err = errors.Unwrap(err)
	}
	return t.explain(err)
}

func (t *target) dial(ctx context.Context, create bool) (blob.Storage, error) {
	switch place := t.place.resolved(); {
	case place.S3 != nil:
		endpoint, plain := strings.CutPrefix(place.S3.Endpoint, "http://")
		return s3.New(ctx, &s3.Options{
			Endpoint: strings.TrimSuffix(strings.TrimPrefix(endpoint, "https://"), "/"), DoNotUseTLS: plain,
			BucketName: place.S3.Bucket, Prefix: place.S3.Prefix, Region: place.S3.Region,
			AccessKeyID: place.S3.AccessKey, SecretAccessKey: place.S3.SecretKey,
		}, false)
	case place.SFTP != nil:
		host := place.SFTP.Host
		if strings.Contains(host, ":") {
			host = "[" + host + "]" // kopia appends the port without adding brackets
		}
		return sftp.New(ctx, &sftp.Options{
			Host: host, Port: place.SFTP.port(), Path: place.SFTP.Path, Username: place.SFTP.User,
			KeyData: place.SFTP.PrivateKey, KnownHostsData: place.SFTP.KnownHosts,
		}, false)
	default:
		return t.openPath(ctx, create)
	}
}

// openPath opens a directory of this machine. It creates only the last element of the path.
func (t *target) openPath(ctx context.Context, create bool) (blob.Storage, error) {
	path := t.place.resolved().Path
	if _, err := os.Stat(filepath.Dir(path)); create && err == nil {
		if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, err
		}
	}
	// kopia writes a file into any directory that it opens, so check first that the repository
	// exists.
	missing := func(id blob.ID) bool {
		_, err := os.Stat(filepath.Join(path, string(id)+sharded.CompleteBlobSuffix))
		return errors.Is(err, os.ErrNotExist)
	}
	if !create && missing(format.KopiaRepositoryBlobID) && missing(markerBlob) {
		if _, err := os.Stat(path); err == nil || t.place.mustExist() || t.place.Folder != "" {
			return nil, blob.ErrBlobNotFound
		}
	}
	switch fileSystemType(path) {
	case unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, unix.V9FS_MAGIC:
		t.networkMount = true
	}
	return filesystem.New(ctx, &filesystem.Options{Path: path}, false)
}

// fileSystemType returns the magic number of the file system that holds a path, or 0 if unknown.
func fileSystemType(path string) uint32 {
	var stat unix.Statfs_t
	if unix.Statfs(path, &stat) != nil {
		return 0
	}
	return uint32(stat.Type)
}

// watch runs one storage operation and monitors it for a stall. If no running operation makes
// progress for the stall timeout, the whole worker is cancelled. A context deadline would not work,
// because some storages ignore contexts.
func (t *target) watch(operation func() error) error {
	t.mu.Lock()
	t.running++
	if t.running == 1 {
		t.seen = t.progress.Load()
		t.timer = time.AfterFunc(t.stall, t.checkStall)
	}
	t.mu.Unlock()
	err := operation()
	t.progress.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	if t.running == 0 {
		t.timer.Stop()
	}
	return err
}

func (t *target) checkStall() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == 0 {
		return
	}
	if now := t.progress.Load(); now != t.seen {
		t.seen = now
		t.timer.Reset(t.stall)
		return
	}
	t.end(fmt.Errorf("%w: %s made no progress for %s", ErrUnreachable, t.place, t.stall))
}

// failure returns the first permanent storage failure, or nil.
func (t *target) failure() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failed
}

// isAnswer reports whether err is a result that kopia handles, as opposed to a storage failure.
func isAnswer(err error) bool {
	return err == nil || errors.Is(err, blob.ErrBlobNotFound) || errors.Is(err, blob.ErrInvalidRange) || errors.Is(err, context.Canceled)
}

// explain converts a storage failure to the matching sentinel error, and records the first failure.
// The result includes the cause's text but does not wrap the cause. Otherwise callers would mistake
// a wrapped io.EOF for the end of a file, and a wrapped ENOENT for a source file that was deleted.
func (t *target) explain(err error) error {
	if isAnswer(err) {
		return err
	}
	err = fmt.Errorf("%w: %s: %s", t.classify(err), t.place, err.Error())
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failed == nil && !errors.Is(err, ErrDamaged) { // damage is not recorded, because a bad sector affects only one blob
		t.failed = err
	}
	return err
}

// classify returns the sentinel for a storage failure.
func (t *target) classify(err error) error {
	s3Error, isS3Error := errors.AsType[minio.ErrorResponse](err)
	_, isWrongHostKey := errors.AsType[*knownhosts.KeyError](err)
	_, isURLError := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return ErrFull
	case errors.Is(err, os.ErrPermission), errors.Is(err, syscall.EROFS):
		return ErrReadOnly
	case errors.Is(err, syscall.EIO) && !t.networkMount:
		return ErrDamaged
	case errors.Is(err, blob.ErrInvalidCredentials), isWrongHostKey,
		strings.Contains(err.Error(), "ssh: unable to authenticate"),
		strings.Contains(err.Error(), "error parsing private key"):
		return ErrRefused
	case isURLError:
		return ErrUnreachable
	case isS3Error:
		return classifyS3(s3Error)
	}
	return ErrUnreachable
}

func classifyS3(err minio.ErrorResponse) error {
	switch {
	case err.StatusCode == http.StatusInsufficientStorage, strings.Contains(err.Code, "StorageFull"), strings.Contains(err.Code, "Quota"):
		return ErrFull
	case err.Code == "InvalidAccessKeyId", err.Code == "SignatureDoesNotMatch":
		return ErrRefused
	case err.StatusCode == http.StatusForbidden, err.StatusCode == http.StatusMethodNotAllowed:
		return ErrReadOnly
	}
	return ErrUnreachable
}

// errWritesBlocked is returned for a write after blockWrites.
var errWritesBlocked = errors.New("writes to the repository are blocked")

// blockWrites makes all later PutBlob calls fail.
func (t *target) blockWrites() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writesBlocked = true
}

func (t *target) writable() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.writesBlocked {
		return errWritesBlocked
	}
	return t.unwritable
}

// PutBlob implements blob.Storage. After one failure, later writes fail at once: the storage has
// already retried, and the save needs every blob.
func (t *target) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, options blob.PutOptions) error {
	if err := t.writable(); err != nil {
		return err
	}
	// Sync before writing an index. Later snapshots trust the index, so the packs that it lists
	// must already be durable.
	var err error
	if strings.HasPrefix(string(id), indexPrefix) {
		err = t.sync()
	}
	if err == nil {
		err = t.watch(func() error { return t.Storage.PutBlob(ctx, id, uploadProgress{data, t}, options) })
	}
	if err == nil {
		return nil
	}
	// SFTP has no specific error for a full disk.
	if errors.Is(t.classify(err), ErrUnreachable) {
		if capacity, unknown := t.GetCapacity(ctx); unknown == nil && capacity.FreeB < uint64(data.Length()) {
			err = fmt.Errorf("%w: %w", syscall.ENOSPC, err)
		}
	}
	err = t.explain(err)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unwritable = err
	return err
}

// sync flushes a directory target to disk, which kopia does not do.
func (t *target) sync() error {
	if t.place.Path == "" {
		return nil
	}
	return t.watch(func() error { return syncFileSystem(t.place.Path) })
}

// syncFileSystem flushes the file system that contains path.
func syncFileSystem(path string) error {
	directory, err := os.Open(path)
	if err != nil {
		return err
	}
	defer directory.Close()
	if err := unix.Syncfs(int(directory.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", path, err)
	}
	return nil
}

// DeleteBlob implements blob.Storage.
func (t *target) DeleteBlob(ctx context.Context, id blob.ID) error {
	return t.explain(t.watch(func() error { return t.Storage.DeleteBlob(ctx, id) }))
}

// ConnectionInfo implements blob.Storage; kopia writes it to its configuration.
func (t *target) ConnectionInfo() blob.ConnectionInfo {
	return blob.ConnectionInfo{Type: storageType, Config: struct{}{}}
}

// uploadProgress reports progress as a blob is uploaded.
type uploadProgress struct {
	blob.Bytes
	t *target
}

func (s uploadProgress) Reader() io.ReadSeekCloser {
	return uploadProgressReader{s.Bytes.Reader(), s.t}
}

func (s uploadProgress) WriteTo(w io.Writer) (int64, error) {
	return s.Bytes.WriteTo(writerFunc(func(p []byte) (int, error) {
		s.t.progress.Add(1)
		return w.Write(p)
	}))
}

type uploadProgressReader struct {
	io.ReadSeekCloser
	t *target
}

func (s uploadProgressReader) Read(p []byte) (int, error) {
	s.t.progress.Add(1)
	return s.ReadSeekCloser.Read(p)
}

// downloadProgress reports progress as a blob is downloaded.
type downloadProgress struct {
	blob.OutputBuffer
	t *target
}

func (r downloadProgress) Write(p []byte) (int, error) {
	r.t.progress.Add(1)
	return r.OutputBuffer.Write(p)
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

var _ blob.Storage = (*target)(nil)
