package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// zone sets the zone label of the nodes.
func (m *sim) zone(name string, nodes ...string) {
	for _, n := range nodes {
		m.label(n, zoneLabel, name)
	}
}

// spreading is a test case for the distribution of services over nodes.
type spreading struct {
	name   string
	nodes  []string
	setup  func(m *sim)
	accept []desired.Service
	want   map[string]string // by service; "" for the total
}

func TestSpread(t *testing.T) {
	three := []string{"n1", "n2", "n3"}
	testSpread(t, []spreading{
		{name: "one service", nodes: three, accept: []desired.Service{svc("web", "v1", 9)}, want: map[string]string{"": "n1:3 n2:3 n3:3"}},
		{
			name: "three services", nodes: three,
			accept: []desired.Service{svc("a", "v1", 3), svc("b", "v1", 3), svc("c", "v1", 3)},
			want:   map[string]string{"a": "n1:1 n2:1 n3:1", "b": "n1:1 n2:1 n3:1", "c": "n1:1 n2:1 n3:1", "": "n1:3 n2:3 n3:3"},
		},
		{
			name: "services with two replicas", nodes: three,
			accept: []desired.Service{svc("a", "v1", 2), svc("b", "v1", 2), svc("c", "v1", 2)},
			want:   map[string]string{"a": "n1:1 n2:1", "b": "n1:1 n3:1", "c": "n2:1 n3:1", "": "n1:2 n2:2 n3:2"},
		},
		{
			name: "zones before nodes", nodes: []string{"n1", "n2", "n3", "n4"},
			setup:  func(m *sim) { m.zone("a", "n1", "n2", "n3"); m.zone("b", "n4") },
			accept: []desired.Service{svc("web", "v1", 4)},
			want:   map[string]string{"": "n1:1 n2:1 n4:2"},
		},
		{
			name: "other zones take the replicas of a full zone", nodes: []string{"n1", "n2", "n3", "n4"},
			setup:  func(m *sim) { m.zone("a", "n1", "n2", "n3"); m.zone("b", "n4") },
			accept: []desired.Service{svc("web", "v1", 4, maxPerNode(1))},
			want:   map[string]string{"": "n1:1 n2:1 n3:1 n4:1"},
		},
		{
			name: "nodes without a zone form one group", nodes: []string{"n1", "n2", "n3"},
			setup:  func(m *sim) { m.zone("a", "n3") },
			accept: []desired.Service{svc("web", "v1", 4)},
			want:   map[string]string{"": "n1:1 n2:1 n3:2"},
		},
		{
			name: "replicas that wait for their volume count towards their zone", nodes: []string{"n1", "n2", "n3", "n4"},
			setup: func(m *sim) {
				m.zone("a", "n1", "n2")
				m.zone("b", "n3", "n4")
				m.accept("shop", svc("db", "v1", 1, volume("data")))
				m.settle(100)
				m.node("n1", cluster.NodeDown)
			},
			accept: []desired.Service{svc("db", "v1", 2, volume("data"))},
			want:   map[string]string{"": "n1:1 n3:1"},
		},
		{
			name: "pack ignores zones", nodes: []string{"n1", "n2"},
			setup:  func(m *sim) { m.zone("a", "n1"); m.zone("b", "n2") },
			accept: []desired.Service{svc("web", "v1", 3, pack)},
			want:   map[string]string{"": "n1:3"},
		},
	})
}

func TestPreferences(t *testing.T) {
	testSpread(t, []spreading{
		{
			name: "preferences before zones", nodes: []string{"n1", "n2", "n3", "n4"},
			setup: func(m *sim) {
				m.zone("a", "n1", "n2", "n3")
				m.zone("b", "n4")
				m.label("n1", "ssd", "yes")
			},
			accept: []desired.Service{svc("web", "v1", 6, prefer("ssd"))},
			want:   map[string]string{"": "n1:3 n2:1 n3:1 n4:1"},
		},
		{
			name: "nested preferences", nodes: []string{"n1", "n2", "n3", "n4", "n5"},
			setup: func(m *sim) {
				for i, rack := range []string{"r1", "r2", "r2", "r1", "r1"} { // racks named r1 in different rooms are distinct
					m.label(fmt.Sprintf("n%d", i+1), "rack", rack)
				}
				m.label("n4", "room", "two")
				m.label("n5", "room", "two")
			},
			accept: []desired.Service{svc("web", "v1", 8, prefer("room", "rack"))},
			want:   map[string]string{"": "n1:2 n2:1 n3:1 n4:2 n5:2"},
		},
		{
			name: "constraints come first", nodes: []string{"n1", "n2", "n3"},
			setup:  func(m *sim) { m.label("n3", "rack", "r") },
			accept: []desired.Service{svc("web", "v1", 4, prefer("rack"), constraint("node.hostname", false, "n3"))},
			want:   map[string]string{"": "n1:2 n2:2"},
		},
		{
			name: "pack within the preferred group", nodes: []string{"n1", "n2", "n3", "n4"},
			setup:  func(m *sim) { m.zone("a", "n1", "n2"); m.zone("b", "n3", "n4") },
			accept: []desired.Service{svc("web", "v1", 4, pack, prefer("zone"))},
			want:   map[string]string{"": "n1:2 n3:2"},
		},
	})
}

