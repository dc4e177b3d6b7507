package dashboard

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const shopPage = "/deployments/shop"

// busyShop returns a source whose deployment shop has the services api and db, requests, and 25
// revisions. The newest revision was rolled back.
func busyShop(t testing.TB) *source {
	s := example(t)
	s.status.Sync.Repo = "git@github.com:acme/fleet.git"
	d := shopOf(s)
	d.Services = []status.Service{{
		Name: "api", Image: "registry.team.test:5000/api:1.2", Digest: "registry.team.test:5000/api@sha256:" + strings.Repeat("ab", 32),
		Desired: 2, Healthy: 2, Restarts: 3, MemoryLimit: 200 << 20,
		Replicas: []status.Replica{{ID: "a1", Slot: 1, Phase: cluster.Running}, {ID: "a2", Slot: 2, Phase: cluster.Running}, {ID: "old", Slot: 2, Phase: cluster.Stopped}},
	}, {Name: "db", Image: "postgres:17", Desired: 1, Reason: "no node has enough memory", Replicas: []status.Replica{{ID: "d1", Slot: 1, Node: "node-9", Phase: cluster.Running}}}}
	d.Actions = []status.Action{
		{Tag: "exec/shop/db/1", Action: signing.ActionExec, Service: "db", Command: "vacuumdb --all", Signers: []string{"alice"}, State: status.TagPending, Approve: "git tag -s again"},
		{Tag: "restart/shop/api/1", Action: signing.ActionRestart, Service: "api", Signers: []string{"bob"}, State: status.TagDone},
		{Tag: "retry/shop/1", Action: signing.ActionRetry, Signers: []string{"bob"}, State: status.TagFailed, Reason: "rolled back again"},
	}
	s.usage = status.Usage{Missing: []string{"node-8", "node-9"}, Replicas: []status.ReplicaUsage{
		{Service: "api", Replica: "a1", Start: noon.Add(-time.Minute), CPU: []float64{0.25, -1}, Memory: []int64{1, 190 << 20}},
		{Service: "api", Replica: "a2", Start: noon, CPU: []float64{0.5}, Memory: []int64{10 << 20}},
		{Service: "api", Replica: "old", Start: noon, CPU: []float64{0.1}, Memory: []int64{10 << 20}},
		{Service: "db", Replica: "d1", Start: noon.Add(-2 * time.Hour), CPU: []float64{3}, Memory: []int64{1 << 30}},
	}}
	s.revisions = nil
	for i := range 25 {
		s.revisions = append(s.revisions, history.Revision{
			Commit: signing.Hash{byte(0xb2 - i)}, CommitText: cluster.CommitText{Subject: fmt.Sprintf("Release %d.", 25-i), Author: "Alice"}, At: noon.Add(-time.Duration(10+i*100) * time.Minute), Outcome: history.Deployed,
			Difference: history.Difference{Compared: true, Services: []history.ServiceChange{{
				Change: desired.Change{Service: "api", Kind: desired.Replaced, Fields: []string{"environment.MODE", "image"}}, OldImage: fmt.Sprint("api:", 24-i), NewImage: fmt.Sprint("api:", 25-i),
			}}},
		})
	}
	s.revisions[0].Outcome, s.revisions[0].Reason, s.revisions[0].Body = history.RolledBack, "api exited with code 3", "It is faster."
	return s
}

// shopOf returns the deployment shop in a source's status.
func shopOf(s *source) *status.Deployment {
	return &s.status.Deployments[slices.IndexFunc(s.status.Deployments, func(d status.Deployment) bool { return d.Name == "shop" })]
}

// visibleText returns the text of a page, with single spaces in place of its tags.
func visibleText(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, " "))), " ")
}

// wantInPage checks that each string is in the markup or the visible text of a page. A string that
// begins with "!" must be in neither.
func wantInPage(t *testing.T, page string, wants ...string) {
	t.Helper()
	text := visibleText(page)
	for _, want := range wants {
		part, absent := strings.CutPrefix(want, "!")
		if (strings.Contains(page, part) || strings.Contains(text, part)) == absent {
			t.Errorf("want %q in: %s", want, text)
		}
	}
}

// hrefOf returns the target of the first link with the given text, without its fragment.
func hrefOf(t *testing.T, page, text string) string {
	t.Helper()
	found := regexp.MustCompile(`href="([^"#]*)[^>]*>` + regexp.QuoteMeta(text) + `</a>`).FindStringSubmatch(page)
	if found == nil {
		t.Fatalf("no link %q in: %s", text, visibleText(page))
	}
	return html.UnescapeString(found[1])
}

func pageAt(handler http.Handler, path string) string {
	return get(handler, http.MethodGet, path).Body.String()
}

