// Package archive stores snapshots of volumes in a kopia repository outside the node. The data is
// deduplicated, compressed and encrypted, and kopia's CLI can read it.
//
// Each operation runs in a worker process, so that its memory use, priority and crashes do not
// affect the daemon: Client starts "jacod archive", which calls Serve. The request and its secrets
// are passed only on standard input.
//
// When a save returns, the snapshot is on the target's disk. On an SFTP server it gets there a
// moment later, because kopia cannot wait for that.
//
// A target holds repositories in folders, each with its own password, and may hold one shared
// repository at its top. Any number of nodes may use a repository at once. A lock in the repository
// serializes its creation and its maintenance.
//
// A snapshot of files preserves content, owner, group, mode (with the setuid, setgid and sticky
// bits), modification time, symbolic links, hard links, the extended attributes of package xattr,
// names in any encoding, and holes. It skips sockets, pipes and device files.
//
// Client.Save skips a file that is deleted meanwhile, and saves a file that changes as it was read.
// A Draft saves files that are in use as they were at one moment.
package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Place is the location of a repository. Exactly one of Path, S3 and SFTP names the target. A Place
// prints without its secrets.
type Place struct {
	// Path is a directory on this machine, such as a mounted file server. Its parent must exist.
	Path string
	S3   *S3
	SFTP *SFTP
	// Folder is the repository's path relative to the target, or "" for the shared repository.
	Folder string
	// Password encrypts everything in the repository.
	Password string
	// Repository is the identity that the target is expected to have (see Snapshot.Repository), or
	// "" if it is unknown. If it is set, an empty or different target causes ErrWrongRepository,
	// and a save creates no repository there.
	Repository string
	// Used is true if the target is known to have held a repository, even if its identity is
	// unknown. An empty target then causes ErrWrongRepository, and a save creates no repository.
	Used bool
	// FolderUsed is true if Folder is known to have held a repository. A missing repository then
	// causes ErrWrongRepository.
	FolderUsed bool
}

// mustExist reports whether a missing repository is an error.
func (p Place) mustExist() bool {
	if p.Folder != "" {
		return p.FolderUsed
	}
	return p.Used || p.Repository != ""
}

// resolved returns a copy of the Place in which Folder is appended to the target's path or prefix.
func (p Place) resolved() Place {
	switch {
	case p.Folder == "":
	case p.S3 != nil:
		s3 := *p.S3
		s3.Prefix += p.Folder + "/"
		p.S3 = &s3
	case p.SFTP != nil:
		sftp := *p.SFTP
		sftp.Path = path.Join(sftp.Path, p.Folder)
		p.SFTP = &sftp
	default:
		p.Path = filepath.Join(p.Path, p.Folder)
	}
	p.Folder = ""
	return p
}

// S3 is a bucket, or a prefix within a bucket.
type S3 struct {
	Endpoint  string // host:port or a URL; http:// means without TLS
	Bucket    string
	Prefix    string // prefix of every object name, usually ending in a slash
	Region    string // if empty, the region is requested from the server
	AccessKey string
	SecretKey string
}

// SFTP is a directory on an SSH server.
type SFTP struct {
	Host       string // an IPv6 address is written without brackets
	Port       int    // 0 means 22
	Path       string
	User       string
	PrivateKey string // the key's text; it must not have a passphrase
	// KnownHosts must hold every line that ssh-keyscan prints for the server, because the server
	// may present any of its keys. A server with another key is rejected.
	KnownHosts string
}

// Source identifies the volume that a snapshot belongs to.
type Source struct{ Cluster, Deployment, Volume string }

// Input is the data to save: a stream if Stream is set, otherwise a directory.
type Input struct {
	// Directory may also be a regular file. The snapshot then holds only that file, under the name FileName.
	Directory string
	FileName  string
	// Stream is read until io.EOF. If it is an io.Closer, Save closes it.
	Stream io.Reader
	// WritersStopped is set if no process writes to the directory, whose file system then needs no flush.
	WritersStopped bool
	// Urgent keeps the worker's priority, which is otherwise the lowest.
	Urgent bool
	// Repair checks the stored data that the save would reuse, and uploads damaged parts again.
	Repair bool
	// At, if set, overrides the snapshot's start time.
	At     time.Time
	Labels Labels
}

// Snapshot describes one backup of a source.
type Snapshot struct {
	ID     string
	Source Source
	At     time.Time // when the save started
	Took   time.Duration
	Size   int64 // bytes of data
	Added  int64 // stored bytes that were new to the repository
	Files  int
	Stream bool // the snapshot holds a stream instead of files
	Labels Labels
	// Verification is the last value given to SetVerification.
	Verification string
	// Repository identifies the backup target. For a snapshot in the shared repository at the top
	// of a target, it identifies that repository.
	Repository string
}

