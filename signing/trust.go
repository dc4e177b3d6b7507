package signing

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing/gitobject"

	"github.com/jaco-sh/jaco/desired/limit"
)

// The top-level entries of a fleet repository.
const (
	trustFile   = "trust.yaml"
	keysDir     = "keys"
	clusterFile = "cluster.yaml"
	deployDir   = "deployments"
)

// Class is the kind of a signer.
type Class string

// The classes of signers.
const (
	// Person is the default class. A rule without a list of signers allows every person.
	Person Class = "person"
	// Bot can approve only paths whose rule lists it by name, and the files of Signer.Images.
	Bot Class = "bot"
	// Forge can sign only clean merges, unless Signer.Proposes is set. Its signature is not an
	// approval.
	Forge Class = "forge"
)

// Signer is a signer listed in trust.yaml.
type Signer struct {
	Name  string
	Class Class
	Keys  []Key
	// AgeKeys lists the age recipients that the signer's key files record in comments. They cannot sign.
	AgeKeys []string
	// ValidUntil is the time from which new signatures by the signer are refused. Zero means no
	// expiry.
	ValidUntil time.Time
	// Proposes is set for a forge with "commits: propose"; see Proposal.
	Proposes bool
	// Images lists the deployments, such as "shop@staging", whose images.env a bot may approve alone.
	Images []string
}

// validAt reports whether the signer may sign at that time.
func (s *Signer) validAt(now time.Time) bool {
	return s.ValidUntil.IsZero() || now.Before(s.ValidUntil)
}

// Revocation is an entry of the revoked list in trust.yaml. New signatures by a revoked key are
// always refused, regardless of the Since field. If the Compromised field is set, the revisions
// that the key approved at or after the time in Since are suspect. Callers also use that field to
// revoke the signer's tokens (see Trust.Compromised).
type Revocation struct {
	Key         string
	Since       time.Time
	Compromised bool
	Reason      string
}

// KeyGenerations is the cluster_keys section of trust.yaml. Raising a number rotates that key.
// Zero means that the field is not set, which counts as 1.
type KeyGenerations struct {
	CA     uint32 `json:"ca,omitempty"`     // the cluster CA and the keys of all nodes
	Secret uint32 `json:"secret,omitempty"` // the secret from which deployment keys are derived
}

// Trust is a parsed trust.yaml with its keys. It is immutable and safe for
// concurrent use.
type Trust struct {
	// Version increases by one with every change.
	Version int
	// Digest is the SHA-256 of the raw trust.yaml and the key files that it references.
	Digest [sha256.Size]byte
	// Root lists the root signers, sorted. They approve changes to trust.yaml and keys/. They also
	// approve cluster.yaml if no rule matches that file.
	Root []string
	// RootThreshold is the number of root signers who must approve, at least 1.
	RootThreshold int
	// Signers are sorted by name.
	Signers []Signer
	// Revoked lists the revocations in file order.
	Revoked []Revocation
	// FirstParent is set if only mainline commits need a signature. The signer of a merge then
	// vouches for the merged changes.
	FirstParent bool
	// MergesApprove is set if signing a mainline merge also approves the merged changes.
	MergesApprove bool
	// CombineApprovals is set if an approval still counts after other approved changes of other lines.
	CombineApprovals bool
	// RequireTarget is set if every change needs a signed Deploy-Target trailer or an approval tag.
	RequireTarget bool
	// UnsignedWait is set if a commit without a valid signature is a change with no approvals.
	// Otherwise such a commit is refused.
	UnsignedWait bool
	// EmergencyApprovals is the highest number of signers that a maintenance, scale or rollback tag needs. If it is 0,
	// such a tag needs as many signers as a commit with the same effect.
	EmergencyApprovals int
	// RollbackApprovals is EmergencyApprovals for a rollback only. It applies if that field is not set.
	RollbackApprovals int
	// DowngradeApprovals is RollbackApprovals for a tag with RollbackOptions.Downgrade.
	DowngradeApprovals int
	// ImagesPinned is set if every image reference must have a digest.
	ImagesPinned bool
	// RestrictsMetadata is set if containers need the privilege cloud-metadata to reach a cloud's
	// metadata service.
	RestrictsMetadata bool
	// NamesInEnvironment is set if a name such as db.shop resolves in the client's own environment, provided that shop runs there.
	NamesInEnvironment bool
	// MaxAge is the time without a new commit after which an alert is raised. Zero disables the
	// alert.
	MaxAge time.Duration
	// ClusterKeys holds the counters that request a rotation of the cluster's own keys.
	ClusterKeys KeyGenerations
	// Environments lists the names that env/ folders may use, in file order.
	Environments []string
	// Clusters are sorted by name.
	Clusters []Cluster

	environment   string   // selects the rules and grants; see In
	pinned        []string // the cluster's environments; see For
	reserved      reservations
	rules         []rule
	sections      map[string]*rule    // cluster_sections, by SectionPath; nil if the field is absent
	grants        map[string][]grant  // by folder
	imageBots     map[string][]string // the bots with a grant, by the path of an images.env
	owners        map[string]int      // fingerprint to index in Signers
	revoked       map[string]int      // fingerprint of a signer's key to index in Revoked
	selfRevoked   map[string]bool     // fingerprints of keys that are revoked by their own key blocks
	suspended     map[string]bool     // fingerprints; see WaitingPolicy.Suspended
	keyring       *Keyring
	nearLimits    limit.Warnings
	release7Field string // a field of the file that needs RulesRelease7, or ""
	release6Field string // a field of the file that needs RulesRelease6, or ""
	release5Field string // a field of the file that needs RulesRelease5, or ""
	newField      string // a field of the file that needs RulesChanges, or ""
}

