package dashboard

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

func TestProblemCardsOfferPatchesAndShowCode(t *testing.T) {
	s := busyShop(t)
	d := shopOf(s)
	d.Sync, d.Problems = status.AxisHeld, []status.Problem{{
		Summary: "is held", Details: []string{"one ` stays <i>"}, Steps: []status.Step{{Text: "Add `x-jaco-from: <b>` to the volume"}},
	}}
	d.DataWaits = []verified.Verdict{{Remedies: []verified.Remedy{{Purpose: "copy the data"}}}}
	wantInPage(t, pageAt(serve(t, s), shopPage), "!--patch")

	d.DataWaits[0].Remedies[0].Remove = []string{"name"}
	s.status.Sync.Pending = []status.Pending{{Deployment: signing.TrustUnit, Invalid: true, Patchable: true, Command: "git restore"}}
	handler := serve(t, s)
	for _, path := range []string{"/", shopPage} {
		wantInPage(t, pageAt(handler, path), "jaco status shop --patch | git apply", "Add <code>x-jaco-from: &lt;b&gt;</code> to", "one ` stays &lt;i&gt;")
	}
	wantInPage(t, pageAt(handler, "/"), "jaco status trust --patch | git apply", "!git restore")
}

func TestFleetPageShowsProposedReleases(t *testing.T) {
	s := busyShop(t)
	s.status.Sync.Releases = []status.ProposedRelease{
		{Deployment: "shop", Have: []string{"alice"}, Review: "jaco audit review shop@prod"},
		{Deployment: "blog", Have: []string{"bob"}, Unfit: "blog@staging has rolled this build back"},
	}
	wantInPage(t, pageAt(serve(t, s), "/"), "a release is approved by alice", ">jaco audit review --sign<",
		"approved by bob, but blog@staging has rolled this build back")
}

func TestFailedReleaseShowsItsLogOnlyToReadersOfLogs(t *testing.T) {
	s := busyShop(t)
	shop := shopOf(s)
	shop.Sync = status.AxisHeld
	shop.Problems = []status.Problem{{Summary: "was rolled back"}}
	shop.FailedReplica = &status.FailedReplica{Service: "api", ID: "failed"}
	s.lines = []LogLine{{Replica: "failed", Text: "no <database>"}, {Replica: "a1", Text: "still serving"}}
	const line, login = "no &lt;database&gt;", "Log in to see the last log lines"
	for _, path := range []string{"/", shopPage} {
		wantInPage(t, pageAt(serve(t, s), path), "!"+line, login)
		wantInPage(t, pageFor(t, s, desired.ReadScope{Deployments: []string{"shop"}}, path), line, "!"+login)
		wantInPage(t, pageFor(t, s, desired.ReadScope{NoLogs: true}, path), "was rolled back", "!"+line, "!"+login)
		wantInPage(t, pageFor(t, s, desired.ReadScope{Deployments: []string{"blog"}}, path), "!"+line)
	}
	wantInPage(t, pageFor(t, s, desired.ReadScope{}, "/"), line, "!still serving")
}
