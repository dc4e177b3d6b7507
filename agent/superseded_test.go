package agent

import (
	"strconv"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// revisions returns a view of shop with four revisions. Revision n has the hash n and the spec
// hash-n, and came from claim n at raft index 10*n.
func revisions(change func(n byte, a *verified.Accepted)) *verified.View {
	var newest *verified.Accepted
	for n := byte(1); n <= 4; n++ {
		newest = &verified.Accepted{
			Name: "shop", Revision: signing.Hash{n}, Claim: uint64(n), ClaimIndex: 10 * uint64(n),
			Desired: shop(strconv.Itoa(int(n)), 1), Previous: newest, Rules: signing.RulesNewest,
		}
		if change != nil {
			change(n, newest)
		}
	}
	return &verified.View{Claim: 4, ClaimIndex: 40, Deployments: map[string]*verified.Accepted{"shop": newest}}
}

// TestSuperseded assigns the second of four revisions, or the third.
func TestSuperseded(t *testing.T) {
	floor := func(n byte, a *verified.Accepted) {
		if n < 4 {
			a.NoReturn = "a rollback floor"
		}
	}
	reverted := func(n byte, a *verified.Accepted) {
		if n == 4 {
			a.Desired = shop("2", 1)
		}
	}
	for name, c := range map[string]struct {
		change    func(byte, *verified.Accepted)
		converged []byte // the successive converged revisions in the state
		revision  byte
		index     uint64
		want      cluster.Phase
		blamed    int
	}{
		"last converged revision":              {nil, []byte{1, 2}, 2, 50, cluster.Running, 0},
		"previous revision":                    {nil, []byte{4}, 3, 50, cluster.Running, 0},
		"older than a converged revision":      {nil, []byte{3}, 2, 50, cluster.Rejected, 1},
		"leader lowers the converged revision": {nil, []byte{4, 2}, 2, 50, cluster.Rejected, 1},
		"below a rollback floor":               {floor, []byte{2}, 2, 50, cluster.Rejected, 1},
		"assigned before the rollback floor":   {floor, []byte{2}, 2, 35, cluster.Rejected, 0},
		"brought back by a revert":             {reverted, []byte{4}, 2, 50, cluster.Running, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.state.accept(revisions(c.change))
				for _, n := range c.converged {
					w.state.converge(signing.Hash{n})
					w.advance(time.Second)
				}
				r := replica("a", cluster.Assigned)
				r.Revision, r.SpecHash, r.CreateIndex = signing.Hash{c.revision}, "hash-"+strconv.Itoa(int(c.revision)), c.index
				w.state.assign(r)
				w.advance(10 * time.Second)
				w.expect("a=" + string(c.want))
				if len(w.state.blamed) != c.blamed {
					t.Errorf("misbehaviour events: %+v, want %d", w.state.blamed, c.blamed)
				}
			})
		})
	}
}

// TestSupersededRunsOn checks that a running replica is not stopped because its revision is old
// (guarantee G5).
func TestSupersededRunsOn(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		w.state.accept(revisions(nil))
		w.state.converge(signing.Hash{4})
		w.advance(time.Minute)
		w.expect("a=Running")
	})
}

// TestOnlyTagsLowerTheConvergedRevision checks that a leader cannot invent a rollback to an old revision.
func TestOnlyTagsLowerTheConvergedRevision(t *testing.T) {
	view := revisions(func(byte, *verified.Accepted) {})
	newest := view.Deployments["shop"]
	for signed, want := range map[bool]uint64{false: newest.Claim, true: newest.Previous.Previous.Claim} {
		claims := convergedClaims{"shop": newest.Claim}
		back := cluster.DeploymentStatus{Name: "shop", Converged: newest.Previous.Previous.Revision, RolledBack: newest.Revision, OnRequest: true}
		if claims.update(view, []cluster.DeploymentStatus{back}, func(cluster.DeploymentStatus) bool { return signed }); claims["shop"] != want {
			t.Errorf("with a valid tag %t, the claim is %d, want %d", signed, claims["shop"], want)
		}
	}
}
