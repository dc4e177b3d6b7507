package verifier

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Errors of the trust store.
var (
	// ErrNoTrust is returned if this node has no trust store, because it was never created or has
	// been lost.
	ErrNoTrust = errors.New("this node has no trust store: create a cluster with `jaco bootstrap init`, or join one with a new token")
	// ErrCorrupt is returned if the trust store does not match its checksum or cannot be parsed. A
	// damaged store is never replaced automatically.
	ErrCorrupt = errors.New("the trust store is damaged: " + diskstore.DamageAdvice)
	// ErrNewerStore is returned for a trust store that this version cannot read.
	ErrNewerStore = errors.New("the trust store was written by a newer jacod: upgrade jacod on this node")
)

// Record is the content of this node's trust store: the anchor commit that the cluster started
// from, the last verified commit with its approvals, and the revisions that may run.
type Record struct {
	ClusterID string       `json:"cluster_id"`
	Anchor    signing.Hash `json:"anchor"`
	// Branch is the name of the deployed branch. It is set in a checkpoint, so that a joining node
	// enforces require_target with the same branch name as the other nodes, regardless of the name
	// that the server reports.
	Branch string `json:"branch,omitempty"`
	// Environments lists the environments that were pinned with the anchor. Position has the
	// current list.
	Environments []string `json:"environments,omitempty"`
	// Position is the last accepted commit, with the approval state of each unit.
	Position signing.Position `json:"position"`
	// Digest is the cluster.ContentDigest of Position.
	Digest Digest `json:"digest"`
	// Claim is the number of the last claim that was processed, whether or not it was accepted.
	Claim uint64 `json:"claim"`
	// Judged identifies the last processed claim exactly. Its number is not enough, because a
	// different raft log may use the same number for another claim.
	Judged Mark `json:"judged"`
	// Accepted identifies the last accepted claim.
	Accepted Mark `json:"accepted"`
	// Diverged is true if the last processed claim (Judged) comes from a raft log that does not
	// contain the last accepted claim (Accepted).
	Diverged bool `json:"astray,omitempty"`
	// Signers are the signers of Position.Commit.
	Signers      []string `json:"signers,omitempty"`
	TrustVersion int      `json:"trust_version"`
	// ClusterKeys is the cluster_keys section of the trust.yaml in force.
	ClusterKeys signing.KeyGenerations `json:"cluster_keys,omitzero"`
	// KeyRequests identifies the claims that last requested a key rotation, by raising a number in
	// the cluster_keys section of trust.yaml.
	KeyRequests cluster.KeyRequests `json:"key_requests,omitzero"`
	// Rules is the oldest version of the approval rules that this node still applies. It never
	// decreases, so a leader cannot have a new claim verified under older, weaker rules.
	Rules signing.Rules `json:"rules,omitempty"`
	// Owners tracks whether the tokens of each current or former signer are valid, by signer name.
	// In a record from an older jacod, it is nil until the next claim is accepted.
	Owners map[string]OwnerRecord `json:"owners,omitempty"`
	// Time is the time of the last accepted claim. Later claims must not be dated before it.
	Time time.Time `json:"time"`
	// Advanced is the time of the last accepted claim that changed the accepted commit.
	Advanced time.Time `json:"advanced,omitzero"`
	// MaxAge is how long the accepted commit may stay unchanged before that is reported. It is
	// stored in nanoseconds, and 0 means no limit.
	MaxAge time.Duration `json:"max_age,omitempty"`
	// Floor is the rollback floor of all deployments, or nil. Only releases before 0.5 wrote it.
	Floor *Floor `json:"floor,omitempty"`
	// UnitFloors holds the floors of single deployments. They take precedence over Floor.
	UnitFloors map[string]UnitFloor `json:"unit_floors,omitempty"`
	// Units holds the revisions that may run, by unit name.
	Units map[string]UnitRecord `json:"units,omitempty"`
	// Prune lists the volumes that may be deleted because signed commits removed them, oldest
	// first. Checkpoints omit the list, so a joining node does not delete these volumes.
	Prune []verified.PrunedVolume `json:"prune,omitempty"`
	// GiveUps lists the volume copies that root signers have discarded with Give-Up trailers,
	// oldest first.
	GiveUps []verified.GiveUp `json:"give_ups,omitempty"`
	// GiveUpProblems lists the most recent Give-Up trailers that had no effect.
	GiveUpProblems []verified.GiveUpProblem `json:"give_up_problems,omitempty"`
	// Holders is verified.View.Holders.
	Holders map[string]string `json:"holders,omitempty"`
	// Released is verified.View.Released.
	Released []desired.Released `json:"released,omitempty"`
	// Skipped is verified.View.Skipped.
	Skipped []verified.SkippedVolume `json:"skipped,omitempty"`
	// PastChoices is verified.View.PastChoices.
	PastChoices verified.PastChoices `json:"past_choices,omitzero"`
	// LeftVolumes lists volumes that were probably left behind when a deployment folder was
	// renamed.
	LeftVolumes []verified.LeftVolume `json:"left_volumes,omitempty"`
	// Pending lists the changes that await approval, for status output.
	Pending []signing.Pending `json:"pending,omitempty"`
	// Refusal explains why the last claim was refused, for status output. It may be nil.
	Refusal *signing.Refusal `json:"refusal,omitempty"`
	// Heard is the latest observation of the leader's log that this node's cluster state has caught
	// up with, or nil. It lets the node detect backdated claims after a restart.
	Heard *Heard `json:"heard,omitempty"`
	// Reanchors lists the operator's calls of Reanchor on this node, oldest first.
	Reanchors []Reanchored `json:"reanchors,omitempty"`
	// Checkpoint is the checkpoint that the node joined with. It is nil on the cluster's first
	// node.
	Checkpoint *Pinned `json:"checkpoint,omitempty"`
}

