package datadir

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Membership is the content of member.json, which a node needs in order to open its stores.
// Initialization writes it last, so its presence means that initialization has completed.
type Membership struct {
	Cluster string `json:"cluster"` // cluster ID
	Node    string `json:"node"`
	Address string `json:"address"` // advertised host:port
	Branch  string `json:"branch"`  // pinned branch, against which require_target in trust.yaml is checked
	// LocalAddress is true if an interface of this node has had Address. It stays false behind NAT.
	LocalAddress bool `json:"local_address,omitempty"`
	// Joining is true from the time the node joins until it has received the raft log. An empty log
	// is expected while Joining is set. Afterwards, an empty log means that the log was lost.
	Joining bool `json:"joining,omitempty"`
	// Peers are the last known members of the cluster. Initially they are the members at the time
	// this node joined. A starting node uses this list until its cluster state has caught up.
	Peers []rpc.MemberKey `json:"peers,omitempty"`
	// Recovery is set if this node was ordered to recover the cluster as its only voter. CutOff is
	// set if another node recovered the cluster without this node.
	Recovery *Recovery `json:"recovery,omitempty"`
	CutOff   *CutOff   `json:"cut_off,omitempty"`
	// IgnoreCutOff lists the voters whose cut-off notices this node ignores. A voter is added when
	// the root user cancels its cut-off with `jaco bootstrap recover --resume`.
	IgnoreCutOff []string `json:"ignore_cut_off,omitempty"`
}

const membershipFile = "member.json"

// Entries of the data directory. A failed initialization removes all of them.
const (
	IdentityDirectory = "identity"
	RaftDirectory     = "raft"
	TrustDirectory    = "trust"
	AuditDirectory    = "audit"
	ObjectsFile       = "objects.db"
	MirrorDirectory   = "mirror"
	RepoDirectory     = "repo.git"
	// CheckpointDirectory holds the checkpoints of active join tokens.
	CheckpointDirectory = "checkpoints"
)

// EdgeDirectory holds the edge's files. EdgeStateFile, inside it, is the last state that the edge
// received from jacod.
const (
	EdgeDirectory = "edge"
	EdgeStateFile = "state.json"
)

// VersionsDirectory holds the jacod binaries downloaded for upgrades. See package upgrade.
const VersionsDirectory = "versions"

// memberParts lists the entries that initialization creates, except for membershipFile.
var memberParts = []string{
	IdentityDirectory, RaftDirectory, TrustDirectory, AuditDirectory, ObjectsFile, MirrorDirectory, RepoDirectory, CheckpointDirectory, FormatFile,
}

// LoadMembership reads member.json. The error wraps fs.ErrNotExist if the node is not initialized.
func LoadMembership(dataDir string) (Membership, error) {
	var m Membership
	data, err := os.ReadFile(filepath.Join(dataDir, membershipFile))
	if err != nil {
		return m, fmt.Errorf("read membership: %w", err)
	}
	if err := CheckVersion(data); errors.Is(err, ErrNewerFile) {
		return m, fmt.Errorf("read %s: %w", filepath.Join(dataDir, membershipFile), err)
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return m, fmt.Errorf("%s is damaged: %w: %s", filepath.Join(dataDir, membershipFile), err, diskstore.DamageAdvice)
	}
	return m, nil
}

// SaveMembership writes member.json atomically.
func SaveMembership(dataDir string, m Membership) error {
	data, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode membership: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(dataDir, membershipFile), append(WithVersion(data), '\n')); err != nil {
		return fmt.Errorf("write membership: %w", err)
	}
	return nil
}

// UnfinishedFile marks a data directory whose initialization has started but not completed.
const UnfinishedFile = "init.unfinished"

// BeginInit prepares the data directory for initialization and creates UnfinishedFile. If
// UnfinishedFile already exists, BeginInit first removes the leftovers of the earlier attempt. If
// the directory holds a node's data but no UnfinishedFile, BeginInit fails and changes nothing.
func BeginInit(dataDir string) error {
	mark := filepath.Join(dataDir, UnfinishedFile)
	if _, err := os.Stat(mark); err == nil {
		if err := AbandonInit(dataDir); err != nil {
			return err
		}
	}
	for _, name := range memberParts {
		path := filepath.Join(dataDir, name)
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s exists: the data directory holds a node's data, but no %s; restore that file, or move the data directory away", path, membershipFile)
		}
	}
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return fmt.Errorf("begin init: %w", err)
	}
	return nil
}

// AbandonInit removes everything that initialization creates, including the embedded repository,
// which cannot have been used yet. It removes UnfinishedFile last.
func AbandonInit(dataDir string) error {
	for _, name := range append([]string{membershipFile}, memberParts...) {
		if err := os.RemoveAll(filepath.Join(dataDir, name)); err != nil {
			return fmt.Errorf("remove an unfinished init: %w", err)
		}
	}
	return EndInit(dataDir)
}

// EndInit removes UnfinishedFile.
func EndInit(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, UnfinishedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end init: %w", err)
	}
	return nil
}

// Recovery records an operator's order that this node continue as the cluster's only voter. The
// record is written to disk before any other step, so that the recovery resumes after a crash. The
// record stays on disk afterwards, and keeps the lost nodes out until the raft log records their
// removal.
type Recovery struct {
	Epoch    uint64         `json:"epoch"`
	Term     uint64         `json:"term"`
	Log      cluster.LogEnd `json:"log"` // end of the raft log when the recovery was ordered
	Time     time.Time      `json:"time"`
	Operator string         `json:"operator"`
	// Restored is the time of the backup from which the log was restored, or zero if it was not
	// restored.
	Restored time.Time `json:"restored,omitzero"`
	// RevokesTokens is set if the operator has selected an earlier backup, which may lack a revocation.
	RevokesTokens bool `json:"revokes_tokens,omitempty"`
	// Passwords holds the passwords of the restore's target file, encrypted to this node. It is cleared
	// once the raft log has them.
	Passwords []byte `json:"passwords,omitempty"`
	// Servers are the nodes that remain in the raft configuration, including this node. Lost are
	// the nodes that are cut off.
	Servers []rpc.MemberKey `json:"servers"`
	Lost    []rpc.MemberKey `json:"lost"`
	// Recorded is true once the raft log records the recovery and the removal of the lost nodes.
	Recorded bool `json:"recorded,omitempty"`
}

// CutOff records that the cluster was recovered without this node, which is permanently excluded.
type CutOff struct {
	By    string    `json:"by"`
	Epoch uint64    `json:"epoch"`
	Time  time.Time `json:"time"`
}

// Identity returns the store for the node's keys.
func Identity(dataDir string, clock func() time.Time) *identity.Store {
	return identity.NewStore(filepath.Join(dataDir, IdentityDirectory), clock, rand.Reader)
}