// rule defines who may approve the paths that match its patterns, and how many approvals they need.
type rule struct {
	patterns  []pattern
	signers   []string      // sorted; nil means every person
	approvals int           // at least 1
	imageTags *ImageTagRule // nil without image_tags_by

	environments []string   // nil means every environment
	verifiedIn   VerifiedIn // zero if the rule needs no receipt
}

// LoadTrust reads the trust policy of a commit: trust.yaml and the key files that it references.
// The error wraps ErrNotFound if a git object is missing, and the source's error if the source
// failed. Any other error means that the commit has no valid policy.
func LoadTrust(src Source, commit Hash) (*Trust, error) {
	c, err := ReadCommit(src, commit)
	if err != nil {
		return nil, fmt.Errorf("load the trust policy of commit %s: %w", commit.Short(), err)
	}
	trust, err := loadTrust(src, c.Tree)
	if err != nil {
		return nil, fmt.Errorf("load the trust policy of commit %s: %w", commit.Short(), err)
	}
	return trust, nil
}

// loadTrust is like LoadTrust, but takes a tree. If a file is not in the tree, the error wraps
// fs.ErrNotExist and not ErrNotFound.
func loadTrust(src Source, tree Hash) (*Trust, error) {
	files := NewTreeFS(src, tree)
	data, err := fs.ReadFile(files, trustFile)
	if err != nil {
		return nil, err
	}
	return ParseTrust(data, func(path string) ([]byte, error) { return fs.ReadFile(files, path) })
}

// Anchor returns the initial verification state (Position) for a commit, and that commit's trust
// policy, which is trusted without a signature. No deployment is approved yet: the first accepted
// descendant is verified as if it had changed every path in its tree.
func Anchor(src Source, commit Hash) (Position, *Trust, error) {
	trust, err := LoadTrust(src, commit)
	if err != nil {
		return Position{}, nil, fmt.Errorf("anchor: %w", err)
	}
	return Position{Commit: commit, Anchor: true}, trust, nil
}

// SignerOf returns the signer of a commit under the policy. The error explains why the signature
// does not count, in the same words as a refusal.
func (t *Trust) SignerOf(c *Commit, now time.Time) (Approval, error) {
	return t.signature(c.Payload, c.Signature, now)
}

