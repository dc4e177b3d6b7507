package approvals

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

// TestListCountsLikeSeparateTags ends each random history with the approvals of random signers, who may be allowed to
// approve all, some or none of the changes. One list must give the same position as a tag for each entry, also on a
// follower. Under the previous rules, a list must count like a tag for an unknown deployment.
func TestListCountsLikeSeparateTags(t *testing.T) {
	first, count := setting(t, "JACO_HISTORY", 1), defaultHistories
	if testing.Short() {
		count /= 4
	}
	seen := map[string]int{}
	for number := first; number < first+setting(t, "JACO_HISTORIES", count); number++ {
		h := playHistory(number, signing.RulesNewest)
		if h.chance(50) { // otherwise the tags arrive together with commits
			h.node.verify(h.branch)
		}
		if err := compareListWithTags(h, seen); err != nil {
			t.Fatalf("history %d: %v\n%s", number, err, strings.Join(h.log, "\n"))
		}
	}
	t.Log(seen)
	for _, kind := range []string{"all", "some", "none"} {
		if seen[kind] == 0 {
			t.Errorf("in no list did %s of the entries count", kind)
		}
	}
}

// compareListWithTags lets each signer approve both ways, and counts in seen how many entries of each list counted.
func compareListWithTags(h *history, seen map[string]int) error {
	for _, signer := range append([]string{bot, forge, stranger}, people...) {
		target := h.branch
		if h.chance(25) { // such as the head of a pull request
			target = pick(h.random, h.commits)
		}
		approvals, err := reviewedChanges(h, target)
		if err != nil || len(approvals) < 2 {
			return err
		}
		put := func(scope, message string) signing.Hash {
			name := fmt.Sprintf("approve/%s/%s-1", scope, target.id.Short())
			return h.objects.putTag(target.id, name, signer, message, firstDate+int64(len(h.commits))+1)
		}
		list := put(signing.ListScope, signing.ListMessage("Approve", approvals))
		var separate []signing.Hash
		for _, a := range approvals {
			separate = append(separate, put(a.Scope, "Approve\n\n"+a.Message))
		}
		counted, err := compareTags(h, list, separate)
		if err != nil {
			return fmt.Errorf("%s approves %s: %w", signer, target, err)
		}
		switch counted {
		case 0:
			seen["none"]++
		case len(separate):
			seen["all"]++
		default:
			seen["some"]++
		}
		h.rules = signing.RulesRelease6
		_, err = compareTags(h, list, []signing.Hash{put("unknown", "Approve")})
		if h.rules = signing.RulesNewest; err != nil {
			return fmt.Errorf("under the previous rules: %w", err)
		}
	}
	return nil
}

// reviewedChanges returns an approval of the target for each waiting unit. Some have a wrong base.
func reviewedChanges(h *history, target *commit) (approvals []signing.TagApproval, err error) {
	verdict, _, err := h.node.call(h.branch.id, h.node.tagIDs(), true)
	if err != nil {
		return nil, err
	}
	trust, err := signing.LoadTrust(h.objects, h.branch.id)
	if err != nil {
		return nil, err
	}
	for _, p := range waitingChanges(verdict) {
		request := signing.CompareRequest{Unit: p.Unit, Environments: h.policy.environments, Head: target.id}
		if approved := verdict.Position.Units[p.Unit]; !approved.Tree.IsZero() {
			request.Base, request.BaseEnvironment = approved.Revision, approved.Environment
		}
		if h.chance(15) {
			request.Base = pick(h.random, h.commits).id
		}
		c, err := trust.Compare(h.objects, request)
		if err != nil {
			return nil, err
		}
		approvals = append(approvals, signing.TagApproval{Scope: c.Scope, Message: c.TagTrailers()})
	}
	return approvals, nil
}

// compareTags checks that a list gives the position of separate tags, apart from their ids. It returns how many of those counted.
func compareTags(h *history, list signing.Hash, separate []signing.Hash) (counted int, err error) {
	n := h.node
	withTags, want, errTags := n.call(h.branch.id, append(n.tagIDs(), separate...), true)
	withList, got, errList := n.call(h.branch.id, append(n.tagIDs(), list), true)
	if err := errors.Join(errTags, errList); err != nil {
		return 0, err
	}
	for _, id := range separate {
		want = bytes.ReplaceAll(want, []byte(id.String()), []byte(list.String()))
		if slices.Contains(withTags.Tags, id) {
			counted++
		}
	}
	_, follower, err := n.call(withList.Position.Commit, withList.Tags, false)
	if err == nil && (sortApprovals(got) != sortApprovals(want) || !bytes.Equal(follower, got)) {
		err = fmt.Errorf("the positions differ:\ntags:     %s\nlist:     %s\nfollower: %s", want, got, follower)
	}
	return counted, err
}

var approvalList = regexp.MustCompile(`\[\{"signer":[^]]*\}\]`)

// sortApprovals sorts each list of approvals in a position, because their order depends on the tags' ids.
func sortApprovals(position []byte) string {
	return approvalList.ReplaceAllStringFunc(string(position), func(list string) string {
		return fmt.Sprint(slices.Sorted(strings.SplitSeq(strings.Trim(list, "[{}]"), "},{")))
	})
}
