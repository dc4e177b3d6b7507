package signing

import "time"

// Position is the verification state that a node has reached: the last accepted commit and the
// approval state of each unit. A Position and the git objects are enough to verify the next range
// of commits. It is a plain value that marshals to JSON. Position.Trust returns the policy in force.
type Position struct {
	// Commit is the accepted commit.
	Commit Hash `json:"commit"`
	// Anchor is set if Commit is the pinned anchor and no commit has been accepted after it. In a
	// new cluster, the signer of the first descendant also approves the anchor's files.
	Anchor bool `json:"anchor,omitempty"`
	// Units has an entry for each deployment that is approved, pending or blocked, by name. The
	// entry for cluster.yaml is named ClusterUnit.
	Units map[string]Unit `json:"units,omitempty"`
	// Environments lists the cluster's pinned environments. The list only grows, by the cluster's
	// entry in trust.yaml (see Trust.Extend), so the first environment never changes.
	Environments []string `json:"environments,omitempty"`
	// Pulled is the newest mainline commit whose first parent is not on the mainline, as after
	// "git pull". First parents show the mainline only back to that commit.
	Pulled Hash `json:"pulled,omitzero"`
	// NotBefore is the date of the signature that completed the last reanchor, in Unix seconds. Commits and tags
	// with an earlier date do not count, because they may have counted in the abandoned history.
	NotBefore int64 `json:"not_before,omitempty"`
	// Policy describes a change of the trust files that has not taken effect, and the suspended keys. It is nil
	// if the trust files of Commit are in force and no key is suspended.
	Policy *WaitingPolicy `json:"policy,omitempty"`
	// Withdrawals lists the newest withdrawals of approvals.
	Withdrawals Withdrawals `json:"withdrawals,omitempty"`
}

// PolicyCommit returns the commit whose trust.yaml and keys/ are in force.
func (p Position) PolicyCommit() Hash {
	if p.Policy != nil {
		return p.Policy.InForce
	}
	return p.Commit
}

// Trust reads the policy that is in force at the position. The policy refuses the signatures of
// suspended keys. The errors are those of LoadTrust.
func (p Position) Trust(src Source) (*Trust, error) {
	trust, err := LoadTrust(src, p.PolicyCommit())
	if err != nil || p.Policy == nil {
		return trust, err
	}
	return trust.suspending(p.Policy.Suspended), nil
}

// Names of the units that are not deployments. They are not valid deployment names.
const (
	// ClusterUnit is cluster.yaml.
	ClusterUnit = "cluster"
	// TrustUnit is trust.yaml and keys/. It appears in Verdict.Pending but never in Position.Units;
	// see Position.Policy.
	TrustUnit = "trust"
	// ReanchorUnit names a request to skip a refused commit or to accept a rewritten history (a
	// reanchor). It appears only in Verdict.Pending.
	ReanchorUnit = "reanchor"
)

// allUnits is the scope of an approval that applies to every deployment.
const allUnits = "all"

// Unit is the approval state of one deployment folder or of cluster.yaml.
type Unit struct {
	// Revision is the commit at which the unit was last approved, or zero if it was never approved.
	Revision Hash `json:"revision"`
	// Tree is the unit's content at Revision: the folder's tree id, or the blob id of cluster.yaml.
	// It is zero if the unit was never approved or was removed. The tree omits the folders of other
	// environments (see EnvironmentTree).
	Tree Hash `json:"tree"`
	// Folder is the entry of deployments/ that Tree comes from, and Environment is the folder of
	// env/ that applies. Both are empty if Tree has no environment. For ClusterUnit, Environment is
	// set if the file is clusters/ENVIRONMENT.yaml.
	Folder      string `json:"folder,omitempty"`
	Environment string `json:"environment,omitempty"`
	// At is the verification time (Options.Now) at which the unit was last approved or reapproved,
	// or zero if unknown.
	At time.Time `json:"at,omitzero"`
	// Signers lists the approvals of Revision.
	Signers []Approval `json:"signers,omitempty"`
	// Grounds records who approved each path, starting with the paths that Revision changed. It
	// holds up to 100 paths for Trust.Judge, plus the compose file for Trust.AlsoApproves. A Ground
	// without paths holds a key that approved an earlier change, whose lines may still be there.
	Grounds []Ground `json:"grounds,omitempty"`
	// Since is the mainline commit that introduced the pending content, or zero if no change is
	// pending.
	Since Hash `json:"since,omitzero"`
	// Waits is the id of the pending content, in the same form as Tree. It is zero if no change is
	// pending, or if the pending change removes the unit.
	Waits Hash `json:"waits,omitzero"`
	// Vouched lists the paths that differ from the approved content, with the approvals of their
	// current versions. It is sorted by path.
	Vouched []Vouch `json:"vouched,omitempty"`
	// Changes leads from the approved content to the pending content, oldest first.
	Changes []Change `json:"changes,omitempty"`
	// Changed is the mainline commit that last changed the unit on the branch. Zero means Revision.
	Changed Hash `json:"changed,omitzero"`
	// CleanSince is a mainline commit after which no unapproved content of the unit has been replaced
	// or merged. Zero means Revision.
	CleanSince Hash `json:"clean_since,omitzero"`
	// History lists the last changes of the unit on the mainline, oldest first. It is kept only with
	// Trust.CombineApprovals.
	History []PastChange `json:"history,omitempty"`
	// Proposed lists the paths that contain an unapproved change by a forge, sorted. Only the rules
	// before RulesChanges set it.
	Proposed []Proposal `json:"proposed,omitempty"`
	// Blocked is set if a problem prevents any new approval of the unit.
	Blocked *Blocked `json:"blocked,omitempty"`
	// Reapprovals are the approvals collected so far for an incomplete Reapproval.
	Reapprovals []Approval `json:"reapprovals,omitempty"`
	// Promotion is set if Tree was approved under a verified_in rule. Promoting is set if such a
	// rule applies to the pending content.
	Promotion *Promotion        `json:"promotion,omitempty"`
	Promoting *PendingPromotion `json:"promoting,omitempty"`
	// Removed is set if the unit's removal is approved, but awaits an Allow-Prune trailer. It is the
	// accepted commit at which the wait began. Verify treats the unit as removed, and never sets
	// the field. Its caller keeps the approved revision in place; see WithApprovedOf.
	Removed Hash `json:"removed,omitzero"`
}