// signature verifies a signature under the policy and returns its signer. The error is a
// *refusalError. For a suspended key, both results are set.
func (t *Trust) signature(payload, signature []byte, now time.Time) (Approval, error) {
	key, forgeFormat, err := t.keyring.verify(payload, signature, now)
	if errors.Is(err, ErrUnsigned) {
		if c, err := gitobject.DecodeExtendedCommit(payload); err == nil && c.UnknownHeader != "" {
			return Approval{}, refuse(ReasonUnsigned,
				"the commit counts as unsigned, because it has the unknown header %q", c.UnknownHeader)
		}
	}
	if errors.Is(err, ErrUnsigned) && t.hasForge() && isMerge(payload) {
		return Approval{}, refuse(ReasonUnsigned, "the merge commit is not signed. If the forge's merge button created it, configure the forge to sign merges "+
			"(Forgejo and Gitea: set MERGES = always under [repository.signing] in app.ini; GitLab: enable signing of web-based commits)")
	}
	if errors.Is(err, ErrUnsigned) && len(t.Proposers()) > 0 && bytes.HasPrefix(payload, []byte("tree ")) {
		return Approval{}, refuse(ReasonUnsigned, "no signature found. If this is an edit in the forge's web interface, configure the forge to sign edits "+
			"(Forgejo and Gitea: set CRUD_ACTIONS = always under [repository.signing] in app.ini). If GitLab kept a merge request's "+
			"commit, require squashing, with a squash commit template that differs from the commit's message")
	}
	if err != nil {
		return Approval{}, signatureRefusal(err)
	}
	return t.approvalBy(key, forgeFormat, now)
}

// approvalBy is like signature, for a signature that the key is known to have made.
func (t *Trust) approvalBy(key Key, forgeFormat bool, now time.Time) (Approval, error) {
	at, listed := t.owners[key.Fingerprint]
	if !listed {
		return Approval{}, refuse(ReasonUnknownSigner, "key %s is not listed in trust.yaml", key.Fingerprint)
	}
	signer := &t.Signers[at]
	if forgeFormat && signer.Class != Forge {
		return Approval{}, refuse(ReasonBadSignature, "the signature has a format that only forges produce, but signer %s is not a forge: "+
			"list the forge's key in trust.yaml as a separate signer with `class: forge`", signer.Name)
	}
	if i, revoked := t.revoked[key.Fingerprint]; revoked {
		detail := fmt.Sprintf("key %s of %s is revoked", key.Fingerprint, signer.Name)
		if reason := t.Revoked[i].Reason; reason != "" {
			detail += ": " + reason
		}
		return Approval{}, refuse(ReasonRevoked, "%s", detail)
	}
	if !signer.validAt(now) {
		return Approval{}, refuse(ReasonExpired, "signer %s expired at %s (valid_until in trust.yaml)",
			signer.Name, signer.ValidUntil.Format(time.RFC3339))
	}
	who := Approval{Signer: signer.Name, Key: key.Fingerprint}
	if t.suspended[who.Key] {
		return who, refuse(ReasonRevoked, "key %s of %s is suspended, because a waiting change of trust.yaml revokes it", who.Key, who.Signer)
	}
	return who, nil
}

// hasForge reports whether the policy has a signer of class Forge.
func (t *Trust) hasForge() bool {
	return slices.ContainsFunc(t.Signers, func(s Signer) bool { return s.Class == Forge })
}

// isMerge reports whether the payload is a commit with several parents.
func isMerge(payload []byte) bool {
	header, _, _ := bytes.Cut(payload, []byte("\n\n"))
	return bytes.Count(header, []byte("\nparent ")) > 1
}

// signatureRefusal converts a Keyring error to a refusal. The default reason is ReasonBadSignature.
func signatureRefusal(err error) error {
	switch {
	case errors.Is(err, ErrUnsigned):
		return refuse(ReasonUnsigned, "no signature found")
	case errors.Is(err, ErrUnknownKey):
		return refuse(ReasonUnknownSigner, "%v is not listed in trust.yaml", err)
	case errors.Is(err, ErrKeyNotYetValid):
		return &refusalError{reason: ReasonExpired, detail: err.Error(), cause: ErrKeyNotYetValid}
	case errors.Is(err, ErrKeyExpired):
		return refuse(ReasonExpired, "%v", err)
	case errors.Is(err, ErrKeyRevoked):
		return refuse(ReasonRevoked, "%v", err)
	}
	return refuse(ReasonBadSignature, "%v", err)
}

// stillValid reports whether an earlier approval still counts. Its key must still belong to the
// same signer, and be neither revoked nor suspended.
func (t *Trust) stillValid(a Approval) bool {
	at, listed := t.owners[a.Key]
	sameOwner := listed && t.Signers[at].Name == a.Signer
	return sameOwner && !t.isRevokedOrSuspended(a.Key)
}

