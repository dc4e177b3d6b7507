package verifier

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/signing"
)

// A request tag is verified three times, so that a leader cannot forge a request (guarantee G1):
//   - by the node that polls the repository, before it proposes the request;
//   - by the leader, before it appends the request to the raft log;
//   - by each node, before it acts on the request.

// maxTagDepth limits how many accepted commits are searched for the commit that a request tag points
// to. A repository is not expected to gain more commits than that within cluster.RunRequestAge.
const maxTagDepth = cluster.RecentCommits

// IsForeign reports whether a tag's deployment name, such as "shop@prod", has an environment that
// this cluster does not have.
func (v *Verifier) IsForeign(name string) bool {
	folder, environment := signing.SplitQualifiedName(name)
	return signing.UnitName(v.Record().Position.Environments, folder, environment) == "" && environment != ""
}

// Policies returns the trust policy in force, followed by the different policies of the given commits
// and of a waiting trust change. It skips a policy that is invalid or cannot be read, which Evaluate
// reports.
func (v *Verifier) Policies(src signing.Source, commits []signing.Hash) ([]*signing.Trust, error) {
	position := v.Record().Position
	if position.Policy != nil {
		commits = append(slices.Clip(commits), position.Commit)
	}
	inForce, err := position.Trust(src)
	if err != nil {
		return nil, fmt.Errorf("load the accepted trust policy: %w", err)
	}
	policies := []*signing.Trust{inForce}
	for _, commit := range commits {
		if next, err := signing.LoadTrust(src, commit); err == nil && !slices.ContainsFunc(policies, func(t *signing.Trust) bool { return t.Digest == next.Digest }) {
			policies = append(policies, next)
		}
	}
	return policies, nil
}

// TagSigner is signing.Trust.TagSigner at this node's time.
func (v *Verifier) TagSigner(trust *signing.Trust, tag *signing.Tag) (string, error) {
	return trust.TagSigner(tag, v.config.Now())
}

// VerifyTag verifies a new request tag under this node's trust policy; see claimcheck.RequestCheck.Verify.
// The result "tagged" lists the retained revisions that have the content of the tagged commit.
func (v *Verifier) VerifyTag(tag *signing.RequestTag) (q cluster.TagRequest, tagged []signing.Hash, err error) {
	record := v.Record()
	check, err := v.requestCheck(&record, 0)
	if err != nil {
		return q, nil, err
	}
	if q, err = check.Verify(tag); err != nil {
		return q, nil, err
	}
	for _, pin := range record.Units[q.Deployment].pins() {
		if check.HasContentOf(q.Deployment, tag.Commit, pin.Revision) {
			tagged = append(tagged, pin.Revision)
		}
	}
	return q, tagged, checkTaggedCommit(check, q.Deployment, tag.Commit)
}

// VerifyRequest verifies the tag of a proposed or recorded request, and checks that the record
// matches the tag.
func (v *Verifier) VerifyRequest(q *cluster.TagRequest) error {
	_, _, err := v.verifyRecord(q)
	return err
}

// VerifyCommand verifies the request for a one-off command and its approvals, and returns the signed
// command. The result "tags" identifies the tags that counted, which must not count again.
func (v *Verifier) VerifyCommand(q *cluster.TagRequest, approvals []cluster.TagRequest) (command signing.Command, tags []cluster.RunID, err error) {
	command, counted, err := verifyCommand(v.verifyRecord, q, approvals)
	for _, c := range counted {
		tags = append(tags, c.ID)
	}
	return command, tags, err
}

// verifyRecord is claimcheck.RequestCheck.VerifyRecord under this node's trust policy.
func (v *Verifier) verifyRecord(q *cluster.TagRequest) (tag *signing.RequestTag, need int, err error) {
	record := v.Record()
	check, err := v.requestCheck(&record, cluster.ClockTolerance)
	if err != nil {
		return nil, 0, err
	}
	if tag, need, err = check.VerifyRecord(q); err != nil {
		return nil, 0, err
	}
	return tag, need, checkTaggedCommit(check, q.Deployment, tag.Commit)
}

