package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/signing"
)

// A voter backs up the cluster state, with everything that another machine needs to replace it
// after all nodes are lost. See Node.Restore for the reverse.

// A state backup contains unchanged copies of the parts of the data directory that cannot be
// rebuilt. In place of the raft log, it contains these two files.
const (
	aboutFile = "about.json"
	stateFile = "state.bin" // a snapshot written by cluster.Snapshot.Save
)

// savedState is the metadata of a state backup. Fields may be added, but never renamed.
type savedState struct {
	Time   time.Time    `json:"time"` // when the backup was made
	Name   string       `json:"name"` // the cluster's display name
	Commit signing.Hash `json:"commit"`
	// Log is the last entry that the state includes, and Format is the log format.
	Log    cluster.LogEnd `json:"log"`
	Format uint32         `json:"format"`
	Jacod  string         `json:"jacod"`
	Pool   netip.Prefix   `json:"pool"`
	// Repository is the node that holds the repository, or "" for a remote repository.
	Repository string `json:"repository"`
	// Member is the node's membership file. Its Peers are all members at the time of the backup.
	Member datadir.Membership `json:"member"`
	// Absent names the segments and catalogs that the backup lacks, because no node supplied them.
	Absent []string `json:"absent,omitempty"`
}

// stateKeeper lets the agent back up and verify the cluster state.
type stateKeeper struct{ member *member }

var _ protection.ClusterState = stateKeeper{}

// Complete implements protection.ClusterState. It reports whether this node may back up the cluster state
// now. The backup is useful only if this node is a voter that can decrypt the CA key. The backup is
// safe only if no rotation of the cluster secret is due.
func (k stateKeeper) Complete() bool {
	m := k.member
	key, found := m.state.Read().Sealed(cluster.SealedCAKey)
	return found && m.checkNoSecretRotationDue(m.state.Read()) == nil && slices.Contains(key.Recipients, m.info.Node) && m.raftLog.IsVoter(m.info.Node)
}

// Keys implements protection.ClusterState.
func (k stateKeeper) Keys() cluster.Keyring { return k.member.state.Read().Meta().Keys }

// Tokens implements protection.ClusterState.
func (k stateKeeper) Tokens() []cluster.Token { return k.member.state.Read().Tokens() }

// Save implements protection.ClusterState.
func (k stateKeeper) Save(ctx context.Context, save func(directory string, gaps int) error) error {
	return withDirectory(k.member.config.DataDir, "save", func(directory string) error {
		gaps, err := k.member.writeState(ctx, directory)
		if err != nil {
			return fmt.Errorf("export the cluster state: %w", err)
		}
		return save(directory, gaps)
	})
}

// Verify implements protection.ClusterState. It checks the backup without loading it, because the node
// may lack the memory for a second state.
func (k stateKeeper) Verify(_ context.Context, restore func(directory string) error) error {
	return withDirectory(k.member.config.DataDir, "prove", func(directory string) error {
		if err := restore(directory); err != nil {
			return err
		}
		_, err := readState(directory, k.member.clock)
		return err
	})
}

// stateDirectory returns the directory for temporary copies of the cluster state.
func stateDirectory(dataDir string) string { return filepath.Join(dataDir, "backup", "state") }

// withDirectory passes an empty temporary directory to the callback, and removes the directory
// afterwards.
func withDirectory(dataDir, name string, use func(directory string) error) error {
	directory := filepath.Join(stateDirectory(dataDir), name)
	if err := errors.Join(os.RemoveAll(directory), os.MkdirAll(directory, 0o700)); err != nil {
		return fmt.Errorf("create a temporary directory for the cluster state: %w", err)
	}
	err := use(directory)
	return errors.Join(err, os.RemoveAll(directory))
}

