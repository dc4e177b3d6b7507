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
	"github.com/jaco-sh/jaco/desired"
)

// simData models the contents of volumes as a count of writes.
type simData struct {
	holds map[string]int // by VolumeKey
	acked map[string]int // by engine name: the writes that were acknowledged to clients
}

// write makes every container write to its volumes. It returns an error if a container does not see
// all earlier writes, which means that its copy is stale, incomplete or empty.
func (d *simData) write(m *sim) error {
	for id, node := range m.containers {
		r := m.replicas[id]
		if r == nil || !r.Phase.Live() {
			continue
		}
		for _, engine := range m.view.EngineVolumes(r) {
			key := cluster.VolumeKey(node, engine)
			if d.holds[key] != d.acked[engine] {
				return fmt.Errorf("%s on %s finds only %d of %d writes in %s", id, node, d.holds[key], d.acked[engine], engine)
			}
			d.holds[key]++
			d.acked[engine]++
		}
	}
	return nil
}

// copy simulates the nodes' part of a volume move. It reports whether anything changed.
func (d *simData) copy(m *sim, fails func() bool) bool {
	busy := false
	for _, key := range slices.Sorted(maps.Keys(m.volumes.records)) {
		v := m.volumes.records[key]
		if !v.IsFollowing() || v.Step == cluster.CopyReady || v.Step == cluster.CopyWhole ||
			m.nodes[v.Node].State != cluster.NodeReady || m.nodes[v.Source].State != cluster.NodeReady {
			continue
		}
		next, problem := cluster.CopyReady, ""
		if v.Step == cluster.CopyLast {
			if d.writes(m, v.Source, v.DockerName) {
				continue
			}
			next = cluster.CopyWhole
		}
		if fails() {
			next, problem = cluster.CopyRuns, "the disk has no room for the copy"
		} else {
			d.holds[key], m.volumes.disks[key] = d.holds[cluster.VolumeKey(v.Source, v.DockerName)], true
		}
		if v.Step == next && v.Problem == problem {
			continue
		}
		m.index++
		changed := *v
		changed.Step, changed.SteppedAt, changed.Problem, changed.ModifyIndex = next, m.now, problem, m.index
		m.volumes.records[key] = &changed
		busy = true
	}
	return busy
}

// writes reports whether a container on a node can write to a volume.
func (d *simData) writes(m *sim, node, engine string) bool {
	for id, at := range m.containers {
		if r := m.replicas[id]; at == node && (r == nil || strings.Contains(strings.Join(m.view.EngineVolumes(r), " "), engine)) {
			return true
		}
	}
	return false
}

func never() bool { return false }

// settleData runs the simulation until it is idle, with clients that write continuously.
func (m *sim) settleData(d *simData) error {
	for range 500 {
		_, busy := m.round()
		busy = d.copy(m, never) || busy
		if err := d.write(m); err != nil {
			return err
		}
		if !busy {
			return nil
		}
	}
	return fmt.Errorf("the cluster did not become idle:\n%s", m.log.String())
}

func newDataSim(t failer, nodes ...string) (*sim, *simData) {
	m := newSim(t, nodes...)
	return m, &simData{holds: map[string]int{}, acked: map[string]int{}}
}

// TestDataMoves moves all volumes of a group of services to another node and back.
func TestDataMoves(t *testing.T) {
	m, d := newDataSim(t, "n1", "n2", "n3")
	to := func(node string) {
		m.accept("shop", svc("db", "v1", 1, volume("data"), volume("wal")), svc("backup", "v1", 1, readOnly("data")))
		m.options("shop", desired.Volume{Name: "data", Node: node}, desired.Volume{Name: "wal", Node: node})
	}
	for _, node := range []string{"n2", "n3", "n2", "n1", "n1", "n2"} {
		to(node)
		if err := m.settleData(d); err != nil {
			t.Fatal(err)
		}
		if got, want := strings.Join(m.places(), " "), "shop/backup.1@"+node+" shop/db.1@"+node; got != want && got != "shop/db.1@"+node+" shop/backup.1@"+node {
			t.Fatalf("got %s, want %s: %s\n%s", got, want, m.reasonOf("shop/db"), m.log.String())
		}
	}
	states := map[cluster.VolumeState]int{}
	for _, v := range m.volumes.records {
		states[v.State]++
	}
	if states[cluster.VolumePresent] != 2 || states[cluster.VolumeSuperseded] != 4 {
		t.Errorf("got %v", states)
	}
	// A re-created cluster knows only the generations of the copies.
	clear(m.replicas)
	clear(m.containers)
	clear(m.services)
	for key, v := range m.volumes.records {
		m.volumes.records[key] = &cluster.Volume{
			Node: v.Node, DockerName: v.DockerName, Service: "db", Slot: 1, State: cluster.VolumePresent, HasData: true, ModifyIndex: m.index,
			VolumeCopy: cluster.VolumeCopy{Generation: v.Generation},
		}
	}
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	if len(m.places()) != 2 {
		t.Errorf("got %v: %s", m.places(), m.reasonOf("shop/db"))
	}
}

