package verifier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/signing"
)

// Trace returns the result of proof.Trace, with the facts that this node can prove: the signers of
// the replica's revision, and for a one-off command also the command and the signers of its tags.
func (v *Verifier) Trace(ctx context.Context, id string) (*proof.TraceReport, error) {
	snapshot := v.config.State.Read().Fetching(ctx)
	report, err := proof.Trace(snapshot, v.View(), id)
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
func (v *Verifier) traceCommand(ctx context.Context, snapshot *cluster.Snapshot, report *proof.TraceReport) (*proof.TraceCommand, error) {
	command := &proof.TraceCommand{Tags: []proof.TraceTag{}}
	record, err := proof.FindCommand(snapshot, report.Replica)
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
	record   *proof.CommandRecord
	report   *proof.TraceReport
	position signing.Position // has the policy and the deployment as of the command's assignment
	trust    *signing.Trust   // the policy at position
	tree     signing.Hash     // the content of the replica's revision
}

// verifyTags returns the request and one valid approval per further signer, or an error if they lack
// signers.
func (c *commandCheck) verifyTags() ([]proof.TraceTag, error) {
	q := &c.record.Request
	if q.Deployment != c.report.Deployment || cluster.ExecService(q.Service) != c.report.Service || q.Revision != c.report.Revision {
		return nil, fmt.Errorf("tag %s does not request a command in this service and revision", q.Tag)
	}
	check := claimcheck.RequestCheck{
		Objects: c.objects, Position: c.position, Trust: c.trust, Time: c.record.Time, Slack: cluster.ClockTolerance,
		Revision: func(unit string, _ signing.Hash) signing.Unit {
			return signing.Unit{Tree: c.tree, Environment: c.position.Units[unit].Environment}
		},
	}
	_, counted, err := verifyCommand(check.VerifyRecord, q, c.record.Approvals)
	var tags []proof.TraceTag
	for _, r := range counted {
		if !slices.ContainsFunc(tags, func(t proof.TraceTag) bool { return t.Signer == r.Signer }) {
			tags = append(tags, proof.TraceTag{Tag: r.Tag, Signer: r.Signer})
		}
	}
	return tags, err
}
