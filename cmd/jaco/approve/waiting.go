package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// reviewCommand approves everything that waits for a person.
const reviewCommand = "jaco audit review --sign"

// waitingTask reviews the changes, releases and commands that wait for approval.
type waitingTask struct{}

func (waitingTask) review(ctx context.Context, s *reviewSession) error {
	if s.sign {
		return (&inbox{session: s}).review(ctx)
	}
	return s.inCluster(ctx, false, s.listWaiting)
}

// listWaiting shows the waiting changes, releases and commands.
func (s *reviewSession) listWaiting(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	groups, err := r.waiting(ctx)
	if err != nil {
		return err
	}
	if isEncoded(s.output) {
		_, err := s.present(ctx, groups)
		return err
	}
	s.requests = slices.Concat(waitingRequests(r.status, r.unit), s.waitingReleases(ctx, client, r))
	commands := waitingCommands(r.status, r.unit)
	if len(groups)+len(s.requests) > 0 || len(commands) == 0 {
		_, err = s.present(ctx, groups)
	}
	s.listCommands(commands)
	return err
}

// waitingRequests describes the tags that lack an approval, except the commands that waitingCommands returns. An empty
// unit selects all deployments.
func waitingRequests(st *status.Status, unit string) (lines []string) {
	for i := range st.Deployments {
		d := &st.Deployments[i]
		for _, action := range d.Actions {
			isReviewable := action.Action == signing.ActionExec && action.Review != ""
			isSelected := unit == "" || unit == d.Name
			if action.Approve != "" && !isReviewable && isSelected {
				lines = append(lines, terminal.Sanitize("The tag "+action.Tag+" waits for approval. "+
					"To see how to approve it, run: jaco status "+d.DisplayName()))
			}
		}
	}
	return lines
}

// inbox asks about each change, release and command that waits for the user. With --yes, it signs only the changes.
type inbox struct {
	session *reviewSession
	// wasOffered is set once something was shown, and wasSigned once the person has signed something.
	wasOffered, wasSigned bool
	wasSkipped            bool        // a change of a revoked key was left out
	wasRepeated           bool        // the user has signed a change before
	wasListed             bool        // a release or command was shown without a question
	approved              []reviewTag // the changes and releases that the person has approved
}

func (b *inbox) review(ctx context.Context) error {
	s := b.session
	s.key = s.repo.ConfiguredKey(ctx)
	return s.inCluster(ctx, false, func(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
		s.requests = waitingRequests(r.status, r.unit)
		for _, line := range s.requests {
			terminal.Println(s.out, line, "  ")
		}
		hasRequests := len(s.requests) > 0
		s.requests = nil
		steps := []clusterReview{b.reviewChanges, b.reviewNewRenewals, b.reviewReleases, b.reviewCommands}
		if s.yes {
			steps = []clusterReview{b.reviewChanges, b.listOthers}
		}
		for _, step := range steps {
			if err := step(ctx, client, r); err != nil && !errors.Is(err, errNotSigned) {
				return err
			}
		}
		wasIgnored := s.yes && (b.wasSkipped || b.wasRepeated)
		hasPrinted := b.wasOffered || b.wasSkipped || b.wasListed
		switch {
		case (b.wasOffered || wasIgnored) && !b.wasSigned:
			return errNotSigned
		case !hasPrinted && !hasRequests:
			fmt.Fprintln(s.out, "Nothing to approve. `jaco status sync` shows the state of the repository.")
		}
		s.printWaiting(b.approved)
		if !s.yes {
			return s.followRollouts(ctx, client, r.status.Cluster.Environments, b.approved)
		}
		if len(b.approved) > 0 {
			printFollowCommand(s.out, r)
		}
		return nil
	})
}

func (b *inbox) reviewChanges(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	groups, err := r.waiting(ctx)
	if err != nil {
		return err
	}
	groups = slices.DeleteFunc(groups, b.skipSigned)
	if r.unit == "" {
		groups = slices.DeleteFunc(groups, b.skipRevoked)
	}
	if groups, err = joinRenewals(ctx, r, groups); err != nil {
		return err
	}
	return b.sign(ctx, client, r, groups)
}

// joinRenewals gives the renewals and the only other change one question. The removal of a signer causes both.
func joinRenewals(ctx context.Context, r *clusterReviewer, groups []reviewGroup) ([]reviewGroup, error) {
	isRenewal := func(g reviewGroup) bool { return len(g.tags) > 0 && g.tags[0].infix == reapprovalInfix }
	if len(groups) != 2 || !groups[0].isJoinable() || !isRenewal(groups[1]) {
		return groups, nil
	}
	groups[0].add(groups[1])
	groups[0].question = "Approve %s?"
	return groups[:1], r.alignTags(ctx, groups[0].tags)
}