// writeState writes a state backup to directory, and returns the number of history files that the
// backup lacks. It does not block the log, because a snapshot is immutable.
func (m *member) writeState(ctx context.Context, directory string) (gaps int, err error) {
	// Copy the trust store first, then the cluster state, then the identity. Each part may be newer
	// than the part before it, but must not be older.
	copyPart := func(part string) error {
		return copyFiles(filepath.Join(m.config.DataDir, part), filepath.Join(directory, part))
	}
	if err := m.verifier.HoldStore(func() error { return copyPart(datadir.TrustDirectory) }); err != nil {
		return 0, err
	}
	record, err := loadTrust(directory)
	if err != nil {
		return 0, err
	}
	snapshot := m.state.Read()
	if err := m.guard.problem(snapshot); err != nil {
		return 0, err
	}
	if err := errors.Join(copyPart(datadir.IdentityDirectory), m.checkNoSecretRotationDue(snapshot)); err != nil {
		return 0, err
	}
	meta := snapshot.Meta()
	about := savedState{
		Time: m.clock().UTC(), Name: meta.Name, Commit: record.Position.Commit,
		Log:    cluster.LogEnd{Index: snapshot.Index(), Term: m.consensus.Term(), Time: snapshot.Time()},
		Format: snapshot.Format(), Jacod: m.config.Version, Pool: meta.Pool, Repository: meta.Repo.Owner, Member: *m.roster.saved.Load(),
	}
	about.Member.Peers = memberKeys(snapshot.Nodes())
	if about.Absent, err = m.linkSegments(ctx, snapshot, filepath.Join(directory, datadir.AuditDirectory)); err != nil {
		return 0, err
	}
	if len(about.Absent) > 0 {
		if retired := snapshot.RetiredClaim(); retired > 0 && record.Accepted.Number <= retired { // a restored node would wait for the segments
			return 0, fmt.Errorf("this node has not verified the retired claims yet, and lacks %s: see docs/security/audit.md", cluster.ListNames(about.Absent))
		}
		m.logger.Warn("the backup of the cluster state lacks a part of the history", "absent", cluster.ListNames(about.Absent))
	}
	file, err := os.OpenFile(filepath.Join(directory, stateFile), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(snapshot.Save(file), file.Close()); err != nil {
		return 0, err
	}
	return len(about.Absent), datadir.SaveNote(directory, aboutFile, about)
}

// maxFailedFetches is the number of unavailable segments after which a backup stops asking other
// nodes. Each attempt may wait for several unreachable nodes.
const maxFailedFetches = 8

// linkSegments creates directory, and hard-links the snapshot's history into it. It reads each file
// first, so that a backup does not hold a damaged copy. It returns the names of the files that it
// could neither read nor fetch. The segments in an unreadable catalog are linked without a check.
func (m *member) linkSegments(ctx context.Context, snapshot *cluster.Snapshot, directory string) (absent []string, err error) {
	if err := os.Mkdir(directory, 0o700); err != nil {
		return nil, err
	}
	reader := snapshot.Fetching(ctx)
	for _, kind := range []cluster.SegmentKind{cluster.EvidenceSegment, cluster.AuditSegment} {
		for s, err := range snapshot.SegmentFiles(kind) {
			if err != nil {
				return nil, err
			}
			_, unreadable := reader.ReadSegment(s)
			if err = ctx.Err(); err == nil && unreadable == nil {
				err = m.segments.LinkTo(directory, s)
			}
			if err != nil {
				return nil, err
			}
			if unreadable == nil {
				continue
			}
			if absent = append(absent, s.String()); len(absent) == maxFailedFetches {
				reader = snapshot
			}
			if s.Catalog {
				if err := m.segments.LinkCovered(directory, s); err != nil {
					return nil, err
				}
				break // the catalog lists all older segments
			}
		}
	}
	return absent, nil
}

// copyFiles copies the files in a directory. Each copy is complete, because those files are only
// ever replaced atomically.
func copyFiles(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	for _, entry := range entries {
		data, err := os.ReadFile(filepath.Join(from, entry.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // a temporary file that has been renamed
		}
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, entry.Name()), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func loadTrust(directory string) (*verifier.Record, error) {
	store, err := verifier.OpenStore(filepath.Join(directory, datadir.TrustDirectory))
	if err != nil {
		return nil, err
	}
	return store.Load()
}

// readState checks that a restored copy of the cluster's state is complete, safe to use, and
// readable by this version.
func readState(directory string, clock func() time.Time) (savedState, error) {
	if err := adoptStateFiles(directory); err != nil {
		return savedState{}, err
	}
	about, err := datadir.LoadNote[savedState](directory, aboutFile)
	switch {
	case errors.Is(err, datadir.ErrNewerFile):
		return about, err
	case err != nil || about.Member.Cluster == "":
		return about, fmt.Errorf("%w: its metadata is missing or unreadable: %w", errBadState, errors.Join(err, cluster.ErrCorrupt))
	case about.Format > cluster.FormatNewest:
		return about, fmt.Errorf("the backup was written by jacod %s, and this version cannot read it: install jacod %s or newer", about.Jacod, about.Jacod)
	}
	if err := checkState(directory, about, clock); err != nil {
		return about, fmt.Errorf("%w: %w", errBadState, err)
	}
	return about, nil
}

// errBadState is returned for a state backup that is incomplete or corrupt.
var errBadState = errors.New("the backup of the cluster state is damaged")

func checkState(directory string, about savedState, clock func() time.Time) error {
	record, err := loadTrust(directory)
	if err != nil {
		return err
	}
	own, err := datadir.Identity(directory, clock).Load()
	if err != nil {
		return err
	}
	if record.ClusterID != about.Member.Cluster || own.Node() != about.Member.Node {
		return fmt.Errorf("%w: the backup contains files from different nodes", cluster.ErrCorrupt)
	}
	file, err := os.Open(filepath.Join(directory, stateFile))
	if err != nil {
		return err
	}
	defer file.Close()
	segments, err := cluster.CheckSnapshot(file)
	if err != nil {
		return err
	}
	store, err := diskstore.OpenSegments(filepath.Join(directory, datadir.AuditDirectory))
	if err != nil {
		return err
	}
	return cluster.CheckHistory(store, segments, about.Absent...)
}

// errSecretRotationDue is returned instead of a backup of the cluster's state that would store new
// keys under a backup password that is about to be replaced.
var errSecretRotationDue = errors.New("backups of the cluster state are paused until the key rotation has finished; see `jaco status keys`")

// checkNoSecretRotationDue returns errSecretRotationDue between the commit that requests a new
// cluster secret and the creation of that secret.
func (m *member) checkNoSecretRotationDue(s *cluster.Snapshot) error {
	if verified.SecretRotationDue(s, m.verifier.View()) {
		return errSecretRotationDue
	}
	return nil
}

// adoptStateFiles makes a restored copy of the cluster's state private to this process's user. It
// refuses anything but directories and regular files: parts of the copy become the data directory,
// and jacod would read and write wherever a symbolic link in them points.
func adoptStateFiles(directory string) error {
	return filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		mode := fs.FileMode(0o600)
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			mode = 0o700
		case !entry.Type().IsRegular():
			return fmt.Errorf("%w: %q is not a regular file", errBadState, entry.Name())
		}
		return errors.Join(os.Chown(path, os.Geteuid(), os.Getegid()), os.Chmod(path, mode))
	})
}