// TestGenerationAfterRecovery checks that a move does not reuse a generation of the lost log.
func TestGenerationAfterRecovery(t *testing.T) {
	next := func(recovered time.Time) uint64 {
		volumes := &volumeSet{in: &Input{Era: cluster.Era{Since: recovered, Recovered: !recovered.IsZero()}}}
		return volumes.nextGeneration()
	}
	first := time.Unix(2e9, 0)
	if none, one, two := next(time.Time{}), next(first), next(first.Add(time.Minute)); none != 1 || one < 1e6 || two < one+1000 {
		t.Errorf("the first generation is %d, after a recovery %d, and after another recovery from the same state %d", none, one, two)
	}
}

// TestDataDoesNotMove checks that a blocked move reports its cause and keeps the service running.
func TestDataDoesNotMove(t *testing.T) {
	tests := map[string]struct {
		change func(m *sim)
		want   string
	}{
		"no such node":            {func(m *sim) { m.options("shop", desired.Volume{Name: "data", Node: "n9"}) }, "volume jaco_shop_data cannot move to node n9: that node is not a cluster member"},
		"the target node is down": {func(m *sim) { m.node("n2", cluster.NodeDown) }, "that node is down"},
		"placement": {func(m *sim) {
			m.view.Deployments["shop"].Desired.Services[0].Placement.Constraints = []desired.Constraint{{Key: "node.hostname", Value: "n2"}}
		}, "the placement rules of service db exclude that node"},
		"the target node has its own data": {func(m *sim) {
			m.found("n2", "jaco_shop_data", "db", 1)
			m.volumes.records[cluster.VolumeKey("n2", "jaco_shop_data")].HasData = true
		}, "that node already has a copy of jaco_shop_data"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m, d := newDataSim(t, "n1", "n2")
			m.accept("shop", svc("db", "v1", 1, volume("data")))
			m.options("shop", desired.Volume{Name: "data", Node: "n1"})
			if err := m.settleData(d); err != nil {
				t.Fatal(err)
			}
			m.options("shop", desired.Volume{Name: "data", Node: "n2"})
			tt.change(m)
			if err := m.settleData(d); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(m.reasonOf("shop/db"), tt.want) || strings.Join(m.places(), " ") != "shop/db.1@n1" {
				t.Errorf("got %q, and %v", m.reasonOf("shop/db"), m.places())
			}
		})
	}
}

// TestMoveOntoUnusedCopy moves a volume to a node that has an unused copy from an abandoned start.
func TestMoveOntoUnusedCopy(t *testing.T) {
	m, d := newDataSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.options("shop", desired.Volume{Name: "data", Node: "n1"})
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	m.found("n2", "jaco_shop_data", "db", 1)
	m.options("shop", desired.Volume{Name: "data", Node: "n2"})
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	if strings.Join(m.places(), " ") != "shop/db.1@n2" {
		t.Errorf("got %v: %s", m.places(), m.reasonOf("shop/db"))
	}
}

