package dashboard

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

var noon = time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)

// source is an in-memory Source.
type source struct {
	status      *status.Status
	changed     chan struct{}
	records     []cluster.AuditRecord
	auditFilter cluster.AuditFilter
	// Results of the History methods.
	revisions []history.Revision
	trace     proof.RevisionTrace
	proof     cluster.EntryProof
	usage     status.Usage
	lines     []LogLine
	review    *review.Review
	scope     desired.ReadScope // of every login

	checks  atomic.Int32 // calls of CheckToken
	revoked atomic.Bool  // whether the token "right" is revoked
}

func (s *source) CheckToken(_ context.Context, text string) (*cluster.Token, error) {
	s.checks.Add(1)
	if text != "right" {
		return nil, errors.New("this cluster knows no such token")
	}
	return &cluster.Token{ID: "id", ExpiresAt: noon.Add(time.Hour), Scope: s.scope}, s.RecheckToken("id")
}

func (s *source) UserScope(email string, _ []string) (desired.ReadScope, bool) {
	return s.scope, email != "stranger@example.com"
}

func (s *source) Review(context.Context, string) (*review.Review, error) {
	if s.review == nil {
		return nil, cluster.ErrNotFound
	}
	return s.review, nil
}

func (s *source) RecheckToken(id string) error {
	if id != "id" || s.revoked.Load() {
		return errors.New("the token was revoked")
	}
	return nil
}

func (s *source) Usage(context.Context, string) (*status.Usage, error) { return &s.usage, nil }
func (s *source) LastLines(_ context.Context, _, _ string, _ int, each func(LogLine) error) error {
	for _, line := range s.lines {
		if err := each(line); err != nil {
			return err
		}
	}
	return nil
}

func (s *source) Revisions(_ context.Context, q history.Query) *history.Page {
	page := &history.Page{Total: len(s.revisions)}
	for i, r := range s.revisions {
		page.Deploys = append(page.Deploys, history.Deploy{Commit: r.Commit, At: r.At, Outcome: r.Outcome})
		if r.Commit == q.Commit || i >= q.Offset && i < q.Offset+q.Limit {
			page.Revisions = append(page.Revisions, r)
		}
	}
	return page
}

func (s *source) ProveEntry(context.Context, uint64) (*cluster.EntryProof, error) {
	return &s.proof, nil
}
func (s *source) TraceRevision(_ context.Context, revision string, _ []status.Node) (*proof.RevisionTrace, error) {
	if revision != s.trace.Revision.String() {
		return nil, cluster.ErrNotFound
	}
	return &s.trace, nil
}

func (s *source) Status() *status.Status                 { return s.status }
func (s *source) Changed() (state, view <-chan struct{}) { return s.changed, nil }
func (s *source) Audit(_ context.Context, filter cluster.AuditFilter, each func(cluster.AuditRecord) error) error {
	s.auditFilter = filter
	for _, r := range s.records {
		if filter.Before > 0 && r.Number >= filter.Before {
			continue
		}
		if err := each(r); err != nil {
			return err
		}
	}
	return nil
}

