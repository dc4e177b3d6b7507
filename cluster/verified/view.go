package verified

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/signing"
)

// View is the desired state that one node has verified and accepted. Only cluster/verifier creates
// views, and they are the only source of desired state for the scheduler and the agent. A View is
// immutable. A nil View means that the desired state is not known yet, and callers must take no
// action.
type View struct {
	// Claim is the number of the newest claim that the node has processed, whether it accepted or
	// refused it. It is 0 right after the anchor was pinned.
	Claim        uint64
	ClaimIndex   uint64       // raft index of the newest claim that was accepted
	Commit       signing.Hash // the accepted commit
	Signers      []string     // signers of Commit; empty right after the anchor was pinned
	Anchor       signing.Hash // pinned in this node's own trust store
	TrustVersion int
	// Environments lists this node's pinned environments; see signing.Position.
	Environments []string
	// DeclaredEnvironments lists the environments of all clusters in trust.yaml. It is nil if they are unknown.
	DeclaredEnvironments []string
	// KeyRequests holds the newest requests in trust.yaml to rotate the cluster's own keys.
	KeyRequests cluster.KeyRequests
	// TokenOwners holds the current and former signers by name. It is nil while the node has
	// not loaded its accepted trust.yaml.
	TokenOwners map[string]TokenOwner
	// RestrictsMetadata is signing.Trust.RestrictsMetadata of the current policy.
	RestrictsMetadata bool
	// NamesInEnvironment is signing.Trust.NamesInEnvironment of that policy.
	NamesInEnvironment bool
	// TrustUnreadable is set if that policy could not be loaded. The two fields above and Accepted.Allowed are then unknown.
	TrustUnreadable bool
	// ImageTagRules lists the rules of trust.yaml that let a forge change image tags.
	ImageTagRules []signing.ImageTagRule
	// EmergenciesNeedTeam lists the deployments for which status offers emergency_approvals. It is sorted.
	EmergenciesNeedTeam []string
	// Intervened describes the deployments that have Accepted.Interventions.
	Intervened Intervened
	// StaleRecoveryKeys holds the indexes in backup.recovery_keys of the keys that belong to a former signer, that a
	// signer has replaced, or that trust.yaml revokes.
	StaleRecoveryKeys []int
	// TrustNearLimits lists the limits that trust.yaml has almost reached.
	TrustNearLimits limit.Warnings
	// Expiries and RootExpiresAt are from the current signing.Trust.
	Expiries      []signing.Expiry
	RootExpiresAt time.Time
	// Advanced is the time of the newest claim that introduced a commit other than a forge's
	// proposal. Status warns if that is more than MaxAge ago. A MaxAge of 0 disables the warning.
	Advanced    time.Time
	MaxAge      time.Duration
	Deployments map[string]*Accepted
	Cluster     desired.Cluster
	// ClusterInvalid is set if the newest approved cluster.yaml cannot be parsed. Cluster then
	// holds the last valid version.
	ClusterInvalid *Invalid
	// Found lists the data that only the cluster's state has, by deployment. It is nil without a backup target.
	Found map[string]desired.FoundData
	// Uncompilable lists the accepted revisions that this version of jacod cannot compile.
	Uncompilable []UncompilableRevision
	// Prune lists the volumes that may be removed, provided that no accepted revision declares
	// them.
	Prune []PrunedVolume
	// Approved maps signing.TrustUnit, and each unit that has content, to its last approved revision.
	Approved map[string]ApprovedRevision
	// Holders maps each volume that was taken over with x-jaco-from to the deployment that declared it last, among
	// the revisions that have been replaced. The key is its desired.BaseVolume. It is empty before release 0.4.
	Holders map[string]string
	// CurrentHolders maps the same volumes to the deployment that holds their data now. Unlike Holders, it also
	// considers the running revisions.
	CurrentHolders map[string]string
	// Withheld maps each volume that its original deployment may no longer use to the deployment that holds it.
	// A volume leaves the map if the original deployment takes it back, or is granted its privilege. The agent
	// refuses to mount a withheld volume as another deployment's unnamed volume.
	Withheld map[string]string
	// Released lists the domains and ports that deployments have recently stopped declaring.
	Released []desired.Released
	// Skipped lists the volumes with backups that exist only in revisions which a recovered cluster superseded as it
	// caught up with the branch. Those revisions may have run before the recovery.
	Skipped []SkippedVolume
	// PastChoices lists the copies of data that replaced revisions selected. Only a recovered cluster records them.
	PastChoices PastChoices
	// GiveUps lists the copies that root signers gave up, oldest first.
	GiveUps []GiveUp
	// GiveUpProblems lists the Give-Up trailers that had no effect.
	GiveUpProblems []GiveUpProblem
	// LeftVolumes lists the new volumes that may be meant to continue the data of a removed deployment.
	LeftVolumes []LeftVolume
	// Pending lists the changes to deployments and to cluster.yaml that are waiting for approvals.
	Pending []signing.Pending
	// BlockingPromotions holds the result of signing.BlockingPromotions for each deployment that has any.
	BlockingPromotions map[string][]signing.Change
	// Outdated lists the deployments, and cluster.yaml, whose accepted content the current trust
	// policy would not approve again. The list is sorted by name, and each entry includes its
	// remedy.
	Outdated []signing.Reapproval
	// Rules is the version of the approval rules for the next claim.
	Rules signing.Rules
	// GuardBackupSecrets is set if cluster.yaml may have been changed by signers who may not change
	// its backup section.
	GuardBackupSecrets bool
	// Refusal is why this node refused the newest claim. It is nil if the claim was accepted.
	Refusal *signing.Refusal
	// TrustVersionForgotten is set if the trust files on the branch have changed without a higher version.
	TrustVersionForgotten bool
}

