package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

// TestOldReplicaRunsUntilImageIsPulled checks that in a stop-first update the old replica runs
// until its node has the new image, and keeps running if the image never arrives.
func TestOldReplicaRunsUntilImageIsPulled(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("db", "v1", 1, stopFirst), svc("web", "v1", 1))
	m.settled(t)
	old := m.get(t, "shop", "db", 1).ID
	m.accept("shop", svc("db", "v2", 1, stopFirst, pausesOnFailure), svc("web", "v1", 1))
	for _, test := range []struct {
		heard map[string]*liveness.PrefetchStatus
		says  string // the expected reason; "" if the old replica stops
	}{
		{map[string]*liveness.PrefetchStatus{}, "node n1 is checking whether it has the image"},
		{map[string]*liveness.PrefetchStatus{"n1": {Claim: 1}}, "node n1 is checking whether it has the image"},
		{map[string]*liveness.PrefetchStatus{"n1": {Claim: 2, Missing: map[string]string{"db:v2": ""}}}, "node n1 is pulling image db:v2"},
		{map[string]*liveness.PrefetchStatus{"n1": {Claim: 2, Missing: map[string]string{"db:v2": "not found"}}}, "node n1 cannot pull image db:v2: not found"},
		{map[string]*liveness.PrefetchStatus{"n1": {Claim: 2, Missing: map[string]string{"web:v2": ""}}}, ""},
		{nil, ""},
	} {
		m.images = test.heard
		plan := Compute(m.input()).Plan
		if stops := len(plan.Stop) == 1 && plan.Stop[0] == old; stops != (test.says == "") {
			t.Errorf("%v: stopped: %t", test.heard, stops)
		}
		for _, s := range plan.Services {
			if s.Name == "db" && !strings.Contains(s.Reason, test.says) {
				t.Errorf("%v: reason %q", test.heard, s.Reason)
			}
		}
	}

	m.images = map[string]*liveness.PrefetchStatus{"n1": {Claim: 2, Missing: map[string]string{"db:v2": "not found"}}}
	m.settled(t)
	m.now = m.now.Add(progressDeadline + time.Minute)
	m.settled(t)
	if ro := m.services["shop/db"].Rollout; ro.State != cluster.RolloutPaused || !strings.Contains(ro.Reason, "not found") {
		t.Errorf("after its deadline the rollout is %+v", ro)
	}
	if r := m.get(t, "shop", "db", 1); r.ID != old || r.Stop {
		t.Errorf("the old replica is gone: %+v", r)
	}
}

// TestNodeThatRefusedRevision checks that no replica is stopped or placed on a node for a revision
// that the node has refused.
func TestNodeThatRefusedRevision(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("db", "v1", 1, stopFirst), svc("web", "v1", 1))
	m.settled(t)
	m.accept("shop", svc("db", "v2", 1, stopFirst), svc("web", "v2", 1))
	m.view.Deployments["shop"].ClaimIndex = 20
	m.images = map[string]*liveness.PrefetchStatus{"n1": {Claim: 2}}
	for _, accepted := range []uint64{10, liveness.AcceptedNone} {
		m.images["n1"].Accepted = accepted
		if plan := Compute(m.input()).Plan; plan == nil || len(plan.Stop)+len(plan.Create) != 0 {
			t.Errorf("the node has accepted only up to %d, but the plan is %v", accepted, plan)
		}
	}
	m.images["n1"].Accepted = 30 // a later claim has delivered the same revision
	if plan := Compute(m.input()).Plan; plan == nil || len(plan.Stop) != 1 || len(plan.Create) != 1 {
		t.Errorf("after the node has accepted the revision, the plan is %v", plan)
	}
}

