package verifier

import (
	"testing"
	"time"
)

// TestTagOfARefusedClaim covers a node whose wrong clock made it refuse the claim with an approval
// tag. Once the clock is corrected, the node must accept the next claim, which does not list that
// tag.
func TestTagOfARefusedClaim(t *testing.T) {
	for name, restarted := range map[string]bool{"running on": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			b, bob := withTeam(t)
			node := b.follower(t)
			change := b.deploy(b.alice, "shop", "nginx:1")
			b.claimWithEvidence(change)
			node.catchUp(b)
			right := node.now
			node.now = right.Add(time.Hour)
			node.FollowSince(b.index, node.now)
			b.tag(bob, "approve/shop/1", change)
			b.claimWithEvidence(change)
			node.catchUp(b)
			if r := node.Record().Refusal; r == nil || r.Reason != ReasonClock || b.image("shop") != "nginx:1" || node.image("shop") != "" {
				t.Fatalf("with a wrong clock: refusal %+v; shop runs %q and %q", r, b.image("shop"), node.image("shop"))
			}
			node.now = right.Add(time.Minute)
			if restarted {
				node.reopen()
			}
			b.claimWithEvidence(b.deploy(b.alice, "blog", "nginx:1"))
			node.catchUp(b)
			if node.image("shop") != "nginx:1" || node.image("blog") != "nginx:1" || node.Record().Refusal != nil {
				t.Errorf("shop runs %q, blog %q: %+v", node.image("shop"), node.image("blog"), node.Record().Refusal)
			}
		})
	}
}
