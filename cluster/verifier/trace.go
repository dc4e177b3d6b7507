package verifier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// Trace returns the result of cluster.Trace, with the facts that this node can prove: the signers of
// the replica's revision, and for a one-off command also the command and the signers of its tags.
func (v *Verifier) Trace(ctx context.Context, id string) (*cluster.TraceReport, error) {
	snapshot := v.config.State.Read().Fetching(ctx)
	report, err := cluster.Trace(snapshot, v.View(), id)
	if err != nil {
		return nil, err
	}
	if cluster.IsExecService(report.Service) {
		command, err := v.traceCommand(ctx, snapshot, report)
		if err != nil {
			return nil, fmt.Errorf("trace the command of replica %s: %w", report.Replica, err)
		}
		report.SetCommand(command)
	}
	proof, err := v.Prove(ctx, report.Deployment, report.Service, report.Revision, report.SpecHash)
	switch {
	case errors.Is(err, ErrUnproved):
	case err != nil:
		return nil, err
	default:
		report.Proof, report.Promotion = proof.Source, proof.Promotion
		report.Prove(proof.Signers, proof.TrustVersion)
	}
	return report, nil
}

// traceCommand verifies the tags of a one-off command. It uses the time and the trust policy of the
// command's assignment, so the result does not change when a tag expires or a signer is removed.
func (v *Verifier) traceCommand(ctx context.Context, snapshot *cluster.Snapshot, report *cluster.TraceReport) (*cluster.TraceCommand, error) {
	command := &cluster.TraceCommand{Tags: []cluster.TraceTag{}}
	record, err := snapshot.CommandRecord(report.Replica)
	if errors.Is(err, cluster.ErrNotFound) && !cluster.IsSegmentError(err) {
		command.Problem = "the audit log has no tag that requests the command"
		return command, nil
	}
	if err != nil {
		return nil, err
	}
	command.Line = record.Request.Command
	check := commandCheck{objects: snapshot.Evidence(), record: record, report: report}
	if err := v.findPosition(ctx, &check); err != nil {
		return nil, err
	}
	if check.tree.IsZero() {
		command.Problem = "revision " + report.Revision.Short() + " was not approved when the command was assigned"
		return command, nil
	}
	if check.trust, err = check.position.Trust(check.objects); err != nil {
		return nil, err
	}
	if tags, err := check.verifyTags(); err != nil {
		command.Problem = err.Error()
	} else {
		command.Verified, command.Tags, command.PolicyVersion = true, tags, check.trust.Version
	}
	return command, nil
}

// findPosition sets check.position and check.tree. It replays the history only if the trust policy or
// the deployment has changed since the command was assigned.
func (v *Verifier) findPosition(ctx context.Context, check *commandCheck) error {
	record, name, assigned := v.Record(), check.report.Deployment, check.record
	pin := record.Units[name].Active
	// A reapproval updates TrustVersion and At, but not Index.
	if pin.holds(record.Position.Units[name]) && pin.Revision == check.report.Revision &&
		pin.Index != 0 && pin.Index < assigned.Index && !pin.At.IsZero() && !pin.At.After(assigned.Time) &&
		pin.TrustVersion == record.TrustVersion && !slices.ContainsFunc(record.Reanchors, func(r Reanchored) bool { return r.Claim >= pin.Claim }) {
		check.position, check.tree = record.Position, pin.Tree
		return nil
	}
	return v.replayClaims(ctx, check.objects, func(claim cluster.Claim, position signing.Position) (bool, error) {
		if claim.Index > assigned.Index {
			return true, nil
		}
		digest, err := cluster.ContentDigest(check.objects, position)
		if err != nil || digest != claim.Digest {
			return false, err
		}
		check.position = position
		if unit := position.Units[name]; unit.Revision == check.report.Revision {
			check.tree = unit.Tree
		}
		return false, nil
	})
}

// commandCheck verifies the tags of a past one-off command.
type commandCheck struct {
	objects  *cluster.Evidence
	record   *cluster.CommandRecord
	report   *cluster.TraceReport
	position signing.Position // has the policy and the deployment as of the command's assignment
	trust    *signing.Trust   // the policy at position
	tree     signing.Hash     // the content of the replica's revision
}

// verifyTags returns the request and its valid approvals, or an error if they lack signers.
func (c *commandCheck) verifyTags() ([]cluster.TraceTag, error) {
	q := &c.record.Request
	tag, need, err := c.verifyTag(q.Content)
	if err != nil {
		return nil, fmt.Errorf("tag %s: %w", q.Tag, err)
	}
	if tag.Approves != "" || tag.Name != q.Tag || !tag.Time.Equal(q.SignedAt) || tag.Command.Line != q.Command || tag.Command.Timeout != q.Timeout {
		return nil, fmt.Errorf("the request does not match its tag %s", tag.Name)
	}
	tags := []cluster.TraceTag{{Tag: tag.Name, Signer: need.Have[0]}}
	for i := range c.record.Approvals {
		approval, signed, err := c.verifyTag(c.record.Approvals[i].Content)
		if err == nil && q.CheckApproval(approval) == nil && !slices.ContainsFunc(tags, func(t cluster.TraceTag) bool { return t.Signer == signed.Have[0] }) {
			tags = append(tags, cluster.TraceTag{Tag: approval.Name, Signer: signed.Have[0]})
		}
	}
	if len(tags) < need.Need {
		return nil, fmt.Errorf("the command has %d of %d signers", len(tags), need.Need)
	}
	return tags, nil
}

// verifyTag checks that an allowed signer signed an exec tag for the replica's service and content.
func (c *commandCheck) verifyTag(content []byte) (tag *signing.ActionTag, need signing.Requirement, err error) {
	if tag, err = signing.ReadActionTag(content); err != nil {
		return nil, need, err
	}
	name, found := c.position.Resolve(tag.Deployment)
	if !found || name != c.report.Deployment || tag.Action != signing.ActionExec || cluster.ExecService(tag.Service) != c.report.Service {
		return nil, need, errors.New("the tag does not request a command in this service")
	}
	if err := checkTagTime(tag.Time, c.record.Time, cluster.ClockTolerance); err != nil {
		return nil, need, err
	}
	folder, environment := c.position.Locate(name)
	if tag.Commit != c.report.Revision {
		if tree, err := signing.ContentAt(c.objects, tag.Commit, folder, c.position.Units[name].Environment); err != nil || tree != c.tree {
			return nil, need, fmt.Errorf("the tag is for other files than those of revision %s", c.report.Revision.Short())
		}
	}
	need, err = c.trust.In(environment).SignedAction(tag, c.objects, folder, c.tree, c.record.Time)
	return tag, need, err
}
