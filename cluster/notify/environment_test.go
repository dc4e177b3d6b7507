package notify

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// Clusters with the same name and different environments write different commit statuses.
func TestCommitStatusesNameTheEnvironment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, forge(desired.GitHub, "https://api.github.com"))
		stop := r.lead()
		defer stop()
		r.set(func(_ *status.Status, view *verified.View) { view.Environments = []string{"live", "staging"} })
		r.deployment(shop("", revisionA, status.HealthProgressing, ""))
		r.wantStatuses("first environment", "pending jaco/prod/shop@live aa deploying")
		r.deployment(status.Deployment{Name: "shop--staging", Target: revisionB, Health: status.HealthProgressing})
		r.wantStatuses("further environment", "pending jaco/prod/shop@staging bb deploying")
	})
}

func TestProposedReleaseIsAnnouncedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.set(addEnvironments)
		defer r.lead()()
		for _, signers := range [][]string{{"alice"}, {"alice", "bob"}} {
			r.set(func(st *status.Status, _ *verified.View) {
				st.Sync.Releases = []status.ProposedRelease{{Deployment: "shop", Revision: revisionA, Have: signers, Review: "jaco audit review shop@prod"}}
			})
			after(evaluateInterval)
		}
		got := r.texts(r.took())
		if len(got) != 1 || !strings.Contains(got[0], "shop@prod: a release is approved by alice") || !strings.Contains(got[0], "jaco audit review --sign") {
			t.Errorf("sent %q, want one message with the approver and the command", got)
		}
	})
}