// requestCheck returns the check for the record's policy and revisions at the current time.
func (v *Verifier) requestCheck(record *Record, slack time.Duration) (*claimcheck.RequestCheck, error) {
	trust, err := record.Position.Trust(v.config.Objects)
	return &claimcheck.RequestCheck{
		Objects: v.config.Objects, Position: record.Position, Trust: trust, Revision: record.revision, Time: v.config.Now(), Slack: slack,
	}, err
}

// revision implements claimcheck.RequestCheck.Revision.
func (r *Record) revision(unit string, commit signing.Hash) signing.Unit {
	for _, pin := range r.Units[unit].pins() {
		if pin.Revision == commit || commit.IsZero() && pin == r.Units[unit].Active {
			return pin.unit()
		}
	}
	return signing.Unit{}
}

// verifyCommand checks that enough signers signed the same command for the service and for the
// content of q.Revision. It returns the command, and the request followed by its valid approvals.
func verifyCommand(
	verify func(*cluster.TagRequest) (*signing.RequestTag, int, error), q *cluster.TagRequest, approvals []cluster.TagRequest,
) (signing.Command, []*cluster.TagRequest, error) {
	tag, need, err := verify(q)
	if err != nil {
		return signing.Command{}, nil, err
	}
	if !q.Requests(signing.ActionExec) {
		return signing.Command{}, nil, fmt.Errorf("tag %s does not request a command", tag.Name)
	}
	signers, counted := map[string]bool{q.Signer: true}, []*cluster.TagRequest{q}
	var problems []error
	for i := range approvals {
		a := &approvals[i]
		approval, _, err := verify(a)
		if err == nil && a.Revision != q.Revision {
			err = fmt.Errorf("tag %s is for another revision", a.Tag)
		}
		if err == nil {
			err = q.CheckApproval(approval)
		}
		if err != nil {
			problems = append(problems, err)
			continue
		}
		signers[a.Signer], counted = true, append(counted, a)
	}
	if len(signers) < need {
		return signing.Command{}, nil, errors.Join(append([]error{fmt.Errorf("the command has %d of %d signers", len(signers), need)}, problems...)...)
	}
	return tag.Command, counted, nil
}

// checkTaggedCommit returns an error unless a tag points to a retained revision of its deployment or
// to a recently accepted commit. A tag from another repository therefore cannot be replayed.
func checkTaggedCommit(check *claimcheck.RequestCheck, unit string, commit signing.Hash) error {
	head := check.Position.Commit
	if !commit.IsZero() && !check.Revision(unit, commit).Tree.IsZero() || searchAncestors(check.Objects, head, maxTagDepth, commit) {
		return nil
	}
	return fmt.Errorf("commit %s is not among the last %d accepted commits: tag an accepted commit, such as %s", commit.Short(), maxTagDepth, head.Short())
}

// searchAncestors reports whether each of the wanted commits is the commit "from" or an ancestor of it. It
// searches at most "limit" commits, breadth first.
func searchAncestors(src signing.Source, from signing.Hash, limit int, wanted ...signing.Hash) bool {
	seen, missing := map[signing.Hash]bool{from: true}, map[signing.Hash]bool{}
	for _, id := range wanted {
		missing[id] = true
	}
	for open := []signing.Hash{from}; len(open) > 0; open = open[1:] {
		if delete(missing, open[0]); len(missing) == 0 {
			return true
		}
		commit, err := signing.ReadCommit(src, open[0])
		if err != nil {
			continue // the cluster state holds only the commits that nodes needed for verification
		}
		for _, parent := range commit.Parents {
			if !seen[parent] && len(seen) < limit {
				seen[parent] = true
				open = append(open, parent)
			}
		}
	}
	return false
}
