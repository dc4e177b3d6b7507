package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Membership is member.json: what a node must know to open its stores. It is
// written last at init, so that its presence says that init was finished.
type Membership struct {
	Cluster string `json:"cluster"` // the cluster's id
	Node    string `json:"node"`
	Address string `json:"address"` // host:port under which the node is known
	Branch  string `json:"branch"`  // pinned: trust.yaml's require_target is judged by it
	// Joining says that the log was still to come when this was written.
	Joining bool `json:"joining,omitempty"`
	// Peers are the members as they were last known, at first at the time of
	// joining. They count until the state is current.
	Peers []rpc.MemberKey `json:"peers,omitempty"`
	// Recovery is nil unless this node was told to go on as the only voter, CutOff unless
	// another one has, without this node.
	Recovery *Recovery `json:"recovery,omitempty"`
	CutOff   *CutOff   `json:"cut_off,omitempty"`
	// IgnoreCutOff names the voters whose cut-off root has taken back. They cannot repeat it.
	IgnoreCutOff []string `json:"ignore_cut_off,omitempty"`
}

const membershipFile = "member.json"

// The parts of the data directory. Init makes them all, or removes them all.
const (
	IdentityDirectory = "identity"
	RaftDirectory     = "raft"
	TrustDirectory    = "trust"
	AuditDirectory    = "audit"
	ObjectsFile       = "objects.db"
	MirrorDirectory   = "mirror"
	RepoDirectory     = "repo.git"
)

// What the edge keeps: edgeStateFile, in the directory edgeDirectory, is what it was told
// last.
const (
	EdgeDirectory = "edge"
	EdgeStateFile = "state.json"
)

// VersionsDirectory has the programs that commits chose (cmd/jacod/upgrade).
const VersionsDirectory = "versions"

// memberParts are all of them.
var memberParts = []string{
	IdentityDirectory, RaftDirectory, TrustDirectory, AuditDirectory, ObjectsFile, MirrorDirectory, RepoDirectory, FormatFile,
}

// LoadMembership returns an error that wraps fs.ErrNotExist before init.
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
		return m, fmt.Errorf("%s is damaged: %w", filepath.Join(dataDir, membershipFile), err)
	}
	return m, nil
}

// SaveMembership writes it: after a crash it is the old one or the new one.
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

// UnfinishedFile marks a data directory in which init has begun and not ended.
const UnfinishedFile = "init.unfinished"

// BeginInit makes sure that the data directory is empty of a member, removes
// what an init that did not end left behind, and marks that one has begun. A
// directory that holds a member's data without the mark is never touched.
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

// AbandonInit removes everything that init makes, the mark last. The embedded
// repository goes too: nobody was told of it yet.
func AbandonInit(dataDir string) error {
	for _, name := range append([]string{membershipFile}, memberParts...) {
		if err := os.RemoveAll(filepath.Join(dataDir, name)); err != nil {
			return fmt.Errorf("remove an unfinished init: %w", err)
		}
	}
	return EndInit(dataDir)
}

// EndInit removes the mark.
func EndInit(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, UnfinishedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end init: %w", err)
	}
	return nil
}
