package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// signedApproval is an approval tag that has been pushed.
type signedApproval struct {
	*signing.Tag
	id signing.Hash
}

// scopes returns the names of the deployments and files that the tag approves.
func (a signedApproval) scopes() (scopes []string) {
	for _, stated := range signing.ApprovalsOf(a.Tag) {
		scopes = append(scopes, stated.Scope)
	}
	return scopes
}

// ownApprovals returns the reviewer's approvals among the given tags that match, and are not withdrawn.
func ownApprovals(ctx context.Context, b *branchForecaster, ids []signing.Hash,
	matches func(signedApproval) bool) (own []signedApproval, err error) {
	reviewer, keyErr := b.trust.KeySigner(b.repo.ConfiguredKey(ctx), b.Now())
	for _, id := range ids {
		data, _ := signing.ReadObject(b.repo, id, signing.TagObject) // DecodeTag refuses an empty result
		tag, err := signing.DecodeTag(data)
		if err != nil || signing.WithdrawnTag(tag) != "" {
			continue
		}
		isListed := slices.ContainsFunc(own, func(a signedApproval) bool { return a.id == id })
		if isListed || !matches(signedApproval{tag, id}) {
			continue
		}
		if keyErr != nil {
			return nil, cli.WithHint(errors.New("git's configuration does not show which signer you are"),
				"Set user.signingkey to the public key that trust.yaml lists for you.")
		}
		signer, err := b.trust.TagSigner(tag, tag.Tagger.Time)
		isWithdrawn := b.Node != nil && b.Node.Withdrawals.CoversTag(signer, tag.Name)
		if err == nil && signer == reviewer.Signer && !isWithdrawn {
			own = append(own, signedApproval{tag, id})
		}
	}
	return own, nil
}

// ownReleaseApprovals returns the reviewer's approvals of the open releases of the selected deployment.
func ownReleaseApprovals(ctx context.Context, r *clusterReviewer) ([]signedApproval, error) {
	open := openApprovals(r.branch, r.branch.Tip, r.unit)
	return ownApprovals(ctx, r.branch, r.branch.Tags, func(a signedApproval) bool {
		return slices.ContainsFunc(open, func(release review.ReleaseApproval) bool { return release.Tag == a.Name })
	})
}

// ownWaitingApprovals returns the reviewer's approvals of the selected changes that wait on the branch.
func ownWaitingApprovals(ctx context.Context, r *clusterReviewer) ([]signedApproval, error) {
	at := r.branch.Node.Position
	var recorded []signing.Hash // the tags that have counted, which the git host may no longer have
	for _, change := range waitingChanges(at, r.unit, r.folder) {
		for _, part := range change.Parts {
			for _, approval := range part.Signers {
				recorded = append(recorded, approval.Commit)
			}
		}
	}
	counted, err := ownApprovals(ctx, r.branch, recorded, func(signedApproval) bool { return true })
	if err != nil || len(counted) == 0 {
		return nil, err
	}
	// A second tag for the same change would count in place of the withdrawn tag.
	return ownApprovals(ctx, r.branch, slices.Concat(recorded, r.branch.Tags), func(a signedApproval) bool {
		return slices.ContainsFunc(counted, func(first signedApproval) bool { return a.repeats(r.repo, first) })
	})
}

// repeats reports whether two tags have a common scope, and approve versions of the same commit.
func (a signedApproval) repeats(src signing.Source, other signedApproval) bool {
	if !slices.ContainsFunc(a.scopes(), func(scope string) bool { return slices.Contains(other.scopes(), scope) }) {
		return false
	}
	first, errFirst := signing.ReadCommit(src, a.Object)
	second, errSecond := signing.ReadCommit(src, other.Object)
	return a.Object == other.Object || errors.Join(errFirst, errSecond) == nil && isVersionOf(first, second)
}

// waitingChanges returns the unapproved changes of a unit, and of all environments of a folder, which may be "".
func waitingChanges(at signing.Position, unit, folder string) []signing.Change {
	if unit == signing.TrustUnit && at.Policy != nil {
		return at.Policy.Changes
	}
	changes := at.Units[unit].Changes
	for _, environment := range at.Environments {
		if other := signing.UnitName(at.Environments, folder, environment); folder != "" && other != unit {
			changes = slices.Concat(changes, at.Units[other].Changes)
		}
	}
	return changes
}

// withdrawFromCluster withdraws the reviewer's approvals of the selected deployment's open releases. If there are none,
// it withdraws the approvals of the waiting changes.
func (s *reviewSession) withdrawFromCluster(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	name := r.deploymentName()
	subject := "a release of " + name
	own, err := ownReleaseApprovals(ctx, r)
	if err == nil && len(own) == 0 {
		subject = "the waiting change of " + name
		own, err = ownWaitingApprovals(ctx, r)
	}
	if err != nil {
		return err
	}
	if len(own) == 0 {
		return cli.WithHint(fmt.Errorf("the cluster reports no promotion that holds back another change of %s, "+
			"and you have approved no open release or waiting change with a tag; see `jaco status %[1]s`", name),
			"To withdraw your approval of a pull request, add --head.")
	}
	if err := s.withdrawApprovals(ctx, subject, own); err != nil || !s.sign {
		return err
	}
	cli.AwaitHead(ctx, client) // triggers the fetch in which the cluster records the withdrawal
	return nil
}

