package approvals

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	changes "github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/signing"
)

// TestReviewShowsWhatItsTagRuns ends each random history with reviews, as `jaco audit review --sign` does them. The
// node first names a random commit as the approved revision, and then the right commit. Every line that starts
// or stops running must have been shown, and the second review must end the wait.
func TestReviewShowsWhatItsTagRuns(t *testing.T) {
	first, reviews := setting(t, "JACO_HISTORY", 1), 0
	count := defaultHistories
	if testing.Short() {
		count /= 4
	}
	for number := first; number < first+setting(t, "JACO_HISTORIES", count) && !t.Failed(); number++ {
		h := playHistory(number, rulesOf(number))
		h.node.verify(h.branch)
		r := reviewer{history: h, shown: map[string][]edit{}}
		for _, lies := range []bool{true, false} {
			reviews += len(h.node.pending)
			if err := r.reviewAll(lies); err != nil {
				t.Errorf("history %d: %v\n%s", number, err, strings.Join(h.log, "\n"))
				break
			}
		}
	}
	if reviews == 0 {
		t.Error("no history had a waiting change")
	}
}

// reviewer signs what it has been shown.
type reviewer struct {
	*history
	shown map[string][]edit // by unit, without sections
}

// reviewAll lets all eligible signers review and sign every waiting change, and checks what then runs.
func (r *reviewer) reviewAll(lies bool) error {
	before, _, err := r.current()
	if err != nil {
		return err
	}
	trust, err := signing.LoadTrust(r.objects, r.branch.id)
	if err != nil {
		return err
	}
	for _, p := range r.node.pending {
		request := signing.CompareRequest{Unit: p.Unit, Environments: r.policy.environments, Head: p.Revision}
		if approved := before.Units[p.Unit]; lies {
			request.Base, request.BaseEnvironment = pick(r.random, r.commits).id, approved.Environment
		} else if !approved.Tree.IsZero() {
			request.Base, request.BaseEnvironment = approved.Revision, approved.Environment
		}
		if err := r.sign(trust, request); err != nil {
			return err
		}
	}
	after, pending, err := r.current()
	if err != nil {
		return err
	}
	for _, u := range r.node.units {
		was, is := r.node.readRevision(u, signing.Hash{}, before.Units[u.name].Tree), r.node.readRevision(u, signing.Hash{}, after.Units[u.name].Tree)
		for _, e := range diff(was.content, is.content) {
			// A diff may show a moved line as a move of the lines that it passes.
			moved := was.content.hasText(e.line) && is.content.hasText(e.line)
			if e.section = 0; !moved && !slices.Contains(r.shown[u.name], e) {
				return fmt.Errorf("%s runs in %s, but its reviews showed only %v", e, u.scope(), r.shown[u.name])
			}
		}
	}
	if r.node.pending = pending; !lies && len(pending) > 0 {
		return fmt.Errorf("%s still waits after an honest review: %s", pending[0].Unit, pending[0].Reason)
	}
	return nil
}

// sign records the lines of a review, and pushes its tag for every signer.
func (r *reviewer) sign(trust *signing.Trust, request signing.CompareRequest) error {
	c, err := trust.Compare(r.objects, request)
	if err != nil {
		return err
	}
	shown, err := changes.Of(c, trust, time.Unix(firstDate, 0))
	if err != nil {
		return err
	}
	for _, file := range shown.Files {
		for text := range strings.Lines(file.Diff) {
			for l := range parseContent(map[string]string{file.Path: text}) {
				if text[0] == '+' || text[0] == '-' {
					r.shown[request.Unit] = append(r.shown[request.Unit], edit{l, text[0] == '+'})
				}
			}
		}
	}
	r.logf("review of %s from %s to %s", c.Scope, r.find(c.Base.String()), r.find(c.Head.String()))
	for _, signer := range append([]string{bot}, people...) {
		r.counter++
		name := fmt.Sprintf("approve/%s/%s-%d", c.Scope, c.Head.Short(), r.counter)
		r.tags = append(r.tags, &tag{id: r.objects.putTag(c.Head, name, signer, c.TagMessage("Approve"), firstDate+int64(len(r.commits)))})
	}
	return nil
}

// current verifies the branch with all tags, without the oracle, which does not know the Reviewed trailer.
func (r *reviewer) current() (signing.Position, []signing.Pending, error) {
	verdict, position, err := r.node.call(r.branch.id, r.node.tagIDs(), true)
	if err != nil {
		return signing.Position{}, nil, err
	}
	r.node.position = position
	maps.Copy(r.objects, verdict.Computed)
	return verdict.Position, waitingChanges(verdict), nil
}
