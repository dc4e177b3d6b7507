package approve

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// aheadOfPolicy holds what the user signs once an edit of the trust policy is in force. It comes from a prediction of
// the cluster's state, so that one question covers the policy too. The nil value holds nothing.
type aheadOfPolicy struct {
	others *editsDraft // nil if the clone has no other edits
	// renewals replaces the approvals of a removed signer, as far as the user can.
	renewals reviewGroup
}

// lookAhead returns nil unless the user's signature puts a policy in force. It also does so after an error, which must
// not delay the removal of a signer. The other edits then get their own review, which reports the error.
func (e *editsReview) lookAhead(ctx context.Context, policy *editsDraft, hasOthers bool) *aheadOfPolicy {
	future := e.afterPolicy(policy)
	if future == nil {
		return nil
	}
	ahead := &aheadOfPolicy{}
	if hasOthers {
		var err error
		ahead.others, err = future.draftAhead(ctx)
		e.leftOut = future.leftOut
		e.hasAskedForSecrets = future.hasAskedForSecrets
		if err != nil {
			return nil
		}
	}
	if !e.session.yes && removesSigner(policy.branch.trust, policy.policy) {
		ahead.renewals, _ = future.renewals(ctx, ahead.others) // the next review offers them
	}
	return ahead
}

// afterPolicy returns the review for the state in which a draft of the policy is in force, or nil.
func (e *editsReview) afterPolicy(policy *editsDraft) *editsReview {
	tags := policy.group.tags
	if e.node == nil || len(tags) != 1 || len(tags[0].outcome.outcomes) != 1 {
		return nil
	}
	forecast, err := policy.branch.nodeForecast()
	if err != nil || tags[0].outcome.outcomes[0].State != review.Approved {
		return nil
	}
	future := *e
	future.node = new(*e.node)
	future.workspace.branch.Commit = policy.id
	if future.node.Position, err = forecast.PositionAfter(policy.id); err != nil {
		return nil
	}
	return &future
}

// draftAhead returns the checked draft of the edits outside of the trust policy, or nil if there are none.
func (e *editsReview) draftAhead(ctx context.Context) (*editsDraft, error) {
	if err := e.askForSecrets(ctx); err != nil {
		return nil, err
	}
	e.hasAskedForSecrets = true
	edits, err := e.editsToPush(ctx, otherPaths)
	if err != nil || len(edits.onBranch) == 0 {
		return nil, err
	}
	d, err := e.draftOthers(ctx, edits)
	if err != nil {
		return nil, err
	}
	e.session.branch = d.branch
	e.session.nameKeys(ctx, []reviewGroup{d.group})
	return d, d.predict(e.session.key)
}

func removesSigner(before, after *signing.Trust) bool {
	return slices.ContainsFunc(before.Signers, func(old signing.Signer) bool {
		return !slices.ContainsFunc(after.Signers, func(s signing.Signer) bool { return s.Name == old.Name })
	})
}

// renewals returns the review of the units that need a new approval which the user can give. It omits the units of a
// draft, which may be nil, because the approval of a change renews a unit too.
func (e *editsReview) renewals(ctx context.Context, edited *editsDraft) (reviewGroup, error) {
	s := e.session
	st := *e.status
	st.Cluster.Environments = e.node.Environments
	st.Sync = status.Sync{Branch: e.node.Branch, Head: e.node.Commit.String(), Accepted: e.node.Commit.String()}
	r, err := newClusterReviewer(ctx, s.repo, &st, e.node, "")
	if err != nil {
		return reviewGroup{}, err
	}
	forecast, err := r.branch.nodeForecast()
	if err != nil {
		return reviewGroup{}, err
	}
	signer, _ := r.trust.KeySigner(s.key, r.branch.Now()) // zero if the user has removed themselves
	for _, needed := range forecast.Reapprovals() {
		isEdited := edited != nil && slices.ContainsFunc(edited.group.tags, func(tag reviewTag) bool {
			return st.Cluster.Deployment(tag.scope) == needed.Unit
		})
		if !isEdited && !needed.Suspect && slices.Contains(needed.Eligible, signer.Signer) {
			pending := status.Pending{Deployment: needed.Unit, Revision: needed.Revision.String(),
				Command: needed.Command}
			st.Sync.Outdated = append(st.Sync.Outdated, status.Outdated{Pending: pending})
		}
	}
	g, err := r.renewals(ctx)
	if err != nil {
		return reviewGroup{}, err
	}
	s.branch = r.branch
	s.nameKeys(ctx, []reviewGroup{g})
	g.tags = predictGroup(r.branch, g.tags, s.key)
	return g, nil
}

// after returns a group with the policy's review, followed by everything in a.
func (a *aheadOfPolicy) after(policy reviewGroup) reviewGroup {
	all := reviewGroup{question: policy.question}
	all.add(policy)
	if a != nil && a.others != nil {
		all.add(a.others.group)
	}
	if a != nil {
		all.add(a.renewals)
	}
	return all
}

// covers reports whether the user has confirmed the edits of a draft with the policy, and has seen all of its verdict.
func (a *aheadOfPolicy) covers(d *editsDraft) bool {
	if a == nil || a.others == nil || !slices.Equal(a.others.commit.Edits, d.commit.Edits) {
		return false
	}
	shown := a.others.group.consequences()
	isNew := func(line string) bool { return !slices.Contains(shown, line) }
	return !slices.ContainsFunc(d.group.consequences(), isNew)
}

// consequences lists what the tags of a group approve, and the restarts and dangers.
func (g *reviewGroup) consequences() []string {
	lines := slices.Concat(g.restarts(), g.dangers())
	for _, tag := range g.tags {
		// The trailers would differ, because they name the policy's commit, whose id changes when it is signed.
		lines = append(lines, fmt.Sprintf("%s %s %s", tag.scope, tag.change[0], tag.change[1]))
	}
	return lines
}

// renew pushes the confirmed renewals without a commit, and names the deployments that still need a new approval.
func (e *editsReview) renew(ctx context.Context) error {
	defer e.printReapprovals()
	if e.ahead == nil || len(e.ahead.renewals.tags) == 0 {
		return nil
	}
	s := e.session
	tags := retarget(e.ahead.renewals.tags, e.workspace.branch.Commit)
	lists, err := s.signGroup(ctx, s.branch, tags, s.key)
	if err != nil {
		return err
	}
	if err := s.pushTags(ctx, lists); err != nil {
		return err
	}
	return cli.WithClient(s.global, func(client *rpc.Client) error {
		after, err := s.awaitTags(ctx, client, func(st *status.Status) bool {
			return countsApprovals(e.status, st, tags)
		})
		if err == nil {
			e.status = after
		}
		return err
	})
}