func TestServiceSummary(t *testing.T) {
	wantInPage(t, pageAt(serve(t, busyShop(t)), shopPage),
		"Service Image Replicas Restarts CPU Memory",
		"api registry.team.test:5000/api:1.2 2/2 3 0.75 cores 200 MiB 95 % of limit", `class="share state warn"`,
		"db postgres:17 0/1 0 – – no node has enough memory", "do not include the replicas on node-9.",
		"!<figure", "!api.1")
}

func TestBeforeFirstRunAndBackup(t *testing.T) {
	s := busyShop(t)
	d := shopOf(s)
	d.Services = append(d.Services, status.Service{Name: "report", Image: "report:1"}, status.Service{Name: "idle", Image: "idle:1"})
	s.status.Jobs[0].Runs = nil
	s.status.Backups = []status.Backup{{Deployment: "shop", Volume: "data", Target: "main", Next: new(noon.Add(time.Minute))}}
	wantInPage(t, pageAt(serve(t, s), shopPage), "report:1 job 0", "idle:1 0/0", "report not run yet, next", "no backup yet, next 1 minute from now")
}

// TestSelectionIsKept follows links as a browser without JavaScript does.
func TestSelectionIsKept(t *testing.T) {
	handler := serve(t, busyShop(t))
	page := pageAt(handler, shopPage)
	for _, step := range []struct {
		link  string
		wants []string
	}{
		{"api", []string{"api.1 Log", "!db.1", "digest sha256:abababababab…", "limit 200 MiB", "over the last 1h", "UTC", "Deploys: ✕ 11:50 b20000000000 (Rolled back)", "!▼ 10:10"}},
		{"db", []string{"api.1", "db.1", "No usage was recorded in this range."}},
		{"6h", []string{"api.1", "peak 3 cores", "▼ 10:10"}},
		{"Older", []string{"api.1", "over the last 6h", "Page 2 of 3", "Release 15.", "Release 6.", "!Release 16.", "!Release 5.", "✕ 11:50"}},
		{"api", []string{"!api.1", "db.1", "Page 2 of 3"}},
		{"Older", []string{"Release 1.", "!>Older<"}},
		{"Newer", []string{"Page 2 of 3"}},
	} {
		page = pageAt(handler, hrefOf(t, page, step.link))
		wantInPage(t, page, step.wants...)
	}
	wantInPage(t, pageAt(handler, shopPage+"?open=none&range=year&page=-1"), "Page 1 of 3", "!open=none", "!year")
	beyond := pageAt(handler, shopPage+"?page=9223372036854775807")
	wantInPage(t, pageAt(handler, hrefOf(t, beyond, "Newer")), "Page 3 of 3")
}

func TestRevisionsShowOutcomeAndChanges(t *testing.T) {
	s := busyShop(t)
	newest := s.revisions[0].Commit.String()
	link := `href="https://github.com/acme/fleet/commit/` + newest + `"`
	page := pageAt(serve(t, s), shopPage)
	wantInPage(t, page, "Rolled back b20000000000 Release 25.", "api exited with code 3", "api 24 → 25 (environment.MODE)", "It is faster.", link,
		`id="revision-`+newest+`" class="failed"`, "Deployed b10000000000")
	if n := strings.Count(page, `class="failed"`); n != 1 {
		t.Errorf("%d revisions look failed, want 1", n)
	}
	s.trace.Body, s.trace.Deployments = "It is faster.", []proof.DeploymentTrace{{Name: "shop"}}
	wantInPage(t, pageAt(serve(t, s), "/revisions/"+newest), "Rolled back in shop api exited with code 3", "api 24 → 25", "It is faster.", link, "shop failed", "!not converged yet")
	s.status.Sync.Repo = "/srv/fleet.git"
	for _, path := range []string{shopPage, "/revisions/" + newest} {
		wantInPage(t, pageAt(serve(t, s), path), "24 → 25", "!View on")
	}
}

func TestImageChange(t *testing.T) {
	a, b := "@sha256:"+strings.Repeat("a", 64), "@sha256:"+strings.Repeat("b", 64)
	for images, want := range map[[2]string]imageChange{
		{"host:5000/api:1" + a, "host:5000/api:2" + b}: {"host:5000/api", "1", "2"},
		{"api:1" + a, "api:1" + b}:                     {"api", "1@sha256:aaaaaaaaaaaa…", "1@sha256:bbbbbbbbbbbb…"},
		{"host:5000/api", "host:5000/api" + b}:         {"host:5000/api", "latest", "@sha256:bbbbbbbbbbbb…"},
		{"redis:7", "valkey" + b}:                      {"", "redis:7", "valkey@sha256:bbbbbbbbbbbb…"},
		{"", "api:1" + a}:                              {"", "", "api:1"},
	} {
		if got := newImageChange(images[0], images[1]); *got != want {
			t.Errorf("%q: %+v, want %+v", images, *got, want)
		}
	}
}

