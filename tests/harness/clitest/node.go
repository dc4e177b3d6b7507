package clitest

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// VerifyingNode serves the result of the real verifier. It runs no containers.
type VerifyingNode struct {
	// The tests call no method of these interfaces that is not defined below.
	rpc.Member
	rpc.Log
	rpc.Initializer
	rpc.Joiner
	rpc.TokenIssuer

	OnRefresh func()                                       // if set, it runs when a client asks for a poll
	contains  func(tip signing.Hash, revision string) bool // searches the history of origin

	Rotates  atomic.Bool // the cluster secret is being rotated
	Mu       sync.Mutex  // guards the fields below
	At       signing.Position
	trust    *signing.Trust
	computed signing.Objects
	source   signing.Source // all objects of the last verification
	Tip      signing.Hash
	Pending  []signing.Pending
	releases []signing.Pending
	Outdated []signing.Reapproval
	Actions  map[string][]status.Action // by deployment
	Adjust   func(*status.Deployment)   // if set, it changes the status of each deployment
	// Accepted holds the units that plans compare with instead of refused revisions. A zero unit has never run.
	Accepted map[string]signing.Unit
	Repo     string // the URL of the repository in the status
	// FetchProblem, if set, is why the node cannot fetch the repository.
	FetchProblem string
	Rollback     *status.Deployment // if set, the status of shop

	deploys      bool              // each deployment reports that its rollout has succeeded
	runsApproved bool              // each deployment reports that it runs its approved revision
	Held         map[string]string // the revisions to which deployments were rolled back
	Warnings     []status.Warning
	HostPaths    []status.HostPath
	Services     []status.Service // of every deployment
}

// nodeVersion is the version of a development build, which every jaco accepts.
const nodeVersion = "devel"

// Position implements rpc.Member.
func (n *VerifyingNode) Position() rpc.Position {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return rpc.Position{
		Position: n.At, Rules: signing.RulesNewest, Branch: "main", ClusterID: teamClusterID, Version: nodeVersion,
	}
}

// UnitKey returns the key that a VerifyingNode has for a unit.
func UnitKey(t *testing.T, unit string) *identity.UnitKey {
	return rig.Must[*identity.UnitKey](t)(identity.DeriveUnitKey(make([]byte, identity.UnitSecretBytes), unit))
}

// Recipient implements rpc.Recipients.
func (n *VerifyingNode) Recipient(_ context.Context, query rpc.RecipientQuery) (rpc.Recipient, error) {
	key, err := identity.DeriveUnitKey(make([]byte, identity.UnitSecretBytes), query.Unit)
	if err != nil {
		return rpc.Recipient{}, err
	}
	file, failure := sops.Parse(query.FileName, query.File)
	if failure == nil {
		_, failure = DecryptWithKey(key, file)
	}
	answer := rpc.Recipient{Key: key.Recipient(), Checked: query.FileName != "", Opens: failure == nil}
	if n.Rotates.Load() {
		key, err = identity.DeriveUnitKey(make([]byte, identity.UnitSecretBytes), "next "+query.Unit)
		answer.Key, answer.Earlier = key.Recipient(), []string{answer.Key}
	}
	return answer, err
}

// Changed implements rpc.Member.
func (n *VerifyingNode) Changed() (state, view <-chan struct{}) { return nil, nil }

// CommitsSince implements rpc.Member.
func (n *VerifyingNode) CommitsSince(string, string) []verified.BranchCommit { return nil }

// Audit implements rpc.Log.
func (n *VerifyingNode) Audit(context.Context, cluster.AuditFilter, bool, func(cluster.AuditRecord) error) error {
	return nil
}

// StatusOf implements rpc.Member.
func (n *VerifyingNode) StatusOf([]string) *status.Status { return n.Status() }

// Refresh implements rpc.Member.
func (n *VerifyingNode) Refresh(_ context.Context, revision string) (string, bool, error) {
	n.Mu.Lock()
	onRefresh := n.OnRefresh
	n.Mu.Unlock()
	if onRefresh != nil {
		onRefresh()
	}
	n.Mu.Lock()
	tip := n.Tip
	n.Mu.Unlock()
	return n.Status().Sync.Accepted, revision != "" && n.contains(tip, revision), nil
}

