package node

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// reportWrongTime records a false report about a claim's timestamp, which any worker may write.
func (f *signedFleet) reportWrongTime(claim cluster.Claim) {
	f.t.Helper()
	timing := cluster.ClaimTiming{Claim: claim.Number, Detail: "my clock disagrees"}
	command := &cluster.RecordEvents{Events: []cluster.Event{
		{Type: cluster.EventLeaderMisbehaviour, Node: "worker", Revision: claim.Commit, Timing: timing, Message: timing.Message()},
	}}
	check(f.t, f.member().logGate.permit("worker", command))
	check(f.t, f.member().raftLog.Propose(f.t.Context(), command))
}

func (f *signedFleet) newestClaim() cluster.Claim {
	claim, _ := f.member().state.Read().LastClaim()
	return claim
}

func TestReportCannotHideOverride(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, verifiedIn, "prod")
	deploy := func(digit string) string {
		return f.commit("alice", files{shopFile: webCompose("web:1@" + testDigest(digit)), shopProd + ".env": "A=1\n", shopStaging + ".env": "A=2\n"})
	}
	f.tag("root", "approve/shop@prod/override", deploy("1"), "Promote\n\nOverride-Verification: no time")
	f.push()
	f.wantImage("shop", "web:1@"+testDigest("1"))
	overridden := f.newestClaim()
	second := deploy("2")
	f.tag("alice", "approve/shop@prod/2", second, "Promote\n\n"+f.receipt(testDigest("2")))
	f.push()
	f.wantImage("shop", "web:1@"+testDigest("2"))
	overrides := func() (n int) {
		for _, claim := range rig.Must[*proof.BundleReport](t)(f.verifyAudit()).Claims {
			for _, p := range claim.Promotions {
				n += len(p.Overrides)
			}
		}
		return n
	}
	if overrides() != 1 {
		t.Fatal("setup: the override is not listed")
	}
	f.reportWrongTime(overridden)
	if overrides() != 1 {
		t.Error("audit verify succeeds, and no longer lists the override that ran in production")
	}
}

func TestReportCannotFailAuditVerify(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	all := files{}
	for _, name := range []string{"a", "b", "c"} {
		all["deployments/"+name+"/compose.yaml"] = webCompose("web:1")
	}
	f.commit("alice", all)
	f.push()
	var claims []cluster.Claim
	for _, name := range []string{"a", "b"} { // one at a time, which the guard against mass deletion allows
		f.git("rm", "-q", "-r", "deployments/"+name)
		f.commit("alice", nil)
		f.push()
		claims = append(claims, f.newestClaim())
	}
	rig.Must[*proof.BundleReport](t)(f.verifyAudit())
	f.reportWrongTime(claims[0])
	if _, err := f.verifyAudit(); err != nil {
		t.Errorf("audit verify rejects the honest history: %v", err)
	}
}

// TestAuditVerifyChecksRequests checks that requests are verified under the policy of their time, and
// that records which a leader forged are reported.
func TestAuditVerifyChecksRequests(t *testing.T) {
	f, _ := shopFleet(t)
	head := f.commit("alice", files{"README": "the same deployment"})
	for _, name := range []string{"exec/shop/web/1", "restart/shop/web/1", "run/shop/bill/1"} {
		f.tag("alice", name, head, "true")
	}
	f.push()
	command := f.requests()[0]
	forge := func(change func(*cluster.TagRequest)) {
		q := command
		change(&q)
		_, err := f.member().consensus.Propose(t.Context(), cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, &cluster.RequestRun{Request: q})
		check(t, err)
	}
	forge(func(q *cluster.TagRequest) {
		q.ID, q.Command, q.Content, q.SignedAt = cluster.RunID{1}, "drop-tables", []byte("not a tag"), time.Now()
	})
	forge(func(q *cluster.TagRequest) { q.Command = "drop-tables" })
	f.commit("root", files{"trust.yaml": "version: 2\n" + f.header + strings.Replace(onlyAlice, "alice", "bob", 1)})
	f.push()
	forge(func(*cluster.TagRequest) {})

	report := rig.Must[*proof.BundleReport](t)(f.verifyAudit())
	want := []string{"", "", "", "malformed", "does not match its tag", "alice may not sign"}
	if len(report.Requests) != len(want) {
		t.Fatalf("requests %+v", report.Requests)
	}
	for i, r := range report.Requests {
		if r.Verified != (want[i] == "") || !strings.Contains(r.Problem, want[i]) || r.Verified && (r.Signer != "alice" || r.PolicyVersion != 1) {
			t.Errorf("request %d: %+v, want the problem %q", i, r, want[i])
		}
	}
	if n := strings.Count(strings.Join(report.Warnings, "\n"), command.Tag); n < 3 {
		t.Errorf("warnings %q", report.Warnings)
	}
}