// TestImageThatDoesNotExist checks that a rollout fails at once if the registry does not have the
// image.
func TestImageThatDoesNotExist(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("db", "v1", 1, stopFirst))
	m.settled(t)
	old := m.get(t, "shop", "db", 1).ID
	m.accept("shop", svc("db", "v2", 1, stopFirst))
	m.images = map[string]*liveness.PrefetchStatus{"n1": {Claim: 2, Missing: map[string]string{"db:v2": "manifest unknown"}, Unknown: []string{"db:v2"}}}
	m.plan()
	if st := m.statuses["shop"]; !strings.HasSuffix(st.Failure, "was not updated: node n1 cannot pull image db:v2: manifest unknown") {
		t.Errorf("recorded %+v", st)
	}
	m.settled(t)
	if r := m.get(t, "shop", "db", 1); r.ID != old || r.Stop {
		t.Errorf("the old replica is gone: %+v", r)
	}
}

// TestNodeWithImageComesFirst checks that a tie between nodes goes to the node that already runs
// the image for another service.
func TestNodeWithImageComesFirst(t *testing.T) {
	for _, tt := range []struct {
		name   string
		shape  func(*desired.Service)
		starts bool
		more   string // a node that runs one more replica
		want   string
	}{
		{name: "spread", shape: maxPerNode(0), starts: true, want: "web.1@n2"},
		{name: "pack", shape: pack, starts: true, want: "web.1@n2"},
		{name: "not started yet", shape: maxPerNode(0), want: "web.1@n1"},
		{name: "more replicas", shape: maxPerNode(0), starts: true, more: "n2", want: "web.1@n1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			on := func(node, image string) desired.Service {
				return svc(image, "v1", 1, constraint("node.hostname", true, node))
			}
			services := []desired.Service{on("n1", "other"), on("n2", "app")}
			if tt.more != "" {
				services = append(services, on(tt.more, "third"))
			}
			m.accept("aaa", services...)
			m.plan()
			if tt.starts {
				m.settled(t)
			}
			web := svc("web", "v1", 1, tt.shape)
			web.Container.Image = "app:v1"
			m.accept("shop", web)
			if got := placed(m.plan()); got != tt.want {
				t.Errorf("placed %q, want %q", got, tt.want)
			}
		})
	}
}

// TestPrefetchBeforeNodeChange checks that a stop-first replica that changes node, in a
// drain or an update, runs until the new node has the image.
func TestPrefetchBeforeNodeChange(t *testing.T) {
	for name, leave := range map[string]func(m *sim){
		"drain": func(m *sim) { m.setAvailability("n1", desired.NodeDrain) },
		"update": func(m *sim) {
			m.accept("shop", svc("db", "v2", 1, stopFirst, constraint("node.hostname", true, "n2")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.accept("shop", svc("db", "v1", 1, stopFirst, constraint("node.hostname", true, "n1")))
			m.settled(t)
			m.accept("shop", svc("db", "v1", 1, stopFirst))
			old := m.get(t, "shop", "db", 1)
			leave(m)
			m.images = map[string]*liveness.PrefetchStatus{"n1": {Claim: 9}, "n2": {Claim: 9}}
			m.plan()
			if move := m.services["shop/db"].Rollout.Move(); old.Stop || move == nil || move.To != "n2" || !move.Active() {
				t.Fatalf("the old replica is %+v and the move is %+v, want a prefetch on n2", old, move)
			}
			image := m.view.Deployments["shop"].Desired.Service("db").Container.Image
			m.images["n2"] = &liveness.PrefetchStatus{Claim: 9, Missing: map[string]string{image: ""}}
			m.now = m.now.Add(time.Minute)
			m.plan()
			if why := m.services["shop/db"].Reason; old.Stop || why != "node n2 is pulling image "+image {
				t.Errorf("during the pull, the old replica is %+v: %s", old, why)
			}
			const problem = "service db needs host path /srv/init.sql"
			m.images["n2"] = &liveness.PrefetchStatus{Claim: 9, Here: []string{image}, Unmet: map[string]string{"shop/db": problem}}
			m.plan()
			if why := m.services["shop/db"].Reason; old.Stop || why != problem {
				t.Errorf("without its host path on the new node, the old replica is %+v: %s", old, why)
			}
			m.images["n2"] = &liveness.PrefetchStatus{Claim: 9, Here: []string{image}}
			m.settled(t)
			r := m.get(t, "shop", "db", 1)
			if ro := m.services["shop/db"].Rollout; r.Node != "n2" || r.Phase != cluster.Healthy || ro.State != cluster.RolloutDone || ro.Reason != "" {
				t.Errorf("the final replica is %+v, and the rollout is %+v", r, ro)
			}
		})
	}
}

// TestPrefetchAckTimeout checks that a rollout proceeds if a node never reports the prefetched image.
func TestPrefetchAckTimeout(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 2, stopFirst))
	m.settled(t)
	m.setAvailability("n1", desired.NodeDrain)
	m.images = map[string]*liveness.PrefetchStatus{"n1": {Claim: 9}, "n2": {Claim: 9}}
	m.settled(t)
	if got := m.perNode("db"); got != "n2:2" {
		t.Errorf("the replica runs on %s", got)
	}
}

