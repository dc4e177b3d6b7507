package verifier

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestStatusOffersWithdrawalOfBlockingPromotion(t *testing.T) {
	const images = "deployments/shop/images.env"
	b, bob := withTeam(t)
	approved := b.deploy(b.alice, "shop", "nginx:1")
	b.tag(bob, "approve/shop/1", approved)
	b.claimWithEvidence(approved)
	offer := func() *status.Withdrawal { return b.status().Sync.PendingOf("shop").Withdrawal }

	promotion := b.commit(b.alice, map[string]string{images: "TAG=2\n"})
	b.claimWithEvidence(promotion)
	if got := offer(); got != nil {
		t.Errorf("a promotion that blocks nothing has the offer %+v", got)
	}

	b.claimWithEvidence(b.deploy(b.alice, "shop", "nginx:2"))
	want := &status.Withdrawal{
		Promotions: []status.Promotion{{Base: approved.String(), Revision: promotion.String()}},
		Command:    "jaco audit review shop --withdraw --sign",
	}
	if diff := cmp.Diff(want, offer()); diff != "" {
		t.Errorf("the offer differs (-want +got):\n%s", diff)
	}
	if steps := b.status().Deployments[0].Problems[0].Steps; steps[len(steps)-1].Command != want.Command {
		t.Errorf("the deployment's problem has the steps %+v", steps)
	}
}