// Heard is a stored observation of the leader's raft log. At the time in the field At, by this
// node's clock, the log ended at Index. All later entries were therefore created after that time.
type Heard struct {
	Index uint64    `json:"index"`
	At    time.Time `json:"at"`
}

// Digest is a SHA-256 hash. Its text form is hexadecimal. The zero Digest means "none", and its
// text form is empty.
type Digest [sha256.Size]byte

// MarshalText implements encoding.TextMarshaler.
func (d Digest) MarshalText() ([]byte, error) {
	if d == (Digest{}) {
		return nil, nil
	}
	return hex.AppendEncode(nil, d[:]), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Digest) UnmarshalText(text []byte) error {
	*d = Digest{}
	if len(text) == 0 {
		return nil
	}
	if len(text) != hex.EncodedLen(len(d)) {
		return fmt.Errorf("digest %q: expected %d hexadecimal digits", text, hex.EncodedLen(len(d)))
	}
	if _, err := hex.Decode(d[:], text); err != nil {
		return fmt.Errorf("digest %q: %w", text, err)
	}
	return nil
}

// Pin is an approved revision of a deployment or of cluster.yaml, as stored in the trust store.
type Pin struct {
	Revision signing.Hash `json:"revision"`
	Tree     signing.Hash `json:"tree"` // the folder's tree, or the blob of cluster.yaml
	// Folder and Environment are empty if the revision has no environment (see signing.Unit).
	Folder      string `json:"folder,omitempty"`
	Environment string `json:"environment,omitempty"`
	// Claim is the number of the claim that activated the revision, and Index is that claim's raft
	// index.
	Claim        uint64             `json:"claim"`
	Index        uint64             `json:"index,omitempty"`
	TrustVersion int                `json:"trust_version"`
	Signers      []signing.Approval `json:"signers"`
	// At is the time of the approval, and Grounds lists the approvers of each path. Both are needed
	// to check the approval against a later trust policy (see signing.Unit).
	At      time.Time        `json:"at,omitzero"`
	Grounds []signing.Ground `json:"grounds,omitempty"`
	// Rules is the version of the rules of the claim that activated the revision. Releases before 0.4 left
	// it 0. It selects how the revision is compiled, so that an upgrade does not change the spec hashes.
	Rules signing.Rules `json:"rules,omitempty"`
	// RequestedAt is verified.Accepted.RequestedAt.
	RequestedAt time.Time          `json:"requested_at,omitzero"`
	PathDates   verified.PathDates `json:"path_dates,omitempty"`
	// RestoreLimits is verified.Accepted.RestoreLimits.
	RestoreLimits map[string]time.Time `json:"restore_limits,omitempty"`
	// StaleRestores is verified.Accepted.StaleRestores.
	StaleRestores []string `json:"stale_restores,omitempty"`
	// Signed is verified.Accepted.Signed.
	Signed verified.SignatureTimes `json:"signed,omitzero"`
	// KeptDigests is desired.Deployment.KeptDigests.
	KeptDigests desired.KeptDigests `json:"kept_digests,omitempty"`
	// Displaced is set for a preview that is stopped because another deployment has taken its port or domain.
	Displaced bool `json:"displaced,omitempty"`
	// Promotion is set if the revision was approved under a verified_in rule.
	Promotion *signing.Promotion `json:"promotion,omitempty"`
	// Standing is set if the current policy would not approve the revision.
	Standing *Standing `json:"standing,omitempty"`
	// HostGateway is true if the current policy allows the deployment's containers to connect to
	// their node.
	HostGateway bool `json:"host_gateway,omitempty"`
	// Privileges lists the privileges that trust.yaml granted to the deployment when this revision
	// was accepted. It is nil, as opposed to empty, if the JACO release that accepted the revision
	// did not record privileges.
	Privileges []string `json:"privileges,omitzero"`
	// HostRoots maps the source of each confined bind mount to the host directory that confines it
	// (see desired.Deployment.HostRoots). It is set only if Privileges is nil.
	HostRoots map[string]string `json:"host_roots,omitempty"`
}

