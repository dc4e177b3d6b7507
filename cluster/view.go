package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// View is the desired state that one node accepted under its own trust. Only
// cluster/verifier makes one, and scheduler and agent know no other source. It
// is immutable. A nil View means "not known yet": act on nothing.
type View struct {
	// Claim is the number of the newest claim that was judged into this view;
	// 0 right after the anchor was pinned.
	Claim        uint64
	ClaimIndex   uint64       // raft index of the newest claim that was accepted
	Commit       signing.Hash // the accepted commit
	Signers      []string     // of Commit; empty right after the anchor was pinned
	Anchor       signing.Hash // pinned in this node's own trust store
	TrustVersion int
	// KeyRequests holds the newest requests in trust.yaml to rotate the cluster's own keys.
	KeyRequests KeyRequests
	// TokenOwners holds the current and former signers by name. It is nil while the node has
	// not loaded its accepted trust.yaml.
	TokenOwners map[string]TokenOwner
	// Advanced is the time of the newest claim that brought a commit; MaxAge is
	// how long there may be none before status warns, 0: for ever.
	Advanced    time.Time
	MaxAge      time.Duration
	Deployments map[string]*Accepted
	Cluster     desired.Cluster
	// ClusterInvalid is set when the newest approved cluster.yaml cannot be
	// read; Cluster stays at the last one that can.
	ClusterInvalid *Invalid
	// Prune lists the volumes that may be removed where no accepted revision
	// declares them.
	Prune []PrunedVolume
	// GiveUps lists the data that root gave up, newest last.
	GiveUps []GiveUp
	// GiveUpProblems lists signed words that were to give data up and did not.
	GiveUpProblems []GiveUpProblem
	// LeftVolumes lists volumes that must not begin empty without a word: the data
	// that they most likely mean lies under another name.
	LeftVolumes []LeftVolume
	// Pending lists the units that wait for a signature.
	Pending []signing.Pending
	// Outdated lists the units in force that the policy would not accept again, sorted by name, each
	// with its remedy.
	Outdated []signing.Reapproval
	// Rules is the version of the approval rules for the next claim.
	Rules signing.Rules
	// SectionsUnguarded is set while the old approval rules let the rule for cluster.yaml change
	// sections that would otherwise need root.
	SectionsUnguarded bool
	// GuardBackupSecrets is set if cluster.yaml may have been changed by signers who may not change
	// its backup section.
	GuardBackupSecrets bool
	// Refusal is why this node did not follow the newest claim; nil when it did.
	Refusal *signing.Refusal
}

// PrunedVolume is a volume with x-jaco-prune: true that a signed commit gave up,
// by dropping it or its deployment.
type PrunedVolume struct {
	Deployment string       `json:"deployment"`
	Volume     string       `json:"volume"`   // the deployment's name of it
	Engine     string       `json:"engine"`   // the engine's
	Revision   signing.Hash `json:"revision"` // that gave it up
}

// GiveUp is data that a root signer's commit gave up. It is about what lay on the
// node when the claim came, not about what is made there later.
type GiveUp struct {
	Node       string       `json:"node"`
	Volume     string       `json:"volume"` // the engine's name
	Commit     signing.Hash `json:"commit"`
	ClaimIndex uint64       `json:"claim_index"` // raft index of the claim that brought it
}

// GiveUpProblem is a trailer "Give-Up" that gives nothing up.
type GiveUpProblem struct {
	Commit signing.Hash `json:"commit"`
	Reason string       `json:"reason"`
	At     time.Time    `json:"at"` // of the claim that brought it
}

// LeftVolume is a volume of a deployment that went with the very claim that brought
// another one with a volume of that name: most likely a renamed folder.
type LeftVolume struct {
	Deployment string       `json:"deployment"`
	Volume     string       `json:"volume"` // declared name, in both
	From       string       `json:"from"`   // the deployment that went
	Engine     string       `json:"engine"` // its volume on the engine
	Commit     signing.Hash `json:"commit"`
}

// Accepted is one deployment as a node accepted it.
type Accepted struct {
	Name     string
	Revision signing.Hash // the commit at which the folder was approved
	Claim    uint64       // that brought it
	// ClaimIndex is that claim's raft index.
	ClaimIndex uint64
	Signers    []signing.Approval
	// Desired is nil when no accepted revision of it ever compiled.
	Desired *desired.Deployment
	// Outdated is set when the policy in force would not approve Revision any
	// more, or when a compromised key approved it. It runs on all the same.
	Outdated *Outdated
	// HostGateway says that the policy in force lets its containers reach the node that
	// they run on, where their spec has a name for it.
	HostGateway bool
	// Privileges were granted to this revision when it was accepted. The agent checks its
	// requests to the engine against them. A later trust.yaml does not change them.
	Privileges []string
	// HostRoots maps the sources of bind mounts to the directories that must confine them.
	HostRoots map[string]string
	// NoReturn, of a Previous, says why nothing is rolled back to it: the policy
	// in force would not approve it, or a signed rollback floor lies between. "":
	// it may be.
	NoReturn string
	// Invalid is set when a newer approved revision does not compile; Revision
	// and Desired stay at the last one that does.
	Invalid *Invalid
	// Previous is the accepted revision before, whose replicas may still have
	// to be started while a rollout is under way, and to which it is rolled back. A few
	// earlier ones follow, by their own Previous.
	Previous *Accepted
	// Kept is set only in a RollbackTarget. It maps each service whose spec comes from a later
	// revision to that revision.
	Kept map[string]signing.Hash
}

// Outdated is how an accepted revision stands under a later policy.
type Outdated struct {
	Suspect bool   // approved with a key that is revoked as compromised
	Reason  string // for people
}

// Invalid is an approved revision that cannot be compiled.
type Invalid struct {
	Revision signing.Hash
	Reason   string // with file:line
}

// CheckOnDemand says why a job does not run on demand, with what to do.
func (v *View) CheckOnDemand(deployment, job string) error {
	var d *desired.Deployment
	if a := v.Deployments[deployment]; a != nil {
		d = a.Desired
	}
	if d == nil {
		return fmt.Errorf("no deployment %s runs: see jaco status, and make a new tag", deployment)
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
	have := "it has none"
	if len(names) > 0 {
		have = "it has " + strings.Join(names, ", ")
	}
	return fmt.Errorf("deployment %s has no job %s that runs on demand (%s): what stands under jobs in its compose file does, unless triggers has manual: false", deployment, job, have)
}

// Spec looks for a service's spec by its hash in the accepted revision and those
// before, the newest first. A hash that is in none must not run.
func (v *View) Spec(deployment, service, specHash string) (*desired.Service, *Accepted) {
	if v == nil {
		return nil, nil
	}
	for a := v.Deployments[deployment]; a != nil; a = a.Previous {
		if a.Desired == nil {
			continue
		}
		if s := a.Desired.Service(service); s != nil && s.SpecHash == specHash {
			return s, a
		}
	}
	return nil, nil
}