// TestNoStopWithoutTheImage drains nodes and updates services while nodes pull images at random
// speeds. No stop-first replica may stop before the node of its replacement has the image.
func TestNoStopWithoutTheImage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newSim(t, "n1", "n2", "n3", "n4")
		parallel := rapid.IntRange(0, 3).Draw(t, "parallelism")
		shape := func(s *desired.Service) { stopFirst(s); s.Update.Parallelism = parallel }
		replicas := rapid.IntRange(1, 5).Draw(t, "replicas")
		m.accept("shop", svc("web", "v1", replicas, shape))
		m.settle(1000)
		wanted, here := "web:v1", map[string]map[string]bool{}
		for _, n := range slices.Sorted(maps.Keys(m.nodes)) {
			here[n] = map[string]bool{}
		}
		// hear makes every node report its missing images, as the agent does.
		hear := func() {
			m.images = map[string]*liveness.PrefetchStatus{}
			for n, has := range here {
				beat := &liveness.PrefetchStatus{Claim: 99}
				runs := slices.ContainsFunc(m.byAge(), func(id string) bool {
					r := m.replicas[id]
					return r.Node == n && !r.Stop && !r.Phase.Final() && r.SpecHash != m.view.Deployments["shop"].Desired.Services[0].SpecHash
				})
				move := m.services["shop/web"].Rollout.Move()
				switch arrives := move.Active() && move.To == n; {
				case !arrives && !runs:
				case !has[wanted]:
					beat.Missing = map[string]string{wanted: ""}
				case arrives:
					beat.Here = []string{wanted}
				}
				m.images[n] = beat
			}
		}
		for range rapid.IntRange(1, 3).Draw(t, "changes") {
			if rapid.Bool().Draw(t, "update") {
				wanted = fmt.Sprintf("web:v%d", rapid.IntRange(2, 9).Draw(t, "version"))
				m.accept("shop", svc("web", strings.TrimPrefix(wanted, "web:"), replicas, shape))
			}
			node := rapid.SampledFrom(slices.Sorted(maps.Keys(m.nodes))).Draw(t, "node")
			m.setAvailability(node, rapid.SampledFrom([]desired.NodeAvailability{desired.NodeActive, desired.NodePause, desired.NodeDrain}).Draw(t, "availability"))
			for range 400 {
				hear()
				result, busy := m.round()
				if result.Plan != nil {
					for _, c := range result.Plan.Create {
						if !here[c.Node][wanted] {
							t.Fatalf("#%d starts on %s, which lacks image %s\n%s", c.Serial, c.Node, wanted, result)
						}
					}
				}
				fetches := false
				for n, beat := range m.images {
					if _, missing := beat.Missing[wanted]; missing {
						fetches = true
						here[n][wanted] = rapid.IntRange(0, 3).Draw(t, "fetched") == 0
					}
				}
				if !busy && !fetches {
					break
				}
			}
			for _, id := range m.byAge() {
				if r := m.replicas[id]; !r.Phase.Final() && m.view.Cluster.Nodes[r.Node].Availability == desired.NodeDrain {
					t.Fatalf("%s stays on %s: %+v", id, r.Node, m.services["shop/web"])
				}
			}
		}
	})
}