// isRevokedOrSuspended reports whether a key is suspended, or revoked in trust.yaml or by its own OpenPGP key block.
func (t *Trust) isRevokedOrSuspended(fingerprint string) bool {
	_, revoked := t.revoked[fingerprint]
	return revoked || t.selfRevoked[fingerprint] || t.suspended[fingerprint]
}

// rule returns the last rule that matches the path, or nil. For a guarded section of cluster.yaml
// it returns the entry of cluster_sections.
func (t *Trust) rule(path string) *rule {
	if isSectionPath(path) {
		return t.sections[path]
	}
	if i := t.RuleIndex(path); i >= 0 {
		return &t.rules[i]
	}
	return nil
}

// RuleIndex returns the position under `rules` in trust.yaml of the rule that applies to a path, or -1.
func (t *Trust) RuleIndex(path string) int {
	for i := len(t.rules) - 1; i >= 0; i-- {
		if appliesIn(t.rules[i].environments, t.environment) && t.rules[i].matches(path) {
			return i
		}
	}
	return -1
}

// HasDeploymentRule reports whether any rule applies to paths below deployments/. Without such a
// rule, no deployment can be approved.
func (t *Trust) HasDeploymentRule() bool {
	return slices.ContainsFunc(t.rules, func(r rule) bool {
		return slices.ContainsFunc(r.patterns, func(p pattern) bool { return !p.literal || p.segments[0] == deployDir })
	})
}

// mayApprove reports whether the path's rule allows the signer. It ignores image grants; see pathRights.
func (t *Trust) mayApprove(path, signer string) bool {
	r := t.rule(path)
	switch {
	case r == nil:
		return defaultsToRoot(path) && t.isRoot(signer)
	case r.signers != nil:
		_, found := slices.BinarySearch(r.signers, signer)
		return found
	}
	s := t.signer(signer)
	return s != nil && s.Class == Person
}

// needed returns the number of approvals that the path's rule needs.
func (t *Trust) needed(path string) int {
	if r := t.rule(path); r != nil {
		return r.approvals
	}
	return t.RootThreshold
}

// approvers returns the signers who can approve the path now under its rule, sorted.
func (t *Trust) approvers(path string, now time.Time) []string {
	var names []string
	for i := range t.Signers {
		if s := &t.Signers[i]; t.usable(s, now) && t.mayApprove(path, s.Name) {
			names = append(names, s.Name)
		}
	}
	return names
}

// usable reports whether the signer has a key that can sign at the given time.
func (t *Trust) usable(s *Signer, now time.Time) bool {
	return slices.ContainsFunc(s.Keys, func(k Key) bool { return t.usableKey(s, k.Fingerprint, now) })
}

// usableKey reports whether a key of the signer can sign at the given time. The signer must not have
// expired, and the key must be neither revoked nor suspended, and be within its validity period.
func (t *Trust) usableKey(s *Signer, fingerprint string, now time.Time) bool {
	if !s.validAt(now) || t.isRevokedOrSuspended(fingerprint) {
		return false
	}
	return slices.ContainsFunc(s.Keys, func(k Key) bool {
		return k.Fingerprint == fingerprint && k.checkTime(now) == nil && !k.openPGPExpired(now)
	})
}

// usableRoot returns the root signers who can sign now, sorted.
func (t *Trust) usableRoot(now time.Time) []string {
	var names []string
	for _, name := range t.Root {
		if t.usable(t.signer(name), now) {
			names = append(names, name)
		}
	}
	return names
}

// isForge reports whether the signer is a forge (a git hosting service). A forge's signature never
// counts as an approval.
func (t *Trust) isForge(signer string) bool {
	s := t.signer(signer)
	return s != nil && s.Class == Forge
}

// isRoot reports whether the signer is a root signer.
func (t *Trust) isRoot(signer string) bool {
	_, found := slices.BinarySearch(t.Root, signer)
	return found
}

// signer returns the signer with that name, or nil.
func (t *Trust) signer(name string) *Signer {
	at, found := slices.BinarySearchFunc(t.Signers, name, func(s Signer, name string) int {
		return strings.Compare(s.Name, name)
	})
	if !found {
		return nil
	}
	return &t.Signers[at]
}
