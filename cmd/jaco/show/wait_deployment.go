package show

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// checkDeployment decides whether the wait for a deployment's newest commit is over.
func checkDeployment(st *status.Status, d *status.Deployment) waitOutcome {
	name := d.DisplayName()
	if d.Sync == status.AxisInvalid {
		return waitOutcome{done: true, message: fmt.Sprintf("deployment %s: %s", name, d.Reason), summary: "deployment " + name + " is invalid"}
	}
	if d.Sync != status.AxisAwaitingApproval {
		return checkAcceptedRevision(d)
	}
	outcome := waitOutcome{message: describeUnconverged(d), waiting: waitingLine(name + " to roll out")}
	if p := st.Sync.PendingOf(d.Name); p != nil {
		outcome.waiting = waitingLine(awaitedApproval(&st.Cluster, p))
	}
	return outcome
}

// checkAcceptedRevision is like checkDeployment, but ignores a later commit that awaits approval or is invalid.
func checkAcceptedRevision(d *status.Deployment) waitOutcome {
	name, o := d.DisplayName(), &d.Outcome
	switch {
	case d.Sync == status.AxisPolicyOutdated || d.Sync == status.AxisSuspect:
		summary := fmt.Sprintf("deployment %s is %s", name, d.Sync)
		return waitOutcome{blocked: true, message: summary + ": " + d.Reason, summary: summary}
	case o.State == status.OutcomeRemoving:
		return waitOutcome{message: cluster.WithReason(name+" is being removed", o.Reason), waiting: waitingLine(name + " to be removed")}
	case (o.IsStuck() || o.State == status.OutcomeWithdrawn) && hasPendingRetry(d):
		return waitOutcome{message: name + " is being retried or rolled back", waiting: waitingLine(name + " to be retried or rolled back")}
	case o.IsStuck():
		return stoppedOutcome(d)
	case (o.State == status.OutcomeDeployed || o.State == status.OutcomeWithdrawn) && d.IsRolledOut():
		return waitOutcome{done: true, converged: true}
	case o.Reason == "":
		return waitOutcome{message: describeUnconverged(d), waiting: waitingLine(name + " to roll out")}
	}
	return waitOutcome{message: describeUnconverged(d), waiting: waitingLine(name + ": " + o.Reason)}
}

// stoppedOutcome returns the result for a deployment whose accepted revision is stuck or was withdrawn.
func stoppedOutcome(d *status.Deployment) waitOutcome {
	subject := "deployment " + d.DisplayName()
	outcome := waitOutcome{done: true, message: subject + ": " + d.Outcome.Reason}
	switch blocker := d.Blocker(); {
	case d.AwaitsPerson:
		outcome.summary = fmt.Sprintf("%s stays rolled back until a person releases revision %s", subject, terminal.ShortID(d.Target))
	case d.Outcome.State == status.OutcomePaused:
		outcome.summary = subject + ": the rollout is paused"
	case blocker != nil: // a node may be about to notice the content of a host path
		outcome.done, outcome.blocked = false, true
		outcome.summary, outcome.waiting = subject+" is held", waitingLine(d.DisplayName()+": "+blocker.Summary)
	case len(d.Problems) > 0: // the rollback comes after a problem with a later commit
		outcome.summary = subject + ": " + d.Problems[len(d.Problems)-1].Summary
	}
	return outcome
}

// hasPendingRetry reports whether a retry or rollback tag is about to take effect.
func hasPendingRetry(d *status.Deployment) bool {
	return slices.ContainsFunc(d.Actions, func(a status.Action) bool {
		isApprovedRollback := a.Action == signing.ActionRollback && a.Approve == ""
		return (a.Action == signing.ActionRetry || isApprovedRollback) && a.State == status.TagPending
	})
}

func describeUnconverged(d *status.Deployment) string {
	s := fmt.Sprintf("%s is %s, %s", d.DisplayName(), d.Sync, d.Health)
	if reason := cmp.Or(d.Reason, d.Outcome.Reason); reason != "" {
		first, rest, _ := strings.Cut(reason, "\n")
		if s += " (" + first + ")"; rest != "" {
			s += "\n" + rest + "\n"
		}
	}
	return s
}

// printAbsentIngress names the ingress nodes of the awaited deployments for which a wait has not waited.
func printAbsentIngress(out io.Writer, st *status.Status, t cli.Target) {
	printed := map[string]bool{}
	for i := range st.Deployments {
		for _, w := range st.Deployments[i].Warnings {
			if w.Code == status.CodeNodeDown && isAwaited(&st.Deployments[i], t) && !printed[w.Message] {
				printed[w.Message] = true
				fmt.Fprintln(out, "Warning:", terminal.Sanitize(w.Message))
			}
		}
	}
}