// Errors that callers may test for. Their texts contain the advice for the user, and the cause is
// appended after them.
var (
	// ErrPassword is returned when the password does not open the repository.
	ErrPassword = errors.New("the password does not open this repository: use the password that it was created with")
	// ErrUnreachable is returned when the target does not respond, or stops responding.
	ErrUnreachable = errors.New("the target cannot be reached: check that it is running, and check its address and the network")
	// ErrRefused is returned when the target rejects the credentials, or its SSH host key is
	// unknown.
	ErrRefused = errors.New("authentication with the target failed: " +
		"check the user and key, and for SFTP that the known hosts include every line that ssh-keyscan prints")
	// ErrFull is returned when the target has no free space.
	ErrFull = errors.New("the target is full: free up space there, or keep fewer snapshots")
	// ErrReadOnly is returned when the target can be read but not written.
	ErrReadOnly = errors.New("the target cannot be written: check its permissions, and whether it is mounted read-only")
	// ErrNoRepository is returned if no snapshot was ever saved at the location. Save does not
	// return it, because Save creates the repository.
	ErrNoRepository = errors.New("there is no repository at this location: check the target's settings; the first backup creates the repository")
	// ErrWrongRepository is returned when the expected repository is missing or has been replaced.
	ErrWrongRepository = errors.New("the repository of earlier backups was not found")
	// ErrNoSnapshot is returned for an ID that is not in the repository. It is also returned if a
	// snapshot of a stream is restored as files, or a snapshot of files as a stream.
	ErrNoSnapshot = errors.New("the repository has no such snapshot: list the backups to see which exist")
	// ErrDamaged is returned when data in the repository is missing or corrupt.
	ErrDamaged = errors.New("the repository is damaged: try another snapshot, and check the target's disks")
	// ErrUnreadable is returned when a file of the source cannot be read.
	ErrUnreadable = errors.New("a file cannot be read: check its permissions and the disk")
	// ErrDiffers is returned by Compare when a directory does not match the snapshot.
	ErrDiffers = errors.New("the directory differs from the snapshot")
)

// sentinels returns this package's exported errors, keyed by the names under which a worker process
// reports them. The names are not stored anywhere.
func sentinels() map[string]error {
	return map[string]error{
		"password": ErrPassword, "unreachable": ErrUnreachable, "refused": ErrRefused, "full": ErrFull, "read-only": ErrReadOnly,
		"no-repository": ErrNoRepository, "no-snapshot": ErrNoSnapshot, "damaged": ErrDamaged, "unreadable": ErrUnreadable, "differs": ErrDiffers,
		"wrong-repository": ErrWrongRepository,
	}
}

// String describes the place without its secrets.
func (p Place) String() string {
	switch p = p.resolved(); {
	case p.S3 != nil:
		return "s3://" + p.S3.Bucket + "/" + p.S3.Prefix + " at " + p.S3.Endpoint
	case p.SFTP != nil:
		return "sftp://" + p.SFTP.User + "@" + net.JoinHostPort(p.SFTP.Host, strconv.Itoa(p.SFTP.port())) + "/" + strings.TrimPrefix(p.SFTP.Path, "/")
	default:
		return p.Path
	}
}

// GoString describes the place without its secrets, so that %#v does not print them.
func (p Place) GoString() string { return "archive.Place(" + p.String() + ")" }

func (s *SFTP) port() int { return cmp.Or(s.Port, 22) }

// Validate returns an error if the place is incomplete or invalid.
func (p Place) Validate() error {
	kinds := 0
	for _, given := range []bool{p.Path != "", p.S3 != nil, p.SFTP != nil} {
		if given {
			kinds++
		}
	}
	if kinds != 1 {
		return fmt.Errorf("a backup target needs exactly one of a path, S3 and SFTP, but has %d", kinds)
	}
	missing := ""
	need := func(value, name string) {
		if value == "" && missing == "" {
			missing = name
		}
	}
	need(p.Password, "password")
	if p.S3 != nil {
		need(p.S3.Endpoint, "endpoint")
		need(p.S3.Bucket, "bucket")
		// Without keys, the S3 client would look for credentials in the environment and at the
		// cloud's metadata service.
		need(p.S3.AccessKey, "access key")
		need(p.S3.SecretKey, "secret key")
	}
	if p.SFTP != nil {
		need(p.SFTP.Host, "host")
		need(p.SFTP.Path, "path")
		need(p.SFTP.User, "user")
		need(p.SFTP.PrivateKey, "private key")
		need(p.SFTP.KnownHosts, "known hosts")
	}
	if missing != "" {
		return fmt.Errorf("backup target %s has no %s", p, missing)
	}
	if p.Path != "" && !filepath.IsAbs(p.Path) {
		return fmt.Errorf("backup target %s is not an absolute path", p)
	}
	if p.Folder != "" && !filepath.IsLocal(p.Folder) {
		return fmt.Errorf("the folder %q is outside its target", p.Folder)
	}
	return nil
}

// Validate returns an error if a field is empty. Only Client.Snapshots accepts a partial Source.
func (s Source) Validate() error {
	if s.Cluster == "" || s.Deployment == "" || s.Volume == "" {
		return fmt.Errorf("the source %q lacks its cluster, deployment or volume", s.Cluster+"/"+s.Deployment+"/"+s.Volume)
	}
	return nil
}