// Status implements rpc.Member.
func (n *VerifyingNode) Status() *status.Status {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	st := &status.Status{
		Cluster: status.Cluster{Version: nodeVersion, Environments: n.At.Environments, WarningDetails: n.Warnings},
		Sync:    status.Sync{Branch: "main", Head: n.Tip.String(), Accepted: n.At.Commit.String(), Signers: []string{"alice"}},
	}
	if n.FetchProblem != "" {
		st.Sync.State = cluster.SyncUnreachable
		st.Sync.Reason = n.FetchProblem
	}
	st.Sync.Repo = n.Repo
	st.HostPaths = n.HostPaths
	for name, u := range n.At.Units {
		d := status.Deployment{Name: name, Folder: u.Folder, Environment: u.Environment, Actions: n.Actions[name],
			Services: n.Services}
		if n.runsApproved {
			d.Revision, d.Sync, d.Health = u.Revision.String(), status.AxisSynced, status.HealthHealthy
		}
		if n.deploys {
			d.Sync, d.Health, d.Outcome.State = status.AxisSynced, status.HealthHealthy, status.OutcomeDeployed
		}
		if revision, isHeld := n.Held[name]; isHeld {
			d.Revision, d.Sync = revision, status.AxisHeld
		}
		if name == "shop" && n.Rollback != nil {
			d = *n.Rollback
		}
		if n.Adjust != nil {
			n.Adjust(&d)
		}
		st.Deployments = append(st.Deployments, d)
	}
	outcomes.Derive(st)
	st.Sync.Releases = diagnosis.ProposedReleases(st, n.releases)
	for _, o := range n.Outdated {
		st.Sync.Outdated = append(st.Sync.Outdated,
			status.Outdated{Pending: status.Pending{Deployment: o.Unit, Revision: o.Revision.String(),
				Command: o.Command,
				Reason:  o.Reason, Eligible: o.Eligible}})
	}
	for _, p := range n.Pending {
		u := n.At.Units[p.Unit]
		if p.Unit == signing.TrustUnit {
			u.Revision = n.At.PolicyCommit()
		}
		base, _ := u.Revision.MarshalText()
		entry := status.Pending{Deployment: p.Unit, Revision: p.Revision.String(), Reason: p.Reason, Base: string(base), BaseEnvironment: u.Environment}
		if !p.Invalid {
			entry.Review = verified.ApproveCommand(p.Unit)
		}
		entry.Withdrawal = diagnosis.NewWithdrawal(st.Cluster.DisplayName(p.Unit), signing.BlockingPromotions(n.trust, n.At, p.Unit))
		st.Sync.Pending = append(st.Sync.Pending, entry)
	}
	return st
}

// PlanningNode also reports whether a waiting policy is invalid.
type PlanningNode struct{ *VerifyingNode }

// PlanningNode returns a PlanningNode for the team's node.
func (m *Team) PlanningNode() *PlanningNode { return &PlanningNode{m.Node} }

// StatusOf implements rpc.Member.
func (n *PlanningNode) StatusOf([]string) *status.Status {
	st := n.Status()
	for i := range st.Sync.Pending {
		policy := n.Position().Policy
		st.Sync.Pending[i].Invalid = policy != nil && policy.Problem != ""
	}
	return st
}

// Plan implements rpc.Member. The node has no replicas, so the result is an offline plan against its position.
func (n *VerifyingNode) Plan(ctx context.Context, sent []rpc.PlanFile) (data []byte, err error) {
	var files []dryrun.File
	for _, f := range sent {
		files = append(files, dryrun.File{Path: f.Path, Mode: dryrun.Mode(f.Mode), Data: f.Data})
	}
	n.Mu.Lock()
	at := n.At
	at.Units = maps.Clone(at.Units)
	for name, unit := range n.Accepted {
		at.Units[name] = unit
		if unit.Tree.IsZero() {
			delete(at.Units, name)
		}
	}
	in := dryrun.Input{
		Trust: n.trust, Policy: at.Policy, Accepted: n.source, Against: at.Commit, Units: at.Units, Now: time.Now(),
		Environments: at.Environments,
	}
	n.Mu.Unlock()
	accepted, err := signing.ReadCommit(in.Accepted, at.Commit)
	if err != nil {
		return nil, err
	}
	in.Base = accepted.Tree
	if in.Tree, err = dryrun.NewTree(files); err != nil {
		return nil, err
	}
	plan, err := dryrun.Compute(ctx, in)
	if err != nil {
		return nil, err
	}
	return json.Marshal(plan)
}