func testSpread(t *testing.T, tests []spreading) {
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := newSim(t, tt.nodes...)
			if tt.setup != nil {
				tt.setup(m)
			}
			m.accept("shop", tt.accept...)
			m.settled(t)
			for service, want := range tt.want {
				if got := m.perNode(service); got != want {
					t.Errorf("%q runs on %s, want %s", service, got, want)
				}
			}
		})
	}
}

// TestNewNodesFillUp checks that a joining or returning node is preferred for new replicas, and
// that no replica moves there without rebalancing.
func TestNewNodesFillUp(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("web", "v1", 9))
	m.settled(t)
	m.node("n3", cluster.NodeDown)
	m.settled(t)
	if got := m.perNode(""); got != "n1:5 n2:4" {
		t.Fatalf("after a loss: %s", got)
	}
	m.node("n3", cluster.NodeReady)
	m.join("n4")
	if r := m.plan(); r.Plan != nil {
		t.Errorf("a replica moved to a node with free capacity: %s", r)
	}
	m.sweep() // the returned node has removed its lost containers
	r := m.plan()
	wantGiven(t, "with no replica of shop on n3", r.Plan, "drop jaco_shop_default on n3")
	if p := r.Plan; len(p.Create)+len(p.Stop)+len(p.Lose)+len(p.Remove)+len(p.Services)+len(p.Deployments) > 0 {
		t.Errorf("another replica moved: %s", r)
	}
	m.accept("shop", svc("web", "v1", 12))
	m.accept("blog", svc("web", "v1", 3))
	m.settled(t)
	if got := m.perNode(""); got != "n1:5 n2:5 n3:3 n4:2" {
		t.Errorf("replicas per node: %s", got)
	}
}

// TestSpreadIsEven places random services on nodes with random labels. No group may have two more
// replicas of a service than a sibling group that has room. Changing the preferences afterwards
// must not move any replica.
func TestSpreadIsEven(t *testing.T) {
	labels := []string{"room", "rack", zoneLabel}
	rapid.Check(t, func(t *rapid.T) {
		m := newSim(t)
		for i := range rapid.IntRange(1, 10).Draw(t, "nodes") {
			name := fmt.Sprintf("n%d", i)
			m.join(name)
			for _, label := range labels {
				if value := rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(t, label); value != "" {
					m.label(name, label, value)
				}
			}
		}
		drawPreferences := func() []string {
			return rapid.Permutation(labels).Draw(t, "preferences")[:rapid.IntRange(0, len(labels)).Draw(t, "how many")]
		}
		services := map[string]desired.Service{}
		for i := range rapid.IntRange(1, 5).Draw(t, "services") {
			s := svc("web", "v1", rapid.IntRange(0, 20).Draw(t, "replicas"), maxPerNode(rapid.IntRange(0, 3).Draw(t, "most")), prefer(drawPreferences()...))
			if rapid.IntRange(0, 3).Draw(t, "strategy") == 0 {
				pack(&s)
			}
			name := fmt.Sprintf("app%d", i)
			services[name] = s
			m.accept(name, s)
		}
		m.plan()
		for name, s := range services {
			on := map[string]int{}
			for _, r := range m.replicas {
				if r.Deployment == name {
					on[r.Node]++
				}
			}
			by := slices.Clone(s.Placement.Preferences)
			if s.Placement.Strategy != desired.Pack {
				by = append(by, zoneLabel, "")
			}
			m.checkEven(t, slices.Sorted(maps.Keys(m.nodes)), by, on, s.Placement.MaxReplicasPerNode)
		}
		for _, name := range slices.Sorted(maps.Keys(services)) {
			s := services[name]
			s.Placement.Preferences = drawPreferences()
			m.accept(name, s)
		}
		if p := m.plan().Plan; p != nil && len(p.Create)+len(p.Stop)+len(p.Lose) > 0 {
			t.Fatalf("a replica moved because of a preference: %+v", p)
		}
	})
}

// checkEven checks that a service is spread evenly over the values of the first label, and within
// each value over the remaining labels. The label "" stands for the nodes themselves.
func (m *sim) checkEven(t *rapid.T, nodes, by []string, on map[string]int, most int) {
	if len(by) == 0 {
		return
	}
	groups := map[string][]string{}
	for _, n := range nodes {
		value := n
		if by[0] != "" {
			value = m.view.Cluster.Nodes[n].Labels[by[0]]
		}
		groups[value] = append(groups[value], n)
	}
	count, room := map[string]int{}, map[string]bool{}
	for value, members := range groups {
		for _, n := range members {
			count[value] += on[n]
			room[value] = room[value] || most == 0 || on[n] < most
		}
		m.checkEven(t, members, by[1:], on, most)
	}
	for a := range groups {
		for b := range groups {
			if room[b] && count[a] > count[b]+1 {
				t.Fatalf("spread over %q: %q has %d and %q, with room, %d: %v", by, a, count[a], b, count[b], on)
			}
		}
	}
}
