package node

import (
	"fmt"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// claimDescriber rewrites the messages of claims in the audit log, so that they name signers and commit subjects.
type claimDescriber struct {
	objects signing.Source
	policy  func() (*signing.Trust, error) // the policy in force
}

// newClaimDescriber returns a claimDescriber. The view may be nil.
func newClaimDescriber(objects signing.Source, view *verified.View) claimDescriber {
	var commit signing.Hash
	if view != nil {
		commit = view.Approved[signing.TrustUnit].Commit
	}
	return claimDescriber{objects, sync.OnceValues(func() (*signing.Trust, error) { return signing.LoadTrust(objects, commit) })}
}

// describe returns a record unchanged unless it is an applied claim whose objects can be read.
func (d claimDescriber) describe(record cluster.AuditRecord) cluster.AuditRecord {
	c := record.Claim
	if c == nil || record.Outcome != "" {
		return record
	}
	policy, err := d.policy()
	if err != nil {
		return record
	}
	if text := (review.Claim{From: c.From, Commit: c.Commit, Tags: c.Tags, Time: record.Time}).Describe(d.objects, policy); text != "" {
		record.Message = fmt.Sprintf("%s (claim %d)", text, c.Number)
	}
	return record
}