// ApprovedRevision locates the approved content of a unit, with which a review compares a waiting change.
type ApprovedRevision struct {
	Commit      signing.Hash
	Environment string // see signing.Unit
	Removed     bool   // the unit's removal is approved, and waits for an Allow-Prune trailer
}

// WaitingChanges returns the changes that wait for approval, sorted by unit. They include the changes of
// unsigned commits at the head, which are newer than the view. The view may be nil.
func (v *View) WaitingChanges(stored cluster.Sync) []signing.Pending {
	if v == nil {
		return nil
	}
	if len(stored.Unsigned) == 0 || stored.State != cluster.SyncSynced || stored.Head == v.Commit {
		return v.Pending
	}
	all := slices.Concat(stored.Unsigned, v.Pending)
	slices.SortStableFunc(all, func(a, b signing.Pending) int { return strings.Compare(a.Unit, b.Unit) })
	return slices.CompactFunc(all, func(a, b signing.Pending) bool { return a.Unit == b.Unit })
}

// ApproveCommand returns the command that shows the waiting change of a unit, and approves it.
func ApproveCommand(name string) string { return "jaco audit review " + name + " --sign" }

// PrunedVolume is a volume with x-jaco-prune: true that a signed commit removed, either on its own
// or with its deployment.
type PrunedVolume struct {
	Deployment string       `json:"deployment"`
	Volume     string       `json:"volume"`   // the name in the compose file
	DockerName string       `json:"engine"`   // the name on the engine
	Revision   signing.Hash `json:"revision"` // the revision that removed the volume
}

// SkippedVolume is an entry of View.Skipped.
type SkippedVolume struct {
	Deployment string `json:"deployment"`
	Volume     string `json:"volume"` // the name in the compose file
	DockerName string `json:"engine"` // the name on the engine
}

// GiveUp identifies a copy of a volume that a root signer discarded with a Give-Up commit trailer.
// It applies to the data that was on the node when the claim was made, not to a volume that is
// created there later.
type GiveUp struct {
	Node       string       `json:"node"`
	Volume     string       `json:"volume"` // the name on the engine
	Commit     signing.Hash `json:"commit"`
	ClaimIndex uint64       `json:"claim_index"` // raft index of the claim that introduced Commit
	// Date is the commit's date. It is zero before release 0.4.
	Date time.Time `json:"date,omitzero"`
}

// GiveUpProblem describes a Give-Up trailer that had no effect.
type GiveUpProblem struct {
	Commit signing.Hash `json:"commit"`
	Reason string       `json:"reason"`
	At     time.Time    `json:"at"` // time of the claim that introduced Commit
}

// LeftVolume pairs a volume of a removed deployment with a volume that another deployment gained in the same
// change, and whose compose file does not select its data. An entry with a Deployment but no DockerName only pairs
// the two deployments; it exists from release 0.7 on.
type LeftVolume struct {
	// Deployment has gained the volume. It is "" in an entry that only suspends x-jaco-prune for a
	// removal that is not approved yet.
	Deployment string `json:"deployment"`
	// Volume is the name of the new volume. Until the change of Deployment is approved, it is the name of the
	// old volume, or "" if Deployment already ran.
	Volume     string       `json:"volume"`
	From       string       `json:"from"`   // the removed deployment
	DockerName string       `json:"engine"` // the engine name of the removed deployment's volume
	Commit     signing.Hash `json:"commit"`
	// Assumed is set in a pair that exists only because the change of Deployment still awaits approval.
	Assumed bool `json:"assumed,omitempty"`
	// Uncertain is set only by released versions, whose checkpoints must decode without loss.
	Uncertain bool `json:"uncertain,omitempty"`
	// BeganEmpty is set if the old volume had `x-jaco-from: none`. The new volume may have
	// inherited that line, so it is no decision to start empty.
	BeganEmpty bool `json:"began_empty,omitempty"`
}