func TestRequestsAreListed(t *testing.T) {
	handler := serve(t, busyShop(t))
	wantInPage(t, pageAt(handler, shopPage), "pending One-off command in db Log in to see the command Tag exec/shop/db/1")
	wantInPage(t, sendWithSession(handler, http.MethodGet, shopPage, logInLocally(t, handler)).Body.String(),
		"pending One-off command in db vacuumdb --all Tag exec/shop/db/1, signed by alice", "git tag -s again",
		"done Restart of api", `<span class="state bad">failed</span> <strong>Retry`, "rolled back again")
}

func TestReplicaLinksToItsLog(t *testing.T) {
	s := busyShop(t)
	s.lines = []LogLine{{Service: "api", Slot: 1, Text: "from the first"}, {Service: "api", Slot: 2, Text: "from the second"}}
	handler := serve(t, s)
	link := hrefOf(t, pageAt(handler, shopPage+"?open=api"), "Log") // the stopped replica in slot 2 is listed first
	wants := []string{"Log of api.2", "!from the first", "from the second"}
	wantInPage(t, sendWithSession(handler, http.MethodGet, link, logInLocally(t, handler)).Body.String(), wants...)

	// Without JavaScript, the login form carries the replica.
	form := url.Values{"token": {"right"}}
	for _, field := range regexp.MustCompile(`type="hidden" name="(\w+)" value="(\w+)"`).FindAllStringSubmatch(pageAt(handler, link), -1) {
		form.Set(field[1], field[2])
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://localhost/login", strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	handler.ServeHTTP(w, r)
	wantInPage(t, w.Body.String(), wants...)
}

func TestDeploymentTextIsEscaped(t *testing.T) {
	const markup = `"><b id=alien>`
	s := busyShop(t)
	for _, v := range []reflect.Value{reflect.ValueOf(s.status), reflect.ValueOf(s.revisions), reflect.ValueOf(&s.trace), reflect.ValueOf(&s.usage)} {
		poison(v, markup)
	}
	s.status.Sync.Repo = "https://example.com/acme/" + markup
	s.revisions[0].Outcome, s.revisions[0].Services[0].NewImage = history.Failed, markup+":2"
	s.status.Deployments[slices.IndexFunc(s.status.Deployments, func(d status.Deployment) bool { return len(d.Actions) > 0 })].Name = "shop"
	handler := serve(t, s)
	wantInPage(t, pageAt(handler, shopPage+"?open="+url.QueryEscape(markup)), "<figure", "Commit message", "View on")
	for _, path := range []string{shopPage + "?open=" + url.QueryEscape(markup), "/revisions/" + s.trace.Revision.String()} {
		if page := pageAt(handler, path); strings.Contains(page, "<b id") || strings.Contains(page, " style=") || !strings.Contains(page, "&lt;b id") {
			t.Errorf("%s has unescaped markup or an inline style, or lacks the text: %s", path, page)
		}
	}
}

func TestPagesShowSubjectAndAge(t *testing.T) {
	s := busyShop(t)
	shopOf(s).Subject = "Fix <b>the\u202e cart"
	shopOf(s).RevisionAt = noon.Add(-77 * time.Hour)
	s.revisions = nil
	for _, path := range []string{"/", shopPage} {
		wantInPage(t, pageAt(serve(t, s), path), "Fix &lt;b&gt;the� cart", "3 days ago")
	}
}

func TestRollbackComesBeforeTheRevisions(t *testing.T) {
	s := busyShop(t)
	shopOf(s).Rollback = &status.Rollback{Revision: "a1a1", Command: "jaco audit review shop --rollback --sign"}
	top, _, _ := strings.Cut(pageAt(serve(t, s), shopPage), `id="history"`)
	wantInPage(t, top, "To return to revision a1a1, run: jaco audit review shop --rollback --sign", "!<details")
}

func TestPagesShowNoStoredValues(t *testing.T) {
	s := busyShop(t)
	s.records[0].Type = string(cluster.EventRolledBack)
	s.proof.Record = s.records[0]
	s.revisions[0].Services[0].Kind = desired.UpdatedPolicy
	handler := serve(t, s)
	for _, path := range paths {
		wantInPage(t, visibleText(pageAt(handler, path)), "!taken-back", "!updated-policy")
	}
	wantInPage(t, pageAt(handler, shopPage), "rolled back runs whole", "api settings changed")
}

func TestFleetShowsTheSignersOfTheRunningRevision(t *testing.T) {
	s := busyShop(t)
	shop := shopOf(s)
	shop.Target = "failed"
	shop.Signers = []string{"dave"}
	shop.RevisionSigners = []string{"carol"}
	wantInPage(t, tableRow(t, serve(t, s), "/", "deployment-shop"), "signed by carol", "!dave")
}
