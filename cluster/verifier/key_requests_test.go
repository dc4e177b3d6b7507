package verifier

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TestKeyRequestOfAMisdatedClaim checks which raft index a node records for a request to rotate the keys, if it has
// refused the first claim with that request.
func TestKeyRequestOfAMisdatedClaim(t *testing.T) {
	for name, isApproved := range map[string]bool{"approved": true, "wrong digest": false} {
		t.Run(name, func(t *testing.T) {
			leader, node, _ := chain(t, "web:1")
			node.FollowSince(leader.index, node.now)
			policy := strings.Replace(trustText, "version: 1", "version: 2\ncluster_keys: {ca: 2, secret: 2}", 1)
			commit := leader.commit(leader.alice, map[string]string{"trust.yaml": policy})
			leader.load()
			digest := node.digestOf(commit)
			leader.applyClaim(commit, func(claim *cluster.Claim) {
				claim.Digest = digest
				claim.Time = node.now.Add(time.Hour)
				if !isApproved {
					claim.Digest[0]++
				}
			})
			first := leader.index
			node.catchUp(leader)
			if refusal := node.Record().Refusal; refusal == nil || refusal.Reason != ReasonClock {
				t.Fatalf("refusal = %+v, want one for the clock", refusal)
			}

			if !node.accepts(leader, "web:2", node.now) {
				t.Fatalf("the next claim was refused: %+v", node.Record().Refusal)
			}
			want := cluster.KeyRequests{CA: leader.index, Secret: leader.index}
			if isApproved {
				want = cluster.KeyRequests{CA: first, Secret: first}
			}
			if got := node.View().KeyRequests; got != want {
				t.Errorf("KeyRequests = %+v, want %+v", got, want)
			}
		})
	}
}