// Blocked describes a problem in a deployment's folder or in cluster.yaml that requires a new
// commit to fix. No signature can resolve it. The unit's previously approved revision stays
// approved.
type Blocked struct {
	// Since is the mainline commit that introduced the problem.
	Since Hash `json:"since"`
	// Reason is the stored form of the problem, whose spelling never changes. Show Message instead.
	Reason string `json:"reason"`
	// By is the entry of deployments/ to which a missing folder was probably renamed. The unit is
	// not removed while that entry is undeployable.
	By string `json:"by,omitempty"`
	// Folder and Environment are set if the problem concerns one environment of a folder.
	Folder      string `json:"folder,omitempty"`
	Environment string `json:"environment,omitempty"`
}

// Ground records which signers approved some paths of a unit. Signers holds their names in
// trust.yaml.
type Ground struct {
	Paths   []string `json:"paths"`
	Signers []string `json:"signers"`
	// Approvals is set if the paths were approved in an earlier revision and have not changed
	// since. It holds that revision's approvals. If it is empty, Unit.Signers and Unit.At apply.
	Approvals []Approval `json:"approvals,omitempty"`
	// At is the time at which the earlier revision was approved. It is set with Approvals.
	At time.Time `json:"at,omitzero"`
	// Unconfirmed is set with Approvals if the signers of all later revisions could not have approved the paths. For
	// example, a bot has only changed an image tag. Trust.Judge then still applies the current rules to the paths.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// confirmed reports whether the paths are exempt from the current rules, because a later revision was approved by
// signers who could have approved them.
func (g Ground) confirmed() bool { return len(g.Approvals) > 0 && !g.Unconfirmed }

// Approval identifies a valid signature and its signer.
type Approval struct {
	// Signer is the name in trust.yaml.
	Signer string `json:"signer"`
	// Key is the fingerprint of the key: "SHA256:…" for SSH, upper-case
	// hexadecimal for OpenPGP.
	Key string `json:"key"`
	// Commit is the id of the signed commit or tag.
	Commit Hash `json:"commit"`
	// Tree is set if the signer approved the whole unit with a tag or a trailer. It is the id of
	// the approved content, or git's empty tree for a removal. Such an approval lapses when the
	// unit's content changes.
	//
	// If Tree is zero, the signer changed a single path, and approves only that version of the
	// path.
	Tree Hash `json:"tree,omitzero"`
	// ImageTags is set if the signer is a forge that changed only image tags, which the path's rule
	// allows with image_tags_by.
	ImageTags bool `json:"image_tags,omitempty"`
}

// Vouch lists the approvals of the current version of a path.
type Vouch struct {
	Path string `json:"path"`
	// Content and Mode are the path's object id and git file mode. Both are zero for a removed
	// path.
	Content Hash       `json:"content"`
	Mode    uint32     `json:"mode"`
	Signers []Approval `json:"signers"`
}

// Verdict is the result of verifying a range of commits.
type Verdict struct {
	// Position is the new accepted position, at the last mainline commit before the first bad
	// commit. It equals the old position if nothing was accepted.
	Position Position
	// Commits lists the newly accepted commits in the order of verification: parents first, and
	// side branches before their merge.
	Commits []SignedCommit
	// Approved names the units that have a new approved revision, sorted.
	Approved []string
	// Reviews describes, for each unit in Approved, who has seen the changes that led to the new
	// revision. It is set only under RulesChanges.
	Reviews map[string]ChangeReview `json:"-"`
	// Reapproved names the units whose unchanged content was approved again, sorted.
	Reapproved []string
	// Passed lists, by unit, the revisions that were approved and then superseded within this
	// range, oldest first.
	Passed map[string][]Passed
	// Computed holds the trees of Position and Passed that this verification computed, because they
	// omit the folders of other environments. The repository does not contain them. The Source of a
	// later verification must provide them.
	Computed Objects
	// Pending lists the units that need more approvals, sorted by name. It includes TrustUnit or
	// ReanchorUnit if more approvals would resolve the refusal in Verdict.Refusal.
	Pending []Pending
	// Tags lists the tags of Options.Tags that counted, sorted. Verifying the same range with only
	// these tags gives the same verdict.
	Tags []Hash
	// TagApprovals is the number of those tags, where each counted entry of a list stands for one tag.
	TagApprovals int `json:"-"`
	// GiveUps lists the volume copies that root signers discarded with Give-Up trailers in the
	// newly accepted commits, in order.
	GiveUps []GiveUp
	// GiveUpProblems lists the Give-Up trailers that have no effect.
	GiveUpProblems []GiveUpProblem
	// Reanchored is set if the root signers ordered a reanchor.
	Reanchored *Reanchored
	// Policies lists the commits whose trust policies took effect in the range, oldest first.
	Policies []Hash `json:",omitempty"`
	// Refusal is set if verification stopped before the tip because of a bad commit.
	Refusal *Refusal
	// Unsigned is set if verification stopped before the tip only because the newest commits are
	// unsigned, under "unsigned_commits: wait".
	Unsigned *Unsigned `json:",omitempty"`
}

// Unsigned describes the commits without a valid signature at the tip of the branch. They are
// accepted once a signed commit follows them, or an approval tag covers them.
type Unsigned struct {
	// Commits is the number of commits.
	Commits int
	// Pending lists the units that the commits change, as Verdict.Pending would.
	Pending []Pending
	// Position is the state if the commits were accepted. It serves only to explain the wait; see IgnoredTags.
	Position Position `json:"-"`
}

// Passed is a revision of a unit that was superseded within the same range. Its fields have the same
// meaning as in Unit.
type Passed struct {
	Revision, Tree      Hash
	Folder, Environment string
}

// ChangeReview lists the signers who approved every change between two revisions of a unit.
type ChangeReview struct {
	// Signers is empty if a change may have moved files into the unit, because a diff hides their lines.
	Signers []string
	// Renamed is set if all moved files came from that unit, whose folder was removed. Renamers then
	// lists the signers.
	Renamed  string
	Renamers []string
}

// SignedCommit is an accepted commit and its signer. For a commit that was vouched for, the signer
// is the root signer who vouched. Signer is empty for a commit without a valid signature.
type SignedCommit struct {
	Commit Hash
	Signer string
	Key    string
	// TrustVersion is the version of the trust.yaml under which the commit was verified.
	TrustVersion int
	Subject      string
	// Paths is the number of paths that the commit itself changed. With "history: first-parent" in
	// trust.yaml, a merge also counts the paths that the merged branch changed. Only deployments/,
	// keys/, cluster.yaml and trust.yaml are counted.
	Paths int
	// RollbackFloor is set if the commit has the trailer "Rollback-Floor: true", which forbids
	// rollbacks to earlier revisions. The trailer is ignored if a forge signed the commit, or if
	// the commit was vouched for.
	RollbackFloor bool
	// FloorChanges lists the commit's changes below deployments/, if RollbackFloor is set and the
	// fleet has environments.
	FloorChanges []FileVersion `json:",omitempty"`
	// AllowPrune is the number in the trailer "Allow-Prune: N" if a root signer signed the commit,
	// and 0 otherwise.
	AllowPrune int
	// AllowPruneOf lists the deployments in a root signer's "Allow-Prune: NAME, NAME" trailers, in
	// the form that Position.Resolve accepts.
	AllowPruneOf []string `json:",omitempty"`
	// Proposal is set if the signer is a forge that may propose changes, or if there is no signer.
	Proposal bool
}

// FileVersion is one version of a path. Content and Mode are zero for a removed path.
type FileVersion struct {
	Path    string `json:"path"`
	Content Hash   `json:"content"`
	Mode    uint32 `json:"mode"`
}

// Reanchored describes a reanchor: the root signers ordered verification to jump from the accepted
// commit to another commit. The target is past a refused commit, or in a rewritten history.
type Reanchored struct {
	From, To Hash
	Signers  []Approval
}

// Pending is one unit whose newest content waits for approval.
type Pending struct {
	Unit string
	// Revision is the commit to approve: the mainline commit that introduced the pending content.
	Revision Hash
	// Have lists the signers who have signed so far, sorted.
	Have []string
	// Need is the highest threshold among the pending paths.
	Need int
	// Eligible lists the signers who can give the missing approvals, sorted.
	Eligible []string
	// Paths lists the paths that have too few approvals, sorted. It is empty if the change lacks
	// only a receipt.
	Paths []string
	// Reason is a human-readable explanation.
	Reason string
	// Command is the shell command that an eligible signer runs to approve the unit.
	Command string
	// ProposedBy is the forge that proposed the change or a part of it, or "".
	ProposedBy string `json:",omitempty"`
	// Unsigned lists the first commits without a valid signature that an approval would cover.
	Unsigned []Hash `json:",omitempty"`
	// Invalid is set for TrustUnit if no approval would help, and a new commit is needed. Command
	// then restores the policy in force, or is "".
	Invalid bool `json:",omitempty"`
	// ImageTags is set for a release that has not reached the branch. It lists the tags that the release would set.
	ImageTags []string `json:",omitempty"`
}

// Reason is the machine-readable cause of a refusal. The values appear in JSON and in the audit
// log: never rename them.
type Reason string

// The reasons for which a range is refused.
const (
	ReasonUnsigned      Reason = "unsigned"        // no signature at all
	ReasonUnknownSigner Reason = "unknown-signer"  // signed by a key that trust.yaml does not list
	ReasonBadSignature  Reason = "bad-signature"   // a signature that does not verify, or of an unsupported kind
	ReasonRevoked       Reason = "revoked-key"     // signed by a revoked key
	ReasonExpired       Reason = "expired-signer"  // the signer or key is not valid at Options.Now
	ReasonMalformed     Reason = "malformed"       // a commit or tree that the strict decoder refuses
	ReasonRewritten     Reason = "rewritten"       // the tip does not descend from the accepted commit
	ReasonFoxtrot       Reason = "foxtrot-merge"   // only in old logs; such merges are now verified normally
	ReasonTrust         Reason = "trust-change"    // trust.yaml or keys/ changed against the rules
	ReasonNoRule        Reason = "no-rule"         // only in old logs; a path without a rule is now pending
	ReasonMerge         Reason = "merge"           // a merge that the rules do not allow
	ReasonTooLarge      Reason = "too-large"       // a limit was exceeded
	ReasonTrustPending  Reason = "trust-pending"   // a trust change needs more approvals by root signers
	ReasonNoTarget      Reason = "no-target"       // require_target is set, and a change was not signed for this branch
	ReasonTampered      Reason = "tampered-object" // an object does not match its id
)

// Refusal describes the first bad commit of a range.
type Refusal struct {
	// Commit is the bad commit.
	Commit Hash
	// Chain is the mainline commit that adds the bad commit to the branch. It differs from Commit
	// only if the bad commit is on a side branch.
	Chain  Hash
	Reason Reason
	// Detail describes the problem.
	Detail string
	// Advice explains how to resolve the problem, with commands.
	Advice string
}

// Options holds the parameters of a verification.
type Options struct {
	// Now is the time against which signers and keys are checked for expiry. In a cluster it is the
	// time of the raft log entry, so that all nodes agree.
	Now time.Time
	// Branch is the branch name for advice and Deploy-Target trailers. The default is "main".
	Branch string
	// Tags lists the ids of annotated tags that may be approvals, in any order. A tag is ignored if
	// it is malformed, is not named approve/<unit>/…, lacks a valid signature, or approves no
	// unit. If Verify needs a tag that the source does not have, it returns an error.
	Tags []Hash
	// SkipUnreadableTags ignores a tag on a pull request's head if the source cannot provide that
	// commit's history. Set it if Tags holds all tags of a repository, and not the tags of a claim.
	SkipUnreadableTags bool
	// TagCache may be nil. Verify does not read the cached tags from the source, so omit the cache when you record evidence.
	TagCache *TagCache
	// MaxStep is the maximum number of commits that one mainline commit may bring in, including
	// itself. The default is 500.
	MaxStep int
	// Rules selects the version of the approval rules.
	Rules Rules
	// Sections parses cluster.yaml. RulesSections requires it.
	Sections SectionReader
	// Images finds the images of a deployment. Without it, no receipt meets a verified_in rule.
	Images ImageReader
	// ClusterID selects the entry of the "clusters" section of trust.yaml that extends
	// Position.Environments.
	ClusterID string
}
