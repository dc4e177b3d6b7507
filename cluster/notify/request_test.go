package notify

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

func TestWaitingCommandsAreAnnouncedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		defer r.lead()()
		waiting := func(tag, reason string) status.Action {
			return status.Action{
				Tag: tag, State: status.TagPending, Reason: reason, Command: "psql secret",
				Approve: "git tag -m 'psql secret'", Review: "jaco audit review shop --sign",
			}
		}
		running := status.Action{Tag: "exec/shop/db/0", State: status.TagPending}
		for _, reason := range []string{"has 1 of 3 approvals", "has 2 of 3 approvals"} {
			actions := []status.Action{waiting("exec/shop/db/2", reason), waiting("exec/shop/db/1", reason), running}
			r.set(func(st *status.Status, _ *verified.View) {
				st.Deployments = []status.Deployment{{Name: "shop", Actions: actions}}
			})
			after(evaluateInterval)
		}
		got := r.texts(r.took())
		if len(got) != 2 {
			t.Fatalf("sent %q, want one message for each waiting command", got)
		}
		for _, text := range got {
			isComplete := strings.Contains(text, "exec/shop/db/") && strings.Contains(text, "1 of 3 approvals") &&
				strings.Contains(text, "jaco audit review --sign")
			if !isComplete || strings.Contains(text, "secret") {
				t.Errorf("sent %q, want the tag, the approvals and the review, but not the command's arguments", text)
			}
		}
	})
}
