package fleet

import (
	"cmp"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// Branch is the deployed branch in a clone. Set the exported fields before the first call. Only Tags may grow later.
type Branch struct {
	Source signing.Source
	Name   string // such as "main"
	Tip    signing.Hash
	Tags   []signing.Hash // the approval tags
	Now    func() time.Time
	// Node is the state of a cluster that follows the branch, or nil.
	Node *rpc.Position

	replay *signing.Replay
}

// Options returns the options with which the node verifies the branch. Without a node, the newest rules apply.
func (b *Branch) Options() signing.Options {
	rules := signing.RulesNewest
	if b.Node != nil {
		rules = b.Node.Rules
	}
	return cluster.VerifyOptions(rules, b.Now(), b.Name, b.Tags)
}

// Policy is the trust policy in force.
type Policy struct {
	*signing.Trust
	// Unverified is set if the Branch has no node, and its tip has a valid trust.yaml whose approvals the clone lacks. That
	// policy may be in force instead, because a clone shows neither deleted tags nor a reanchor.
	Unverified *signing.Trust
	// Unknown is set if the history cannot be verified. Trust is then the tip's trust.yaml, which may be unapproved.
	Unknown error
}

// Policy returns the policy in force at the tip.
func (b *Branch) Policy() (p Policy, err error) {
	at := signing.Position{Commit: b.Tip}
	if b.Node != nil {
		at = b.Node.Position
	} else {
		if p.Unknown = b.loadReplay(); p.Unknown == nil {
			at = b.replay.Policy()
		}
		if at.Policy != nil {
			p.Unverified, _ = signing.LoadTrust(b.Source, b.Tip) // no node applies an invalid policy
		}
	}
	if p.Trust, err = at.Trust(b.Source); err != nil {
		return Policy{}, fmt.Errorf("read trust.yaml in commit %s: %w", at.PolicyCommit().Short(), err)
	}
	return p, nil
}

// Newest returns the newest policy that may be in force.
func (p Policy) Newest() *signing.Trust { return cmp.Or(p.Unverified, p.Trust) }

// Doubt explains why p.Trust may not be in force, or returns "".
func (p Policy) Doubt() string {
	if p.Unverified == nil {
		return ""
	}
	return fmt.Sprintf("the branch's trust.yaml lacks approvals in this clone, so the cluster may still use version %d (see jaco status sync)", p.Version)
}

func (b *Branch) loadReplay() error {
	if b.replay != nil {
		return nil
	}
	replay, err := signing.NewReplay(b.Source, b.Tip, b.Options())
	if err == nil {
		b.replay = replay
	}
	return err
}

// Estimate is the probable state of a cluster, computed without a node.
type Estimate struct {
	signing.Estimate
	// Shallow is set if the clone lacks the start of the history.
	Shallow bool
}

// Estimate returns the approvals at the tip for a cluster with the given environments; see signing.Replay.Estimate.
func (b *Branch) Estimate(environments []string, head signing.Hash) (Estimate, error) {
	if err := b.loadReplay(); err != nil {
		return Estimate{}, err
	}
	e, err := b.replay.Estimate(environments, head)
	return Estimate{Estimate: e, Shallow: b.replay.Shallow}, err
}

// VerifyAfter verifies the commits from the tip up to head without tags, as if all files of the tip were approved. It also
// returns the policy that it starts with. That is the tip's own trust.yaml, unless the file is invalid or the node reports
// that it waits. Missing tags therefore cannot fail a pipeline.
func (b *Branch) VerifyAfter(head signing.Hash) (*signing.Verdict, *signing.Trust, error) {
	from := signing.Position{Commit: b.Tip}
	if b.Node != nil && b.Node.Commit == b.Tip {
		from.Policy = b.Node.Policy
	}
	trust, err := from.Trust(b.Source)
	if err != nil && b.loadReplay() == nil {
		from.Policy = b.replay.Policy().Policy
		trust, err = from.Trust(b.Source)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("load the trust policy at commit %s: %w", b.Tip.Short(), err)
	}
	if from, err = signing.AssumeApproved(b.Source, from); err != nil {
		return nil, nil, fmt.Errorf("read commit %s: %w", b.Tip.Short(), err)
	}
	options := b.Options()
	options.Tags = nil // they would hide unsigned commits
	prediction, err := signing.Predict(b.Source, signing.Scenario{From: from, Tip: head}, options)
	if err != nil {
		return nil, nil, fmt.Errorf("verify the commits since %s: %w", b.Tip.Short(), err)
	}
	return prediction.Verdict, trust, nil
}
