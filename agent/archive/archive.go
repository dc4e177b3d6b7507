// Package archive keeps snapshots of volumes in a repository outside of the node:
// deduplicated, compressed and encrypted. The repository is kopia's, and kopia's own
// program can read it too.
//
// The work is done in a process of its own, so that its memory, priority and crashes are
// not the daemon's: Client runs "jacod archive", which calls Serve. Request and secrets go
// there over standard input alone.
//
// A snapshot is on the disk of the target when a save returns; on an SSH server a moment
// later, as kopia has no way to wait for that.
//
// Any number of nodes may use one repository at the same time. Where only one may act,
// when the repository is made and while it is tidied up, a lock in the repository itself
// sees to it.
//
// What a snapshot of files keeps: the content of files, owner, group, mode with setuid,
// setgid and sticky bit, the time of modification, symbolic links, names in any encoding,
// and holes in files.
//
// What it does not keep, as kopia has no place for it:
//   - hard links: each name comes back as a file of its own. They cost the repository
//     nothing, but a restored directory may be larger than the original.
//   - extended attributes, and with them ACLs and the capabilities of programs;
//   - sockets, pipes and device files, which are left out;
//   - files whose name ends with ".kopia-entry": kopia takes them for marks of its own.
//     Such a file fails the run, which names it.
//
// A file that vanishes while it is read is left out. One that changes is kept as it was
// read: data whose files must fit together, as those of a database, need a stream of the
// database's own tool, or a volume that nobody writes to.
package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Place is where a repository is: exactly one of Path, S3 and SFTP. It prints without its
// secrets.
type Place struct {
	// Path is a directory of this machine, as of a mounted file server. The directory
	// above it must be there.
	Path string
	S3   *S3
	SFTP *SFTP
	// Password encrypts everything in the repository. Nothing can be read without it.
	Password string
	// Repository is the expected Snapshot.Repository, or "" if it is unknown. Used reports that the
	// place has had a repository, even if its identity is unknown. With either set, a missing or
	// different repository is ErrWrongRepository, and a save creates none.
	Repository string
	Used       bool
}

func (p Place) mustExist() bool { return p.Used || p.Repository != "" }

// S3 is a bucket, or a part of one.
type S3 struct {
	Endpoint  string // host:port or a URL; http:// means without TLS
	Bucket    string
	Prefix    string // of every object's name, usually with a slash at the end
	Region    string // "" has the server asked
	AccessKey string
	SecretKey string
}

// SFTP is a directory of an SSH server.
type SFTP struct {
	Host       string // an IPv6 address has no brackets
	Port       int    // 0: 22
	Path       string
	User       string
	PrivateKey string // its text, without a passphrase
	// KnownHosts has all lines that ssh-keyscan prints for the server, as one key of several
	// may not be the one that it shows. Other servers are refused.
	KnownHosts string
}

// Source identifies the volume that a snapshot belongs to.
type Source struct{ Cluster, Deployment, Volume string }

// Input is the data to save: a stream if Stream is set, otherwise a directory.
type Input struct {
	Directory string
	// Stream is read until io.EOF. If it is an io.Closer, Save closes it.
	Stream io.Reader
	// Draft uploads the directory only to speed up the next save, which removes the draft. A
	// draft is never listed.
	Draft bool
	// Repair checks the stored data that the save would reuse, and uploads damaged parts again.
	Repair bool
	// At overrides the snapshot's start time unless it is zero.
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
	// Repository is the identity of the repository that holds the snapshot.
	Repository string
}

// The errors of this package that a caller may want to tell apart. Their texts say what to
// do; what happened stands after them.
var (
	// ErrPassword is returned when the password does not open the repository.
	ErrPassword = errors.New("the password does not open this repository: give the one that it was made with")
	// ErrUnreachable is returned when the target does not answer, or not any more.
	ErrUnreachable = errors.New("the target cannot be reached: check that it runs, its address, and the network")
	// ErrRefused is returned when the target does not accept the credentials, or is another
	// server than the known one.
	ErrRefused = errors.New("the target and the credentials do not match: check user and key, and for SFTP that the known hosts are all that ssh-keyscan prints")
	// ErrFull is returned when the target has no room left.
	ErrFull = errors.New("the target is full: make room there, or keep fewer snapshots")
	// ErrReadOnly is returned when the target can be read but not written.
	ErrReadOnly = errors.New("the target cannot be written: check its permissions, and whether it is mounted read-only")
	// ErrNoRepository is returned by what only reads when nothing was ever saved there.
	ErrNoRepository = errors.New("there is no repository at this place: check the place; the first save makes one")
	// ErrWrongRepository is returned when the expected repository is missing or has been replaced.
	ErrWrongRepository = errors.New("the repository of earlier backups was not found")
	// ErrNoSnapshot is returned for an id that the repository does not have.
	ErrNoSnapshot = errors.New("the repository has no such snapshot: list them for those that it has")
	// ErrDamaged is returned when data of the repository is missing or changed.
	ErrDamaged = errors.New("the repository is damaged: try another snapshot, and check the target's disks")
	// ErrUnreadable is returned when a file of the source cannot be read.
	ErrUnreadable = errors.New("a file cannot be read: check its permissions and the disk")
	// ErrDiffers is returned by Compare for a directory that is not what the snapshot says.
	ErrDiffers = errors.New("the directory differs from the snapshot")
)

// sentinels gives every error above the name by which a worker reports it. The names are
// not stored anywhere.
func sentinels() map[string]error {
	return map[string]error{
		"password": ErrPassword, "unreachable": ErrUnreachable, "refused": ErrRefused, "full": ErrFull, "read-only": ErrReadOnly,
		"no-repository": ErrNoRepository, "no-snapshot": ErrNoSnapshot, "damaged": ErrDamaged, "unreadable": ErrUnreadable, "differs": ErrDiffers,
		"wrong-repository": ErrWrongRepository,
	}
}

// String names the place without its secrets.
func (p Place) String() string {
	switch {
	case p.S3 != nil:
		return "s3://" + p.S3.Bucket + "/" + p.S3.Prefix + " at " + p.S3.Endpoint
	case p.SFTP != nil:
		return "sftp://" + p.SFTP.User + "@" + net.JoinHostPort(p.SFTP.Host, strconv.Itoa(p.SFTP.port())) + "/" + strings.TrimPrefix(p.SFTP.Path, "/")
	default:
		return p.Path
	}
}

// GoString keeps the secrets out of %#v too.
func (p Place) GoString() string { return "archive.Place(" + p.String() + ")" }

func (s *SFTP) port() int { return cmp.Or(s.Port, 22) }

// Validate says what is missing.
func (p Place) Validate() error {
	kinds := 0
	for _, given := range []bool{p.Path != "", p.S3 != nil, p.SFTP != nil} {
		if given {
			kinds++
		}
	}
	if kinds != 1 {
		return fmt.Errorf("a place is exactly one of a path, S3 and SFTP; this is %d of them", kinds)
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
		// Without keys the client would look for some in the environment and at the cloud's metadata service.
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
		return fmt.Errorf("the place %s lacks its %s", p, missing)
	}
	if p.Path != "" && !filepath.IsAbs(p.Path) {
		return fmt.Errorf("the place %s is no absolute path", p)
	}
	return nil
}

// Validate says what is missing. Only lists may leave fields out.
func (s Source) Validate() error {
	if s.Cluster == "" || s.Deployment == "" || s.Volume == "" {
		return fmt.Errorf("the source %q lacks its cluster, deployment or volume", s.Cluster+"/"+s.Deployment+"/"+s.Volume)
	}
	return nil
}
