package history

import (
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// shop is a cluster state with one deployment, whose view holds the newest two revisions.
type shop struct {
	*clustertest.Rig
	index    Index
	newest   *verified.Accepted
	tags     map[signing.Hash]int
	compiles int
}

func newShop(t *testing.T) *shop {
	r := clustertest.Initialized(t)
	return &shop{Rig: r, tags: map[signing.Hash]int{}}
}

func (s *shop) compile(_ string, commit signing.Hash) (*desired.Deployment, error) {
	s.compiles++
	text := fmt.Sprintf("services: {api: {image: 'api:%d', environment: {PASSWORD: hunter%[1]d}}}", s.tags[commit])
	return desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(text)}}, "shop", "deployments/shop")
}

// commit stores a commit whose image has the next tag.
func (s *shop) commit(message string) signing.Hash {
	data := fmt.Sprintf("tree %s\nauthor Alice <a@example.com> %d +0000\ncommitter Alice <a@example.com> 1 +0000\n\n%s\n", signing.Hash{1}, len(s.tags), message)
	id := signing.Hash(sha1.Sum(fmt.Appendf(nil, "commit %d\x00%s", len(data), data)))
	s.Must(&cluster.PutObjects{Objects: []cluster.StoredObject{{ID: id, Object: signing.Object{Type: signing.CommitObject, Data: []byte(data)}}}})
	s.tags[id] = len(s.tags) + 1
	return id
}

// deploy accepts a new revision, assigns a replica of it and records the given events.
func (s *shop) deploy(message string, events ...cluster.EventType) signing.Hash {
	s.T.Helper()
	id := s.commit(message)
	d, err := s.compile("shop", id)
	if err != nil {
		s.T.Fatal(err)
	}
	if s.newest != nil {
		s.newest.Previous = nil
	}
	s.newest = &verified.Accepted{Name: "shop", Revision: id, Desired: d, Previous: s.newest, Signers: []signing.Approval{{Signer: "alice"}}}
	replica := clustertest.Replica(s.tags[id], uint64(s.tags[id]))
	replica.Revision = id
	service, _ := s.State.Read().Service("shop", "api")
	service.Deployment, service.Name, service.NextSerial = "shop", "api", replica.Serial+1
	s.Must(&cluster.ApplyPlan{Create: []cluster.Replica{replica}, Services: []cluster.Service{service}})
	s.record(id, events...)
	return id
}

func (s *shop) record(id signing.Hash, events ...cluster.EventType) {
	for _, event := range events {
		s.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: event, Deployment: "shop", Revision: id, Message: "event " + string(event)}}})
	}
}

func (s *shop) sources() Sources {
	return Sources{Snapshot: s.State.Read(), Evidence: s.State.Read().Evidence(), View: &verified.View{Deployments: map[string]*verified.Accepted{"shop": s.newest}}, Compile: s.compile}
}

func (s *shop) page(q Query) *Page {
	q.Deployment = "shop"
	return s.index.Page(s.T.Context(), s.sources(), q)
}

func summarize(p *Page) (lines []string) {
	for _, r := range p.Revisions {
		line := fmt.Sprintf("%s: %s (%s)", r.Subject, r.Outcome, r.Reason)
		for _, c := range r.Services {
			line += fmt.Sprintf(" %s>%s", c.OldImage, c.NewImage)
		}
		lines = append(lines, line)
	}
	return lines
}

func TestOutcomesAndImages(t *testing.T) {
	s := newShop(t)
	s.deploy("crashed later", cluster.EventConverged, cluster.EventDegraded)
	s.deploy("bad", cluster.EventRolledBack, cluster.EventDegraded)
	s.deploy("stuck", cluster.EventDegraded)
	s.page(Query{Limit: 20}) // the next page must add the later entries
	s.record(s.commit("typo"), cluster.EventInvalid)
	s.deploy("hasty")
	s.deploy("retried", cluster.EventRolledBack, cluster.EventRetried, cluster.EventConverged)
	s.deploy("new")
	s.record(s.commit("not accepted"), cluster.EventConverged)
	s.record(s.commit("another typo"), cluster.EventInvalid)
	page := s.page(Query{Limit: 20})
	want := []string{
		"another typo: Invalid (event invalid)",
		"new: Rolling out () api:6>api:7",
		"retried: Deployed () api:5>api:6",
		"hasty: Superseded () api:3>api:5",
		"typo: Invalid (event invalid)",
		"stuck: Failed (event degraded) api:1>api:3",
		"bad: Rolled back (event taken-back) api:1>api:2",
		"crashed later: Deployed () >api:1",
	}
	if diff := cmp.Diff(want, summarize(page)); diff != "" {
		t.Fatalf("revisions (-want +got):\n%s", diff)
	}
	if len(page.Deploys) != 6 || !page.Revisions[7].Oldest || page.Revisions[6].Oldest || len(page.Revisions[1].Signers) != 1 {
		t.Errorf("page: %+v", page)
	}
	if text := fmt.Sprintf("%+v", page); strings.Contains(text, "hunter") || !strings.Contains(text, "environment.PASSWORD") {
		t.Errorf("the page must name the variable without its value: %s", text)
	}
}

