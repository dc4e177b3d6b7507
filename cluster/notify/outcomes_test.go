package notify

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

func TestOutcomes(t *testing.T) {
	outcomes.Run(t, func(t *testing.T, w *outcomes.World, want outcomes.Want) {
		in := input{status: w.Status(), view: w.View()}
		var forge, notice, texts string
		for _, f := range forgeFacts(in) {
			if f.status.revision == in.status.Deployments[0].Target && !f.keepLast {
				forge, texts = string(f.status.state), f.status.description
			}
		}
		for _, f := range channelFacts(in) {
			if f.subject == "deployment/shop" || f.subject == "rollback/shop" {
				notice, texts = string(f.notice.Kind), texts+f.notice.Text
			}
		}
		if forge != want.Forge || notice != want.Notice {
			t.Errorf("commit status %q and notification %q, want %q and %q", forge, notice, want.Forge, want.Notice)
		}
		if strings.Contains(texts, "approval") || strings.Contains(texts, "typo") {
			t.Errorf("a report has the reason of a later commit: %s", texts)
		}
		if forge == "" && len(in.status.ProvisionalDeployments()) == 0 {
			t.Error("nothing is reported, and nothing makes the notifier ask again")
		}
	})
}

// A notification is sent when a value changes, so a rollback must not have the value of a later outage.
func TestOutageAfterRollbackNotifies(t *testing.T) {
	value := func(d status.Deployment) string {
		facts := deploymentFacts(&input{status: &status.Status{}}, &d)
		if last := facts[len(facts)-1]; last.subject == "deployment/" {
			return last.value
		}
		return ""
	}
	failed := status.Deployment{Health: status.HealthDegraded, Outcome: status.Outcome{State: status.OutcomeFailed}}
	withdrawn := status.Deployment{Health: status.HealthHealthy, Outcome: status.Outcome{State: status.OutcomeWithdrawn}}
	afterFailure, afterWithdrawal := failed, withdrawn
	afterFailure.FallbackFault = "all requests fail"
	afterWithdrawal.Health = status.HealthDegraded
	for _, pair := range [][2]status.Deployment{{failed, afterFailure}, {withdrawn, afterWithdrawal}} {
		if before, after := value(pair[0]), value(pair[1]); before == "" || before == after {
			t.Errorf("%s: the value is %q before the outage, and %q during it", pair[0].Outcome.State, before, after)
		}
	}
}