// Accepted is one revision of a deployment, as a node accepted it.
type Accepted struct {
	Name     string
	Revision signing.Hash // the commit at which the folder was approved
	Tree     signing.Hash // the content of that folder; see signing.Unit
	Claim    uint64       // number of the claim that introduced Revision
	// ClaimIndex is that claim's raft index.
	ClaimIndex uint64
	Signers    []signing.Approval
	// Rules is the version of the rules that accepted Revision, or 0 before release 0.4. See old_revisions.go.
	Rules signing.Rules
	// Subject is the first line of Revision's commit message, for display. It is "" if the commit cannot be read.
	Subject string
	// RequestedAt is the date of the commit, or the time of its approval if that needed a later claim.
	// It is zero for a revision from before release 0.4.
	RequestedAt time.Time
	// Signed is zero for a revision from before release 0.6.
	Signed SignatureTimes
	// Folder is the deployment's folder in deployments/, and Environment is the folder of env/ that
	// applies. Both are empty if the revision has no environment.
	Folder, Environment string
	// SharedFiles identifies the content of the files outside of env/. It is zero without Environment.
	SharedFiles signing.Hash
	// Desired is nil if no accepted revision of the deployment has ever compiled.
	Desired *desired.Deployment
	// Outdated is set if the current trust policy would no longer approve Revision, or if it was
	// approved with a compromised key. The revision keeps running.
	Outdated *Outdated
	// HostGateway is true if the current trust policy allows the deployment's containers to connect
	// to their own node. It affects only services whose spec maps a host name to the node.
	HostGateway bool
	// Privileges lists the permissions that the trust policy granted to this revision when it was
	// accepted. The agent checks its Docker requests against this list. A later trust.yaml does not
	// change the list.
	Privileges []string
	// Allowed lists the privileges that the current trust policy grants to the deployment. It is
	// set only on the newest revision, and is used for advice and for the privileges "metrics" and
	// "cloud-metadata".
	Allowed []string
	// HostRoots maps the sources of bind mounts to the directories that must confine them.
	HostRoots map[string]string
	// NoReturn explains why a rollback to this earlier revision is not allowed: the current trust
	// policy would not approve it, or it precedes a rollback floor. It is "" if a rollback is
	// allowed.
	NoReturn string
	// BelowFloor names the rollback floor that this earlier revision precedes, or is "". If NoReturn is empty
	// nevertheless, the revision was running when the floor was set. It may then run until a later
	// revision converges, but a tag cannot return to it afterwards.
	BelowFloor string
	// Invalid is set if a newer approved revision does not compile. Revision and Desired then
	// describe the last revision that does.
	Invalid *Invalid
	// Unstarted describes the approved changes that have not run, because that newer revision is invalid.
	Unstarted Unstarted
	// Leaving is set if the branch no longer has the deployment. Removed is also set once that removal is
	// approved; see View.WithoutRemoved.
	Leaving, Removed bool
	// RestoreLimits holds, for each volume that is restored from another deployment, the time at which the
	// cluster accepted that restore. Later backups cannot be restored. The key is the Docker name.
	RestoreLimits map[string]time.Time
	// StaleRestores lists the Docker volumes whose x-jaco-restore line reached the branch more than
	// RestoreSignatureAge after its last signature.
	StaleRestores []string
	// PathDates holds the date of the first revision that mounted each host path. It is nil for revisions that
	// were accepted before release 0.4.
	PathDates PathDates
	// Interventions is the same in all revisions of a deployment.
	Interventions Interventions
	// Previous is the preceding accepted revision. It is needed for rollbacks, and because its
	// replicas may have to be restarted during a rollout. The other retained revisions are linked in
	// the same way; see InUse.
	Previous *Accepted
	// RollsBackTo is the RollbackTarget of a revision that is being rolled out. It is set only in the result
	// of View.InForce. Read it with Fallback.
	RollsBackTo *Accepted
	// Kept maps each service that is exempt from a rollback to the later revision that supplies its
	// spec. It is set only in the result of RollbackTarget.
	Kept map[string]signing.Hash
}

// Outdated explains why the current trust policy would not approve an accepted revision.
type Outdated struct {
	Suspect bool   // approved with a key that is revoked as compromised
	Reason  string // for display
}