// withdrawFromPullRequest withdraws the reviewer's approvals of the pull request of s.branch.
func (s *reviewSession) withdrawFromPullRequest(ctx context.Context, head string) error {
	b := s.branch
	var commits []*signing.Commit
	for _, id := range append(slices.Clone(b.pullRequest.Earlier), b.pullRequest.Head) {
		commit, err := signing.ReadCommit(b.repo, id)
		if err != nil {
			return err
		}
		commits = append(commits, commit)
	}
	isSelected := func(scope string) bool {
		folder, _ := signing.SplitQualifiedName(scope)
		return slices.Contains([]string{"", scope, folder}, s.name)
	}
	own, err := ownApprovals(ctx, b, b.Tags, func(a signedApproval) bool {
		tagged, err := signing.ReadCommit(b.repo, a.Object)
		isTagged := func(c *signing.Commit) bool { return isVersionOf(c, tagged) }
		return err == nil && slices.ContainsFunc(a.scopes(), isSelected) && slices.ContainsFunc(commits, isTagged)
	})
	if err != nil {
		return err
	}
	if len(own) == 0 {
		return cli.WithHint(fmt.Errorf("the git host has no approval tag of yours for the commits of %s", head),
			"If the pull request was rewritten, give --head the commit that you approved.")
	}
	if err := s.withdrawApprovals(ctx, "the pull request "+head, own); err != nil || !s.sign {
		return err
	}
	if b.Node != nil {
		// Without this call, the cluster records the withdrawal at its next poll.
		_ = cli.WithClient(s.global, func(client *rpc.Client) error {
			cli.AwaitHead(ctx, client)
			return nil
		})
	}
	return nil
}

// isVersionOf reports whether two commits are the same, apart from a rebase. An approval can outlast a rebase.
func isVersionOf(a, b *signing.Commit) bool {
	return a.Author.Email == b.Author.Email && a.Author.Time.Equal(b.Author.Time) && a.Message == b.Message
}

// withdrawApprovals shows the reviewer's approvals of a subject and, with --sign, withdraws them.
func (s *reviewSession) withdrawApprovals(ctx context.Context, subject string, own []signedApproval) error {
	request := &preparedRequest{title: "Withdrawal of your approval of " + subject}
	var withdrawals []reviewTag
	for _, a := range own {
		request.notes = append(request.notes, review.Printable(a.Name+" approves "+strings.Join(a.scopes(), ", ")))
		withdrawals = append(withdrawals, reviewTag{
			name: approvalTagName(signing.WithdrawalScope, a.Object, ""),
			message: fmt.Sprintf("Withdraw an approval\n\n%s: %s\n%s: %s\n",
				signing.WithdrawsTrailer, a.Name, signing.WithdrawsIDTrailer, a.id),
			commit: a.Object,
		})
	}
	request.notes = append(request.notes, "A change that is on the branch with all of its approvals stays approved.")
	renderRequest(s.out, request)
	if !s.sign {
		_, err := fmt.Fprint(s.out, "\nTo withdraw it, add --sign.\n")
		return err
	}
	if fmt.Fprintln(s.out); !s.ask("Withdraw your approval?") {
		return errNotSigned
	}
	err := signTags(ctx, s.repo, withdrawals)
	if err == nil {
		err = s.repo.Push(ctx, refsOf(withdrawals)...)
	}
	if err != nil {
		return fmt.Errorf("your approval still counts: %w", err)
	}
	isFinal := s.branch.Options().Rules.ReadsWithdrawals()
	if err := deleteTags(ctx, s.repo, own); err != nil && !isFinal {
		return cli.WithHint(err, "Your approval counts until every node is upgraded. "+
			"If the git host protects tags, ask its administrator to delete the tag.")
	}
	for _, a := range own {
		fmt.Fprintf(s.out, "Withdrew the approval %s\n", review.Printable(a.Name))
	}
	if !isFinal {
		fmt.Fprintln(s.out, "Until every node is upgraded, the approval still counts if the change is on the branch, "+
			"or if someone pushes a copy of the tag.")
	}
	return nil
}

// deleteTags deletes tags from the clone, and from the git host if it allows that.
func deleteTags(ctx context.Context, repo *cli.Clone, tags []signedApproval) (err error) {
	var refs []localgit.Ref
	for _, tag := range tags {
		refs = append(refs, localgit.Ref{Name: "refs/tags/" + tag.Name})
		err = errors.Join(err, repo.Git(ctx, "update-ref", "-d", "refs/tags/"+tag.Name))
	}
	return errors.Join(err, repo.Push(ctx, refs...))
}