// reviewNewRenewals offers the approvals that a policy needs, which this review has just put in force.
func (b *inbox) reviewNewRenewals(ctx context.Context, _ *rpc.Client, earlier *clusterReviewer) error {
	isInForce := func(tag reviewTag) bool {
		return tag.scope == signing.TrustUnit && tag.outcome.outcomes[0].State == review.Approved
	}
	if !slices.ContainsFunc(b.approved, isInForce) || earlier.unit != "" {
		return nil
	}
	return b.session.inCluster(ctx, false, func(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
		signer := b.session.signerName()
		r.status.Sync.Outdated = slices.DeleteFunc(r.status.Sync.Outdated, func(o status.Outdated) bool {
			return missingApprovals(earlier.status, o.Deployment) != nil || !slices.Contains(o.Eligible, signer)
		})
		g, err := r.renewals(ctx)
		if err != nil || len(g.tags) == 0 {
			return err
		}
		if err := r.alignTags(ctx, g.tags); err != nil {
			return err
		}
		return b.sign(ctx, client, r, []reviewGroup{g})
	})
}

// sign asks about some groups, and waits until the cluster has counted the pushed tags.
func (b *inbox) sign(ctx context.Context, client *rpc.Client, r *clusterReviewer, groups []reviewGroup) error {
	if len(groups) == 0 {
		return nil
	}
	s := b.session
	b.wasOffered = true
	pushed, err := s.present(ctx, groups)
	if err != nil {
		return err
	}
	b.wasSigned = true
	after, err := s.awaitTags(ctx, client, func(st *status.Status) bool {
		return countsApprovals(r.status, st, pushed)
	})
	if err == nil {
		b.approved = append(b.approved, reportSuperseded(r.status, after, pushed, s.out)...)
	}
	return err
}

// listOthers shows the releases and commands that a script does not sign. An approved change makes the commands of its
// deployment obsolete.
func (b *inbox) listOthers(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	s := b.session
	releases := s.waitingReleases(ctx, client, r)
	for _, line := range releases {
		terminal.Println(s.out, line, "  ")
	}
	commands := waitingCommands(r.status, r.unit)
	if !b.wasSigned {
		s.listCommands(commands)
	}
	b.wasListed = len(releases)+len(commands) > 0
	return nil
}

// skipSigned reports whether the person has signed every change of a group, and prints one line if so.
func (b *inbox) skipSigned(g reviewGroup) bool {
	s := b.session
	signer := s.signerName()
	var waiting review.Outcome
	for _, tag := range g.tags {
		waiting = predictTag(s.branch, tag, "").outcomes[0]
		if !slices.Contains(waiting.Have, signer) || slices.Contains(waiting.Eligible, signer) {
			return false
		}
	}
	if len(g.tags) > 0 {
		b.wasRepeated = true
		fmt.Fprintf(s.out, "You have signed the change of %s. It waits for %s.\n", scopesOf(g.tags),
			awaitedSigner(waiting))
	}
	return len(g.tags) > 0
}

// skipRevoked reports whether a revoked key has signed a part of a waiting change, and prints advice if so. A person
// who has come to approve the revocation must not be asked for the thief's change.
func (b *inbox) skipRevoked(g reviewGroup) bool {
	if g.unit == "" || len(g.tags) == 0 || g.unit == signing.TrustUnit {
		return false
	}
	for _, section := range g.sections {
		for _, commit := range section.Commits {
			if !commit.IsRevoked {
				continue
			}
			b.wasSkipped = true
			fmt.Fprintf(b.session.out, "The change of %s is skipped, because a revoked key has signed commit %s.\n"+
				"  To undo that commit, run: git revert --no-commit %[2]s && %s\n"+
				"  To review the change anyway, run: jaco audit review %s --sign\n",
				scopesOf(g.tags), commit.ID.Short(), status.SignEditsCommand(""), g.tags[0].scope)
			return true
		}
	}
	return false
}

func (b *inbox) reviewReleases(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	s := b.session
	for _, proposed := range r.selectedReleases() {
		release, _ := s.releaseForReviewer(ctx, client, r, proposed)
		if release == nil {
			terminal.Println(s.out, describeRelease(r, proposed), "  ")
			b.wasListed = true
			continue
		}
		b.wasOffered = true
		switch err := s.reviewRelease(ctx, release); {
		case err == nil:
			b.wasSigned = true
			b.approved = append(b.approved, release.released...)
		case !errors.Is(err, errNotSigned):
			return err
		}
	}
	return nil
}

// reviewCommands omits the commands of a deployment whose new revision starts, because that makes them obsolete.
func (b *inbox) reviewCommands(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	s := b.session
	starting := startedUnits(r.status.Cluster.Environments, b.approved)
	for _, c := range waitingCommands(r.status, r.unit) {
		if slices.Contains(starting, c.unit) {
			continue
		}
		subject := review.Printable("command in " + c.deployment + "/" + c.service)
		signer := s.signerName()
		if slices.Contains(c.signers, signer) {
			fmt.Fprintf(s.out, "You have signed the %s. It waits for another signer.\n", subject)
			continue
		}
		if isKnown := signer != "" && len(c.eligible) > 0; isKnown && !slices.Contains(c.eligible, signer) {
			fmt.Fprintf(s.out, "The %s waits for another signer. You may not approve it.\n", subject)
			continue
		}
		pushed, err := s.presentRequest(ctx, client, &c.approval)
		b.wasOffered = true
		b.wasSigned = b.wasSigned || pushed
		if err != nil {
			return err
		}
	}
	return nil
}

// signerName returns the signer who has the reviewer's key, or "".
func (s *reviewSession) signerName() string {
	signer, _ := s.branch.trust.KeySigner(s.key, s.branch.Now()) // zero for an unknown key
	return signer.Signer
}
