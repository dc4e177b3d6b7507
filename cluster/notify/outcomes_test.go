package notify

import (
	"strings"
	"testing"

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
			if f.subject == "deployment/shop" || f.subject == "rollback/shop" || f.fault.Kind != "" {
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
