package dashboard

import (
	"net/http"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// waitingShop returns a source in which a release and a one-off command wait for the healthy deployment shop.
func waitingShop(t testing.TB) *source {
	s := busyShop(t)
	shop := shopOf(s)
	shop.Sync = status.AxisSynced
	shop.Actions[0].Review = "jaco audit review shop --sign"
	shop.Actions[0].Reason = "the command has 1 of 2 approvals (alice); waiting for bob"
	s.status.Sync.Pending = nil
	s.status.Sync.Releases = []status.ProposedRelease{
		{Deployment: "shop", Have: []string{"alice"}, Review: "jaco audit review shop"},
	}
	return s
}

// pageFor returns a page as a logged-in reader with the given scope sees it.
func pageFor(t *testing.T, s *source, scope desired.ReadScope, path string) string {
	t.Helper()
	s.scope = scope
	handler := serve(t, s)
	return sendWithSession(handler, http.MethodGet, path, logInLocally(t, handler)).Body.String()
}

func TestPagesShowWaitingReleasesAndCommands(t *testing.T) {
	s := waitingShop(t)
	handler := serve(t, s)
	for _, path := range []string{"/", shopPage} {
		page := pageAt(handler, path)
		wantInPage(t, page, "a release is approved by alice", "the command has 1 of 2 approvals", "!vacuumdb", "!review shop")
		if n := strings.Count(page, ">jaco audit review --sign<"); n != 2 {
			t.Errorf("%s has the review command %d times, want 2", path, n)
		}
		wantInPage(t, pageFor(t, s, desired.ReadScope{}, path), "vacuumdb --all")
		wantInPage(t, pageFor(t, s, desired.ReadScope{NoLogs: true}, path), "!vacuumdb")
	}
	wantParts(t, tableRow(t, handler, "/?show=attention", "deployment-shop"), "release waits", "command waits")
	wantInPage(t, pageAt(handler, "/deployments/blog"), "!a release is", "!the command has")
	wantInPage(
		t,
		pageFor(t, s, desired.ReadScope{Deployments: []string{"blog"}}, "/"),
		"!a release is",
		"!the command has",
	)
}

func TestPendingCardShowsTheEffectToItsReaders(t *testing.T) {
	s := busyShop(t)
	head := signing.Hash{0xc3}
	s.status.Sync.Pending = []status.Pending{
		{Deployment: "shop", Revision: head.String(), Review: "jaco audit review shop --sign"},
	}
	s.review = &review.Review{Head: head}
	wantInPage(t, pageAt(serve(t, s), "/"), "Effect No changed setting", ">jaco audit review --sign<")

	image := desired.FieldChange{Field: "image", Old: "api:1", New: "api:2"}
	s.review.Changes = []review.Change{{Service: "api", Kind: desired.Replaced, FieldChange: image}}
	for _, path := range []string{"/", shopPage} {
		wantInPage(
			t,
			pageFor(t, s, desired.ReadScope{Deployments: []string{"shop"}}, path),
			"Effect api image: api:1 → 2",
			"!No changed setting",
		)
		wantInPage(t, pageFor(t, s, desired.ReadScope{Deployments: []string{"blog"}}, path), "!Effect", "!api:1")
	}
}