// InvalidPin is an approved revision that does not compile.
type InvalidPin struct {
	Revision signing.Hash `json:"revision"`
	Tree     signing.Hash `json:"tree"`
	Reason   string       `json:"reason"`
	// Format is the newest log format of the version that refused the revision, or 0 if that version
	// did not record it.
	Format uint32 `json:"format,omitempty"`
	// Policy is the digest of the trust policy under which the revision was refused for good. It is empty
	// if another claim may solve the problem, as with most conflicts.
	Policy string `json:"policy,omitempty"`
	// Lapsed is verified.Unstarted.Lapsed.
	Lapsed bool `json:"lapsed,omitempty"`
	// Grantable is verified.Invalid.Grantable.
	Grantable bool `json:"grantable,omitempty"`
	// AddsRisks is verified.Invalid.AddsRisks.
	AddsRisks bool `json:"adds_risks,omitempty"`
}

// Store keeps the Record in trust.json and, for a large fleet, a units file. The Verifier owns it. Only Raise may be called
// concurrently with the other methods.
type Store struct {
	directory string
	disk      atomicfile.Disk

	mu      sync.Mutex // guards the fields below, and writes to the files
	version int        // version of the file on disk, or 0 if there is none
	units   unitsFile  // the units file that trust.json refers to
}

// storeFile is the name of the record's file. Its first line holds a version and the SHA-256 of the
// rest of the file.
const (
	storeFile   = "trust.json"
	storeFormat = "jaco-trust-"
	storeHeader = storeFormat + "1 "
	// storeNewest is the newest version of the trust store file that this jacod reads. The layout
	// changes only at splitVersion. The file's version is set to the cluster's current log format, so that
	// a jacod that cannot read the raft log also refuses this file.
	storeNewest = int(cluster.FormatNewest)
)