func TestStateDecidesWithoutEvents(t *testing.T) {
	s := newShop(t)
	good, bad := s.deploy("good"), s.deploy("bad")
	s.Must(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{{Name: "shop", Converged: good, RolledBack: bad, Failure: "api: exited"}}})
	want := []string{"bad: Rolled back (api: exited) api:1>api:2", "good: Deployed () >api:1"}
	if diff := cmp.Diff(want, summarize(s.page(Query{Limit: 5}))); diff != "" {
		t.Errorf("revisions (-want +got):\n%s", diff)
	}
}

func TestHeldRevisionIsNotRolledBack(t *testing.T) {
	s := newShop(t)
	good, held := s.deploy("good"), s.deploy("held", cluster.EventRolledBack)
	s.Must(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{
		{Name: "shop", Converged: good, Hold: cluster.Hold{Revision: held, Reason: "would start empty", Awaits: []string{"jaco_shop_data"}}},
	}})
	want := []string{"held: Held (would start empty) api:1>api:2", "good: Deployed () >api:1"}
	if diff := cmp.Diff(want, summarize(s.page(Query{Limit: 5}))); diff != "" {
		t.Errorf("revisions (-want +got):\n%s", diff)
	}
}

func TestCostOfLongHistory(t *testing.T) {
	s := newShop(t)
	for i := range MaxRevisions + 10 {
		s.record(s.commit(fmt.Sprint("change ", i+1)), cluster.EventConverged)
	}
	s.deploy("newest")
	s.compiles = 0
	page := s.page(Query{Offset: 100, Limit: 2})
	want := []string{"change 411: Deployed () api:410>api:411", "change 410: Deployed () api:409>api:410"}
	if diff := cmp.Diff(want, summarize(page)); diff != "" || page.Total != MaxRevisions || s.compiles != 3 {
		t.Fatalf("%d revisions, %d compilations, and (-want +got):\n%s", page.Total, s.compiles, diff)
	}
	if one := s.page(Query{Commit: page.Revisions[1].Commit}); cmp.Diff(want[1:], summarize(one)) != "" || s.compiles != 3 {
		t.Errorf("by commit: %q after %d compilations", summarize(one), s.compiles)
	}
	// Decoding an audit entry allocates, so this fails if a page reads the log again.
	if n := testing.AllocsPerRun(5, func() { s.page(Query{Limit: 2}) }); n > MaxRevisions/2 {
		t.Errorf("a page takes %.0f allocations", n)
	}
}

func TestInterruptedWorkContinues(t *testing.T) {
	s := newShop(t)
	for _, message := range []string{"first", "second", "third"} {
		s.deploy(message, cluster.EventConverged)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	q, in := Query{Deployment: "shop", Limit: 5}, s.sources()
	if page := s.index.Page(ended, in, q); page.Problem == "" || page.Total != 2 || page.Revisions[1].Outcome != "" {
		t.Errorf("with an ended context: %+v", page)
	}
	in.Compile = func(string, signing.Hash) (*desired.Deployment, error) { return nil, errors.New("busy") }
	if page := s.index.Page(t.Context(), in, q); page.Problem != "" || page.Total != 3 || page.Revisions[1].Compared {
		t.Errorf("with a failing compiler: %+v", page)
	}
	if page := s.page(q); !page.Revisions[1].Compared {
		t.Errorf("the failure was cached: %+v", page)
	}
	if page := s.index.Page(t.Context(), Sources{Snapshot: in.Snapshot}, q); page.Total != 0 {
		t.Errorf("without a view: %+v", page)
	}
}

func TestCommitMessage(t *testing.T) {
	s := newShop(t)
	s.deploy("Subject\r\n\r\nFirst\r\n  second")
	s.deploy(strings.Repeat("é", 200) + "\n\n" + strings.Repeat("ü", 5000))
	got := s.page(Query{Limit: 2}).Revisions
	if want := (cluster.CommitText{Subject: "Subject", Body: "First\n  second", Author: "Alice"}); got[1].CommitText != want {
		t.Errorf("text = %q, want %q", got[1].CommitText, want)
	}
	if got[0].Subject != strings.Repeat("é", 120)+"…" || got[0].Body != strings.Repeat("ü", 4000)+"…" {
		t.Errorf("a long message has %d and %d bytes", len(got[0].Subject), len(got[0].Body))
	}
}