// TestMoveOntoSupersededUnusedCopy moves a volume twice. The first move supersedes the unused copy
// on the target of the second. That copy may be overwritten unless a lost replica could have
// written to it.
func TestMoveOntoSupersededUnusedCopy(t *testing.T) {
	for written, want := range map[bool]string{false: "shop/db.1@n3", true: "shop/db.1@n2"} {
		m, d := newDataSim(t, "n1", "n2", "n3")
		m.accept("shop", svc("db", "v1", 1, volume("data")))
		for _, node := range []string{"n1", "n2", "n3"} {
			m.options("shop", desired.Volume{Name: "data", Node: node})
			if node == "n2" {
				m.found("n3", "jaco_shop_data", "db", 1)
				m.volumes.records[cluster.VolumeKey("n3", "jaco_shop_data")].Lineage = cluster.Lineage{Origin: cluster.OriginEmpty, Written: written}
			}
			if err := m.settleData(d); err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Join(m.places(), " "); got != want {
			t.Errorf("written %t: got %s, want %s: %s", written, got, want, m.reasonOf("shop/db"))
		}
	}
}

// TestMovesLoseNoWrites requests random moves while nodes and copy passes fail. No write may be
// lost, and the data must end up on the node that x-jaco-node names.
func TestMovesLoseNoWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := []string{"n1", "n2", "n3"}
		m, d := newDataSim(t, nodes...)
		name := func() string { return rapid.SampledFrom(nodes).Draw(t, "node") }
		target := ""
		accept := func(version string) {
			m.accept("shop", svc("db", version, 1, volume("data")))
			m.options("shop", desired.Volume{Name: "data", Node: target})
		}
		accept("v1")
		for range rapid.IntRange(5, 80).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "what") {
			case 0:
				target = rapid.SampledFrom([]string{"", "n1", "n2", "n3"}).Draw(t, "target")
				accept(rapid.SampledFrom([]string{"v1", "v2"}).Draw(t, "version"))
			case 1:
				m.node(name(), rapid.SampledFrom([]cluster.NodeState{cluster.NodeReady, cluster.NodeReady, cluster.NodeSuspect, cluster.NodeDown}).Draw(t, "state"))
			case 2:
				m.now = m.now.Add(time.Duration(rapid.IntRange(1, 900).Draw(t, "seconds")) * time.Second)
			default:
				m.round()
				d.copy(m, func() bool { return rapid.IntRange(0, 3).Draw(t, "fails") == 0 })
			}
			if err := d.write(m); err != nil {
				t.Fatalf("%v\n%s", err, m.log.String())
			}
		}
		for _, n := range nodes {
			m.node(n, cluster.NodeReady)
		}
		if err := m.settleData(d); err != nil {
			t.Fatal(err)
		}
		if got := m.places(); len(got) != 1 || target != "" && got[0] != "shop/db.1@"+target {
			t.Fatalf("got %v, want it on %q: %s\n%s", got, target, m.reasonOf("shop/db"), m.log.String())
		}
	})
}

func TestMoveOffFullDisk(t *testing.T) {
	m, d := newDataSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.options("shop", desired.Volume{Name: "data", Node: "n1"})
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	m.nodes["n1"].Cause = cluster.NodeDiskFull
	m.accept("shop", svc("db", "v1", 1, volume("data")), svc("web", "v1", 2))
	m.options("shop", desired.Volume{Name: "data", Node: "n2"})
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(m.places(), " "); got != "shop/db.1@n2 shop/web.1@n2 shop/web.2@n2" {
		t.Errorf("got %s: %s", got, m.reasonOf("shop/db"))
	}
}

func TestFullDiskKeepsTheOldReplica(t *testing.T) {
	m, d := newDataSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	old := m.get(t, "shop", "db", 1)
	m.nodes[old.Node].Cause = cluster.NodeDiskFull
	m.accept("shop", svc("db", "v2", 1, volume("data")))
	m.settle(20)
	if why := m.reasonOf("shop/db"); old.Stop || !strings.Contains(why, "is full") {
		t.Fatalf("the old replica is stopped: %t; reason: %s", old.Stop, why)
	}
	m.nodes[old.Node].Cause = ""
	if err := m.settleData(d); err != nil || m.get(t, "shop", "db", 1).ID == old.ID {
		t.Errorf("the update did not continue: %v", err)
	}
}

// TestFirstMoveOfImportedVolume checks how often a service starts when its volume stops being external and moves.
func TestFirstMoveOfImportedVolume(t *testing.T) {
	for name, c := range map[string]struct {
		image, node string
		want        []string // the nodes of the new replicas
	}{
		"move":               {"v1", "n2", []string{"n2"}},
		"move and new image": {"v2", "n2", []string{"n1", "n2"}},
		"no move":            {"v1", "n1", []string{"n1"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.found("n1", "old_data", "db", 1)
			m.accept("shop", svc("db", "v1", 1, volume("data")))
			m.options("shop", desired.Volume{Name: "data", Engine: "old_data", External: true, Home: "n1"})
			m.settled(t)
			seen := map[string]bool{m.get(t, "shop", "db", 1).ID: true}

			managed := svc("db", c.image, 1, volume("data"))
			managed.SpecHash += "-managed"
			m.accept("shop", managed)
			m.options("shop", desired.Volume{Name: "data", Engine: "old_data", Node: c.node})
			var started []string
			data := &simData{holds: map[string]int{}, acked: map[string]int{}}
			for round := range 100 {
				m.round()
				if round > 20 { // the copy takes a while
					data.copy(m, never)
				}
				if r := m.get(t, "shop", "db", 1); !seen[r.ID] {
					seen[r.ID], started = true, append(started, r.Node)
				}
			}
			if r := m.get(t, "shop", "db", 1); !slices.Equal(started, c.want) || r.SpecHash != managed.SpecHash || !r.Phase.Live() {
				t.Errorf("started on %v, want %v; the last replica is %+v", started, c.want, r)
			}
		})
	}
}