// example returns a source with data for every page. Its status is based on the golden file of
// cmd/jaco.
func example(t testing.TB) *source {
	t.Helper()
	data, err := os.ReadFile("../../jaco/testdata/status.json")
	if err != nil {
		t.Fatal(err)
	}
	s := &source{status: &status.Status{}, changed: make(chan struct{})}
	if err := json.Unmarshal(data, s.status); err != nil {
		t.Fatal(err)
	}
	at := noon.Add(-time.Hour)
	s.status.Jobs = []status.Job{{Deployment: "shop", Job: "report", Schedule: []string{"0 2 * * * UTC"}, Next: &at, Runs: []status.Run{{ID: "x", Due: &at, Phase: cluster.Complete, Node: "node-1", StartedAt: &at, EndedAt: &at}}}}
	s.status.Unprotected = []status.Unprotected{{Deployment: "shop", HostPath: "/srv/uploads", Nodes: []string{"node-1"}}}
	s.status.Backups = []status.Backup{{Deployment: "shop", Volume: "data", Target: "main", State: status.BackupOK, SavedAt: &at, ProvedAt: &at, Next: &at, Size: 5 << 30,
		Verification: cluster.VerifiedReadBack, Warnings: []cluster.BackupWarning{{Kind: cluster.BackupShrank, Message: "it shrank", Remedy: "restore it"}}}}
	s.records = []cluster.AuditRecord{{Number: 7, Time: at, Type: "converged", Actor: "node-1", Deployment: "shop", Message: "runs whole and healthy"}}
	commit := signing.Hash{0xb2}
	signed := []signing.Approval{{Signer: "alice", Key: "SHA256:key"}, {Signer: "bob", Key: "SHA256:key"}}
	changes := []history.ServiceChange{{Change: desired.Change{Service: "api", Kind: desired.Replaced, Fields: []string{"environment.LOG_LEVEL"}}}}
	s.revisions = []history.Revision{
		{Commit: commit, CommitText: cluster.CommitText{Subject: "Give the shop more room"}, At: at, Outcome: history.Deployed, Signers: signed, Difference: history.Difference{Compared: true, Services: changes}},
		{Commit: signing.Hash{0xa1}, CommitText: cluster.CommitText{Subject: "Open the shop"}, At: at.Add(-time.Hour), Signers: signed[:1], Oldest: true, NoReturn: "a floor lies between"},
	}
	s.trace = proof.RevisionTrace{
		Revision: commit, Subject: "Give the shop more room", Author: "Alice", AuthoredAt: at.Add(-time.Minute), Claim: proof.TraceClaim{Number: 7, Commit: commit, Time: at, Entry: 40},
		Nodes: []proof.NodeVerdict{{Node: "node-1", Verdict: proof.VerdictAccepted}, {Node: "node-2", Verdict: proof.VerdictRefused, Reason: "the digest is another"}},
		Deployments: []proof.DeploymentTrace{
			{Name: "shop", Signers: signed, WaitedAt: at, PlannedAt: at.Add(5 * time.Minute), Replicas: 2, ConvergedAt: at.Add(6 * time.Minute)},
			{Name: "blog", Pending: &signing.Pending{Unit: "blog", Have: []string{"alice"}, Need: 2, Eligible: []string{"bob"}, Command: "git tag -s approve/blog", Reason: "one is missing"}},
		},
	}
	s.usage.Replicas = []status.ReplicaUsage{{Service: "api", Slot: 1, Start: noon.Add(-20 * time.Hour)}}
	for i := range 20 * 60 {
		s.usage.Replicas[0].CPU = append(s.usage.Replicas[0].CPU, 0.4+0.3*math.Sin(float64(i)/150))
		s.usage.Replicas[0].Memory = append(s.usage.Replicas[0].Memory, int64(200+i/10)<<20)
	}
	s.usage.Routes = []status.RouteUsage{{Service: "api", Start: noon.Add(-3 * time.Minute), Requests: []int64{5, -1, 7}, Errors: []int64{0, -1, 1}}}
	s.lines = []LogLine{{Time: at, Service: "api", Slot: 1, Text: "listening on :8080"}, {Time: at, Service: "api", Slot: 1, Stderr: true, Text: "out of paper"}}
	s.proof = cluster.EntryProof{Record: s.records[0], Hash: [32]byte{1}, Previous: [32]byte{2}, Checked: 9, Head: cluster.AuditHead{Number: 9, Hash: [32]byte{3}}}
	return s
}

func serve(t testing.TB, s *source) http.Handler {
	t.Helper()
	d := New(s, func() time.Time { return noon })
	t.Cleanup(d.Close)
	mux := http.NewServeMux()
	d.Register(mux)
	return mux
}

func get(handler http.Handler, method, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest(method, "http://127.0.0.1:7080"+path, nil))
	return w
}

var paths = []string{"/", "/deployments/shop", "/deployments/shop/logs", "/revisions/" + (signing.Hash{0xb2}).String(), "/nodes", "/nodes/node-1", "/routes", "/data", "/jobs", "/audit", "/audit/7"}

// TestPages checks that each page shows its main content.
func TestPages(t *testing.T) {
	s := example(t)
	handler := serve(t, s)
	for path, wants := range map[string][]string{
		"/":                 {`<a href="/deployments/shop">shop</a>`, "Healthy", "needs approval from bob or carol"},
		"/deployments/shop": {"Give the shop more room", "environment.LOG_LEVEL", "shop.example.com", "runs whole and healthy", "report", "5 GiB", "/srv/uploads"},
		"/nodes":            {"node-2", "0.25"},
		"/routes":           {"shop.example.com", "ACME"},
		"/data":             {"jaco_shop_data", ">present<", "read back", "it shrank; restore it", "1 hour ago", "shop:/srv/uploads", `warn">no backup<`},
		"/jobs":             {"report", "0 2 * * * UTC", "Complete"},
		"/audit?type=x":     {`name="type" value="x"`, "converged"},
	} {
		w := get(handler, http.MethodGet, path)
		if w.Code != http.StatusOK {
			t.Errorf("%s: status %d: %s", path, w.Code, w.Body)
		}
		for _, want := range wants {
			if !strings.Contains(strings.ToLower(w.Body.String()), strings.ToLower(want)) {
				t.Errorf("%s does not contain %q", path, want)
			}
		}
	}
	get(handler, http.MethodGet, "/audit?type=x&actor=alice")
	if s.auditFilter.Type != "x" || s.auditFilter.Actor != "alice" || !s.auditFilter.NewestFirst {
		t.Errorf("the audit filter is %+v", s.auditFilter)
	}
	if w := get(handler, http.MethodGet, "/deployments/none"); w.Code != http.StatusNotFound {
		t.Errorf("unknown deployment: status %d", w.Code)
	}
	s.status = nil
	if w := get(serve(t, s), http.MethodGet, "/"); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "not in a cluster yet") {
		t.Errorf("without a cluster: %d %s", w.Code, w.Body)
	}
}

