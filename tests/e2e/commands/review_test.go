package commands

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// reviewed is one item of a review's JSON output.
type reviewed struct {
	review.Review
	Outcomes []review.Outcome `json:"outcomes"`
}

// reviewEffects returns the effects on the cluster. An item with the net change follows the item of the same name, and replaces it.
func reviewEffects(items []reviewed) (effects []string) {
	last := map[string][]review.Change{}
	for _, item := range items {
		last[unitOf(item.Name, "")] = item.Changes
	}
	for unit, changes := range last {
		for _, c := range changes {
			effects = append(effects, effect(unit, c.Service, c.Field, c.Old, c.New))
		}
	}
	return effects
}

// checkWaitingReview approves an unsigned commit, one deployment and one approver at a time.
func checkWaitingReview(f *fleet) {
	before := f.containers()
	f.setVariable("MESSAGE", shop, blog)
	f.CommitAs(nil, nil)
	f.Push()
	f.settle()

	all := f.run(f.alice, "jaco audit review -o json")
	var shown, pending []string
	for _, item := range decode[[]reviewed](f, all) {
		shown = append(shown, unitOf(item.Name, ""))
	}
	for _, p := range f.node.Status().Sync.Pending {
		pending = append(pending, p.Deployment)
	}
	f.wantSame("the waiting changes", shown, pending, all)

	var effects []string
	for _, unit := range f.deployments {
		for _, p := range f.approvers {
			r := f.run(p, "jaco audit review -o json "+f.name(unit))
			items := decode[[]reviewed](f, r)
			if len(items) == 0 || len(items[0].Outcomes) == 0 {
				f.t.Fatalf("the review predicts nothing:\n%s", r)
			}
			f.run(p, "jaco audit review --sign --yes "+f.name(unit))
			f.settleTags()
			f.wantOutcome(items[0].Outcomes[0], r)
			effects = append(effects, reviewEffects(items)...)
		}
	}
	f.wantApproved(all)
	f.wantEffects(effects, before, all)
}

// checkPullRequestReview reviews an unsigned pull request from an old base. It changes a YAML anchor in blog that only the
// branch uses, so the effect exists only in the merge.
func checkPullRequestReview(f *fleet) {
	f.alice.Run("git checkout -q -b proposal")
	f.setVariable("MESSAGE", shop)
	f.edit(stage.Path(blog), `&note \w+`, fmt.Sprint("&note n", f.next()))
	f.CommitAs(nil, nil)
	f.alice.Run("git push -q origin proposal && git checkout -q main")
	f.edit(stage.Path(blog), `NOTE: \S+`, "NOTE: *note")
	f.commit()
	f.Push()
	f.settle()
	if len(f.approvers) > 1 {
		f.approveWaiting()
	}

	before := f.containers()
	var last result
	for _, p := range f.approvers {
		last = f.run(p, "git fetch -q && jaco audit review -o json --head origin/proposal")
		f.run(p, "jaco audit review --sign --yes --head origin/proposal")
	}
	f.alice.Run("git merge -q --no-ff -S --no-edit proposal && git push -q")
	f.settle()

	items := decode[[]reviewed](f, last)
	var covered []string
	for _, item := range items {
		covered = append(covered, unitOf(item.Name, ""))
		for _, o := range item.Outcomes {
			f.wantOutcome(o, last)
		}
	}
	f.wantSame("the reviewed deployments", covered, f.deployments, last)
	items = slices.DeleteFunc(items, func(item reviewed) bool { return f.verdict(unitOf(item.Name, "")) == review.Waits })
	f.wantEffects(reviewEffects(items), before, last)
}

// checkRollbackReview rolls back each deployment that has just had a release. A deployment that is rolled back already
// goes back further.
func checkRollbackReview(f *fleet) {
	release := func() {
		f.setVariable("MESSAGE", shop, blog)
		f.land()
	}
	release()
	if f.kind.arrange != nil {
		f.kind.arrange(f)
	}
	for _, unit := range f.deployments {
		before := f.containers()
		command := "jaco audit review --rollback " + f.name(unit)
		r := f.run(f.alice, command+" -o json")
		items := decode[[]reviewed](f, r)
		f.run(f.alice, command+" --sign --yes")
		f.settle()
		if d := f.deployment(unit); d.Revision != items[0].Head.String() {
			f.t.Errorf("%s runs %s:\n%s", unit, d.Revision, r)
		}
		f.wantEffects(reviewEffects(items), before, r)
	}
	release() // ends the rollbacks
}

// checkRestartReview restarts the service web of each deployment. Only that service gets a new container.
func checkRestartReview(f *fleet) {
	for _, unit := range f.deployments {
		before := f.containers()
		r := f.run(f.alice, "jaco audit review --restart --sign --yes "+f.name(unit)+"/web")
		f.settle()
		f.wantSame("the replaced services", []string{unit + "/web"}, f.replacedSince(before), r)
	}
}

// checkExecReview runs a command that must reach the service. Each further approver repeats the command line.
func checkExecReview(f *fleet) {
	for _, unit := range f.deployments {
		line := "jaco audit review --exec='-probe http://web:8080/healthz' --sign --yes " + f.name(unit) + "/web"
		r := f.try(f.alice, line)
		for _, p := range f.approvers[1:] {
			f.wantText(r, "needs another signer")
			r = f.try(p, line)
		}
		if actions := f.deployment(unit).Actions; r.code != 0 || len(actions) == 0 || actions[0].State != status.TagDone {
			f.t.Errorf("%s has the requests %+v:\n%s", unit, actions, r)
		}
	}
}