// Invalid is an approved revision that cannot be compiled.
type Invalid struct {
	Revision signing.Hash
	Reason   string // includes file:line
	// Final is set if only a new revision or a new trust policy can end the refusal.
	Final bool
	// Grantable is set if the revision lacks only privileges that trust.yaml can grant.
	Grantable bool
	// AddsRisks is set if the revision is refused only for the risks that it adds; see desired.Risk.
	AddsRisks bool
}

// CheckOnDemand returns nil if a tag can start the job. Otherwise the error explains why not, and
// what to do.
func (v *View) CheckOnDemand(deployment, job string) error {
	var d *desired.Deployment
	if a := v.Deployments[deployment]; a != nil {
		d = a.Desired
	}
	if d == nil {
		return fmt.Errorf("deployment %s is not running: check jaco status, then push a new tag", v.DisplayName(deployment))
	}
	var names []string
	for i := range d.Services {
		if d.Services[i].OnDemand {
			names = append(names, d.Services[i].Name)
		}
	}
	if slices.Contains(names, job) {
		return nil
	}
	have := "none"
	if len(names) > 0 {
		have = strings.Join(names, ", ")
	}
	return fmt.Errorf("deployment %s has no on-demand job named %s (available: %s): a tag can start the jobs in its compose file, except those with manual: false in triggers", v.DisplayName(deployment), job, have)
}

// Spec returns a service's spec with the given hash, and the newest accepted revision that contains
// it. It returns nil, nil if no revision does. Such a spec must not run.
func (v *View) Spec(deployment, service, specHash string) (*desired.Service, *Accepted) {
	if v == nil {
		return nil, nil
	}
	a := v.Deployments[deployment].WithSpec(service, specHash)
	if a == nil {
		return nil, nil
	}
	return a.Desired.Service(service), a
}

// Untimely reports whether the view refuses the newest claim because of its timestamp.
func (v *View) Untimely() bool {
	return v != nil && v.Refusal != nil && v.Refusal.Reason == cluster.ReasonWrongTime
}

// RefusalText describes why this node refused the newest claim, for display. It returns "" if the
// node did not refuse it.
func (v *View) RefusalText() string {
	if v == nil || v.Refusal == nil {
		return ""
	}
	return string(v.Refusal.Reason) + ": " + v.Refusal.Detail
}

// WithSpec returns the newest of a and its predecessors that has the given spec of a service, or nil.
func (a *Accepted) WithSpec(service, specHash string) *Accepted {
	for a != nil && !a.HasSpec(service, specHash) {
		a = a.Previous
	}
	return a
}

// Find returns a or its predecessor with the given revision, or nil.
func (a *Accepted) Find(revision signing.Hash) *Accepted {
	for a != nil && (a.Revision != revision || a.Desired == nil) {
		a = a.Previous
	}
	return a
}

// Revisions yields the compiled deployment of revision a and of each earlier revision, newest
// first. Any of these revisions may still have running replicas.
func (a *Accepted) Revisions() iter.Seq[*desired.Deployment] {
	return func(yield func(*desired.Deployment) bool) {
		for ; a != nil; a = a.Previous {
			if a.Desired != nil && !yield(a.Desired) {
				return
			}
		}
	}
}

// Unstarted describes the approved changes of a deployment that have not run, because they were invalid.
type Unstarted struct {
	// Approvals lists the approvals that were given after the revision that runs.
	Approvals []signing.Approval
	// Lapsed is set once CheckApprovals has refused any of the changes.
	Lapsed bool
}

// CheckApprovals returns an error if the changes must not start under the current policy, which must be the result of
// Trust.For. For example, a revision that has never run must not start after its signer's key was revoked. The parameter
// edited skips the check for outdated approvals. For example, a plan assumes that the planned change renews them.
func (u Unstarted) CheckApprovals(trust *signing.Trust, name string, unit signing.Unit, edited bool) error {
	for _, a := range u.Approvals {
		if trust.Suspended(a.Key) {
			return fmt.Errorf("refused: %s approved a change that has not run yet, and a waiting change of trust.yaml revokes that key", a.Signer)
		}
	}
	standing := trust.Judge(name, unit)
	stolen := standing.Suspect && slices.ContainsFunc(u.Approvals, func(a signing.Approval) bool { return trust.Compromised(a.Key) })
	if stolen || standing.Outdated && !edited {
		return fmt.Errorf("refused: this revision has not run yet, and its approvals no longer count: %s\n"+
			"restore the files of the revision that runs, or review it and approve it again with the command from `jaco status sync`", standing.Reason)
	}
	return nil
}