// TestReadOnlyAndLocalOnly checks that pages reject methods that could modify state, and requests
// whose Host is not localhost or a loopback address.
func TestReadOnlyAndLocalOnly(t *testing.T) {
	handler := serve(t, example(t))
	key := logInLocally(t, handler)
	for _, path := range append([]string{"/events", "/assets/live.js"}, paths...) {
		for _, method := range []string{"POST", "PUT", "PATCH", "DELETE", "OPTIONS"} {
			if w := get(handler, method, path); w.Code != http.StatusMethodNotAllowed {
				t.Errorf("%s %s: status %d", method, path, w.Code)
			}
		}
		for host, want := range map[string]int{"localhost:1": 0, "[::1]:7080": 0, "rebound.example": http.StatusMisdirectedRequest, "10.0.0.1:7080": http.StatusMisdirectedRequest} {
			if path == "/events" {
				continue // the stream would never end
			}
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
			r.Host = host
			r.Header.Set(sessionHeader, key)
			handler.ServeHTTP(w, r)
			if want == 0 {
				want = http.StatusOK
			}
			if w.Code != want {
				t.Errorf("%s at %s: status %d, want %d", path, host, w.Code, want)
			}
		}
	}
}

// TestMarkupIsEscaped injects markup into the strings of the status and the audit records, and
// checks that the pages escape it.
func TestMarkupIsEscaped(t *testing.T) {
	const evil = `"><script>alert(1)</script><img src=x onerror=alert(1)>`
	s := example(t)
	poison(reflect.ValueOf(s.status), evil)
	for i := range s.records {
		poison(reflect.ValueOf(&s.records[i]), evil)
	}
	s.status.Deployments[0].Name, s.status.Nodes[0].Name = "shop", "node-1"
	for i := range s.status.Volumes {
		s.status.Volumes[i].Deployment = "shop"
	}
	handler := serve(t, s)
	key := logInLocally(t, handler)
	for _, path := range append(paths, "/audit?type="+"%22%3E%3Cscript%3Ealert(1)%3C/script%3E") {
		w := sendWithSession(handler, http.MethodGet, path, key)
		body := w.Body.String()
		if w.Code != http.StatusOK || !strings.Contains(body, "&lt;script&gt;") {
			t.Errorf("%s: status %d without the text", path, w.Code)
		}
		if strings.Contains(body, "<script>alert") || strings.Contains(body, "<img src=x") || strings.Contains(body, "javascript:") {
			t.Errorf("%s contains unescaped markup", path)
		}
		if policy := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s has the policy %q", path, policy)
		}
	}
}

// poison sets the strings in v to text, recursing through pointers, structs and slices.
func poison(v reflect.Value, text string) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			poison(v.Elem(), text)
		}
	case reflect.Struct:
		if v.Type() != reflect.TypeFor[time.Time]() {
			for _, field := range v.Fields() {
				poison(field, text)
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			poison(v.Index(i), text)
		}
	case reflect.String:
		if v.CanSet() {
			v.SetString(text)
		}
	default:
	}
}

// TestEvents checks that the event stream reports a change, and ends when the dashboard is closed.
func TestEvents(t *testing.T) {
	s := example(t)
	d := New(s, time.Now)
	mux := http.NewServeMux()
	d.Register(mux)
	server := httptest.NewServer(mux)
	defer server.Close()
	response, err := server.Client().Get(server.URL + "/events")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	next := func() string {
		for lines.Scan() {
			if lines.Text() != "" {
				return lines.Text()
			}
		}
		return "the end"
	}
	if got := next(); got != ": hello" {
		t.Errorf("the stream begins with %q", got)
	}
	close(s.changed)
	if got := next(); got != "data: changed" {
		t.Errorf("after a change the stream sent %q", got)
	}
	d.Close()
	for range 10 {
		if next() == "the end" {
			return
		}
	}
	t.Error("the stream is still open after Close")
}
