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
	if s.sign && !s.unattended {
		return (&inbox{session: s}).review(ctx)
	}
	return s.inCluster(ctx, false, s.reviewWaiting)
}

// reviewWaiting lists the waiting changes, or signs for a script. A script approves only changes. It stops once a change is
// approved, because that makes the commands of its deployment obsolete.
func (s *reviewSession) reviewWaiting(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	r.onlyFirstChange = s.sign && !s.yes
	groups, err := r.waiting(ctx)
	if err != nil {
		return err
	}
	s.requests = append(waitingRequests(r.status, r.unit), r.omitted...)
	commands := waitingCommands(r.status, r.unit)
	if isEncoded(s.output) {
		commands = nil
	} else {
		s.requests = append(s.requests, waitingReleases(ctx, client, r)...)
	}
	if len(groups) == 0 && len(commands) > 0 {
		return s.listCommands(commands)
	}
	pushed, err := s.present(ctx, groups)
	switch {
	case len(pushed) > 0 && err == nil:
		if len(reportSuperseded(ctx, client, r, pushed, s.out)) > 0 {
			printFollowCommand(s.out, r)
		}
		return nil
	case len(pushed) > 0, len(commands) == 0, err != nil && !errors.Is(err, errNotSigned):
		return err
	}
	commandsErr := s.listCommands(commands)
	if s.yes { // no command was signed, so the changes decide the exit code
		return errors.Join(err, commandsErr)
	}
	return commandsErr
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

// inbox asks a person at a terminal about each change, release and command that waits for them.
type inbox struct {
	session *reviewSession
	// wasOffered is set once something was shown, and wasSigned once the person has signed something.
	wasOffered, wasSigned bool
	wasSkipped            bool        // a change of a revoked key was left out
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
		for _, step := range []clusterReview{b.reviewChanges, b.reviewReleases, b.reviewCommands} {
			if err := step(ctx, client, r); err != nil && !errors.Is(err, errNotSigned) {
				return err
			}
		}
		switch {
		case b.wasOffered && !b.wasSigned:
			return errNotSigned
		case !b.wasOffered && !b.wasSkipped && !hasRequests:
			fmt.Fprintln(s.out, "Nothing to approve. `jaco status sync` shows the state of the repository.")
		}
		s.printWaiting(b.approved)
		return s.followRollouts(ctx, client, r.status.Cluster.Environments, b.approved)
	})
}

func (b *inbox) reviewChanges(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	s := b.session
	groups, err := r.waiting(ctx)
	if err != nil {
		return err
	}
	groups = slices.DeleteFunc(groups, b.skipSigned)
	if r.unit == "" {
		groups = slices.DeleteFunc(groups, b.skipRevoked)
	}
	if len(groups) == 0 {
		return nil
	}
	pushed, err := s.present(ctx, groups)
	b.wasOffered = true
	b.wasSigned = len(pushed) > 0
	if len(pushed) > 0 {
		b.approved = reportSuperseded(ctx, client, r, pushed, s.out)
	}
	return err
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
		release, _ := releaseForReviewer(ctx, client, r, proposed, s.out)
		if release == nil {
			terminal.Println(s.out, describeRelease(r, proposed), "  ")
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