// OpenStore returns the store in directory. It creates the directory with mode 0700 if necessary,
// and removes temporary files left by a crash.
func OpenStore(directory string) (*Store, error) {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return nil, fmt.Errorf("open trust store: %w", withAdvice(directory, err))
	}
	if err := atomicfile.Clean(filepath.Join(directory, storeFile)); err != nil {
		return nil, fmt.Errorf("open trust store: %w", withAdvice(directory, err))
	}
	return &Store{directory: directory}, nil
}

// Load reads the record. It returns ErrNoTrust if the file does not exist. Other errors wrap
// ErrCorrupt if the file is damaged, and ErrNewerStore if its version is too new.
func (s *Store) Load() (*Record, error) {
	path := filepath.Join(s.directory, storeFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoTrust
	}
	if err != nil {
		return nil, fmt.Errorf("read trust store: %w", withAdvice(s.directory, err))
	}
	header, body, _ := bytes.Cut(data, []byte("\n"))
	sum := sha256.Sum256(body)
	version := versionOf(header)
	if version > storeNewest {
		return nil, fmt.Errorf("%s: %w", path, ErrNewerStore)
	}
	if version < 1 || string(header) != headerOf(version, sum) {
		return nil, fmt.Errorf("%s: %w", path, ErrCorrupt)
	}
	stored := new(storedRecord)
	if err := json.Unmarshal(body, stored); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", path, ErrCorrupt, err)
	}
	record, units, err := s.assemble(stored)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version, s.units = version, units
	return record, nil
}

// Save replaces the record atomically. If it returns nil, the new record is on disk. An error never
// leaves a partly written record. The record's map values must not be modified in place afterwards.
func (s *Store) Save(record *Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, units, err := s.split(record)
	if err != nil {
		return err
	}
	body, err := json.Marshal(&stored)
	if err != nil {
		return fmt.Errorf("encode trust store: %w", err)
	}
	sum := sha256.Sum256(body)
	s.version = max(s.version, 1)
	data := append([]byte(headerOf(s.version, sum)+"\n"), body...)
	if err := s.disk.Write(filepath.Join(s.directory, storeFile), data); err != nil {
		return fmt.Errorf("write trust store: %w", withAdvice(s.directory, err))
	}
	if units.sum != s.units.sum {
		s.units = units
		s.removeOldUnitsFiles()
	}
	return nil
}

// Raise increases the version of the file on disk, so that a jacod that does not know that version
// refuses the file.
func (s *Store) Raise(version int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.version >= version {
		return nil
	}
	data, err := os.ReadFile(filepath.Join(s.directory, storeFile))
	if err != nil {
		return fmt.Errorf("read trust store: %w", withAdvice(s.directory, err))
	}
	_, body, _ := bytes.Cut(data, []byte("\n"))
	data = append([]byte(headerOf(version, sha256.Sum256(body))+"\n"), body...)
	if err := s.disk.Write(filepath.Join(s.directory, storeFile), data); err != nil {
		return fmt.Errorf("write trust store: %w", withAdvice(s.directory, err))
	}
	s.version = version
	return nil
}

// headerOf returns the file's first line for a version and the checksum of the body.
func headerOf(version int, sum [sha256.Size]byte) string {
	return storeFormat + strconv.Itoa(version) + " " + hex.EncodeToString(sum[:])
}

// versionOf returns the version in a header line, or 0 if the line is malformed.
func versionOf(header []byte) int {
	rest, known := bytes.CutPrefix(header, []byte(storeFormat))
	digits, _, found := bytes.Cut(rest, []byte(" "))
	version, err := strconv.ParseUint(string(digits), 10, 16)
	if !known || !found || err != nil {
		return 0
	}
	return int(version)
}

// withAdvice appends advice for the operator to a disk error. It returns the error unchanged if no
// advice applies.
func withAdvice(directory string, err error) error {
	if advice := diskstore.DiskAdvice(directory, err); advice != "" {
		return fmt.Errorf("%w: %s", err, advice)
	}
	return err
}
