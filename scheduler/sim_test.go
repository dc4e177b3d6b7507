package scheduler

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

var update = flag.Bool("update", false, "rewrite the golden files")

const gib = 1 << 30

var epoch = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// failer is implemented by both testing.T and rapid.T.
type failer interface {
	Fatalf(format string, args ...any)
}

// sim is a simulated cluster. It has a real state machine (see simstate_test.go), and agents that
// advance each replica by one phase at a time.
type sim struct {
	t        failer
	now      time.Time
	state    *cluster.State
	index    uint64 // of the last log entry
	view     *verified.View
	nodes    map[string]*cluster.Node
	replicas map[string]*cluster.Replica
	services map[string]*cluster.Service
	statuses map[string]*cluster.DeploymentStatus
	// fate sets the behaviour of replicas, by spec hash or replica ID. Replicas without an entry
	// start and keep running.
	fate map[string]fate
	// containers maps the ID of each replica with a running container to its node. An unreachable
	// agent does not change its containers until it returns.
	containers map[string]string
	addresses  map[string]cluster.NetworkAddresses // of the containers
	pause      time.Time                           // the end of the mass-loss pause
	mesh       simMesh
	volumes    simVolumes
	paths      map[string]cluster.PathContent // by HostPath.Key; nil if the nodes check no paths
	dropped    uint64                         // index of the last plan that dropped a service; IDs cannot recur before that
	serials    map[string]uint64              // the serials that dropped services had reached
	timestamps timestampCorrector
	images     map[string]*liveness.PrefetchStatus
	pressure   map[string]liveness.Pressure
	silences   map[string]liveness.Silence
	canaries   map[cluster.ServiceKey]traffic.Canary
	elected    time.Time
	backups    []cluster.Backup
	results    []cluster.BackupResult
	noSpace    func(*cluster.Replica) bool // whether the replica's node has no disk space for it; may be nil
	gap        Gap
	created    []string // the specs of all created replicas
	requests   []cluster.TagRequest
	emitted    []cluster.Event // the events of all plans
	log        strings.Builder
}

// fate is how the replicas of a spec behave.
type fate string

const (
	crashes         fate = "crashes"  // Failed out of Starting
	turnsUnhealthy  fate = "sickens"  // Unhealthy instead of Healthy
	hangs           fate = "hangs"    // stays Running without a healthcheck result
	succeedsF       fate = "succeeds" // runs once and exits with code 0
	exitsAfterStart fate = "falls"    // Failed right after Running
	rejected        fate = "rejected" // refused by its node
)

// newSim returns a cluster of ready nodes without deployments.
func newSim(t failer, nodes ...string) *sim {
	m := &sim{t: t,
		now: epoch, nodes: map[string]*cluster.Node{}, replicas: map[string]*cluster.Replica{},
		services: map[string]*cluster.Service{}, statuses: map[string]*cluster.DeploymentStatus{},
		fate: map[string]fate{}, containers: map[string]string{}, addresses: map[string]cluster.NetworkAddresses{},
		serials: map[string]uint64{}, volumes: newSimVolumes(), mesh: simMesh{pool: cluster.DefaultPool(), nodes: map[string]*cluster.MeshNode{}},
		view: &verified.View{
			Rules:       signing.RulesNewest,
			Deployments: map[string]*verified.Accepted{},
			Cluster:     desired.Cluster{Nodes: map[string]desired.NodeSettings{}, NoRebalance: true},
		},
	}
	m.storeEdits()
	for _, name := range nodes {
		m.mustEarlier(&cluster.UpdateNode{Node: readyNode(name)})
	}
	return m
}

func readyNode(name string) cluster.Node {
	return cluster.Node{Name: name, Address: name + ":7000", State: cluster.NodeReady, CPU: 4e9, Memory: 8 * gib}
}

func (m *sim) node(name string, state cluster.NodeState) {
	n := *m.nodes[name]
	n.State, n.Address = state, name+":7000"
	m.must(&cluster.UpdateNode{Node: n})
}

func (m *sim) label(node, key, value string) {
	labels := map[string]string{key: value}
	settings := m.view.Cluster.Nodes[node]
	maps.Copy(labels, settings.Labels)
	labels[key] = value
	settings.Labels = labels
	m.view.Cluster.Nodes[node] = settings
}

// accept adds a new revision of a deployment with these services to the view.
func (m *sim) accept(name string, services ...desired.Service) signing.Hash {
	m.view.Claim++
	var rev signing.Hash
	rev[0], rev[1] = byte(m.view.Claim>>8), byte(m.view.Claim)
	rev[2] = 0xc0
	a := &verified.Accepted{Name: name, Revision: rev, Claim: m.view.Claim, Rules: m.view.Rules}
	a.Desired = &desired.Deployment{Name: name}
	if old := m.view.Deployments[name]; old != nil {
		previous := *old // keeps its own Previous
		a.Previous = &previous
	}
	a.Desired.Services = slices.SortedFunc(slices.Values(services), func(a, b desired.Service) int { return strings.Compare(a.Name, b.Name) })
	m.view.Deployments[name] = a
	return rev
}

func (m *sim) input() Input {
	m.joinMesh()
	m.volumes.takeInventories(m)
	m.checkPaths()
	m.storeEdits()
	in := inputOf(m.state.Read(), new(workspace), m.view, m.now, &m.timestamps)
	in.Index = m.dropped // serials start at 1, which keeps the transcripts readable
	in.MassLossUntil, in.Images, in.Pressure, in.Gap, in.Silences = m.pause, m.images, m.pressure, m.gap, m.silences
	in.Backups, in.BackupResults, in.Canaries = m.backups, m.results, m.canaries
	in.ComparingSince = m.elected
	return in
}

// plan computes and applies one plan.
func (m *sim) plan() Result {
	r := Compute(m.input())
	m.emitted = append(m.emitted, r.Events...)
	if r.Plan != nil {
		if err := m.apply(r.Plan); err != nil {
			m.t.Fatalf("the plan cannot be applied: %v\n%s", err, r)
		}
		if len(r.Events) > 0 {
			m.mustApplyEntry(&cluster.RecordEvents{Events: r.Events}, m.now)
		}
	}
	return r
}

// report sets a replica's phase as its node would.
func (m *sim) report(r *cluster.Replica, phase cluster.Phase, reason string, exit int) {
	report := cluster.ReplicaReport{Phase: phase, Reason: reason, ExitCode: exit}
	if phase.Live() {
		spec, _ := m.spec(r.Deployment, r.Service, r.SpecHash)
		report.Addresses, report.NoHealthcheck = m.connect(r, spec), !cluster.HasHealthcheck(spec)
		if r.StartedAt.IsZero() {
			report.StartedAt = m.now
			m.writePaths(r)
		}
		m.containers[r.ID], m.addresses[r.ID] = r.Node, report.Addresses
	}
	if phase.Final() {
		delete(m.containers, r.ID)
	}
	m.sendReport(r, report)
}

// advance moves r to its next phase if it has one and its node is Ready.
func (m *sim) advance(r *cluster.Replica) bool {
	if r.Phase.Final() || m.nodes[r.Node] == nil || m.nodes[r.Node].State != cluster.NodeReady {
		return false
	}
	if m.noSpace != nil && r.StartedAt.IsZero() && m.noSpace(r) {
		return m.reportNoSpace(r)
	}
	if r.Stop {
		switch {
		case r.StoppedAsUnhealthy():
			m.sendReport(r, cluster.ReplicaReport{Phase: cluster.Stopped, Reason: r.Reason, ReasonCode: r.ReasonCode})
		case r.Phase == cluster.Stopping:
			m.report(r, cluster.Stopped, "", 0)
		default:
			m.report(r, cluster.Stopping, "", 0)
		}
		return true
	}
	f, own := m.fate[r.ID]
	if !own {
		f = m.fate[r.SpecHash]
	}
	spec, _ := m.spec(r.Deployment, r.Service, r.SpecHash)
	switch r.Phase {
	case cluster.Assigned:
		if f == rejected {
			m.report(r, cluster.Rejected, "no such spec is accepted", 0)
		} else {
			m.report(r, cluster.Preparing, "", 0)
		}
	case cluster.Preparing:
		if !m.volumes.mount(m, r, spec) {
			return false
		}
		m.report(r, cluster.Starting, "", 0)
	case cluster.Starting:
		if f == crashes {
			m.report(r, cluster.Failed, "no such image", 0)
		} else {
			m.report(r, cluster.Running, "", 0)
		}
	case cluster.Running:
		switch {
		case f == exitsAfterStart:
			m.report(r, cluster.Failed, "panic: out of luck", 2)
		case f == succeedsF:
			m.report(r, cluster.Failed, "", 0)
		case f == hangs || spec == nil || !cluster.HasHealthcheck(spec):
			return false
		case f == turnsUnhealthy:
			m.report(r, cluster.Unhealthy, "connection refused", 0)
		default:
			m.report(r, cluster.Healthy, "", 0)
		}
	case cluster.Unhealthy:
		if f == turnsUnhealthy {
			return false
		}
		m.report(r, cluster.Healthy, "", 0)
	default:
		return false
	}
	return true
}

// round applies one plan and advances every replica by one phase. It reports whether anything
// changed. If nothing did, the time jumps to the next wake-up.
func (m *sim) round() (Result, bool) {
	r := m.plan()
	busy := r.Plan != nil
	for _, id := range m.byAge() {
		if m.advance(m.replicas[id]) {
			busy = true
		}
	}
	busy = m.sweep() || busy
	if !busy && !r.Wake.IsZero() {
		m.now = r.Wake
		return r, true
	}
	m.now = m.now.Add(100 * time.Millisecond)
	return r, busy
}

// settle runs at most the given number of rounds, until the cluster is idle and has no wake-up
// pending. It writes the plans to m.log.
func (m *sim) settle(rounds int) bool {
	for range rounds {
		at := m.now
		r, busy := m.round()
		if r.Plan != nil {
			fmt.Fprintf(&m.log, "-- %s\n%s", at.Format("15:04:05.0"), r)
		}
		if !busy {
			return true
		}
	}
	return false
}

// byAge returns the IDs of the replicas in a deterministic order.
func (m *sim) byAge() []string {
	ids := slices.Collect(maps.Keys(m.replicas))
	slices.SortFunc(ids, func(a, b string) int {
		x, y := m.replicas[a], m.replicas[b]
		return strings.Compare(fmt.Sprintf("%s/%s %06d", x.Deployment, x.Service, x.Serial),
			fmt.Sprintf("%s/%s %06d", y.Deployment, y.Service, y.Serial))
	})
	return ids
}

// get returns the newest replica of a slot.
func (m *sim) get(t *testing.T, deployment, service string, slot int) *cluster.Replica {
	t.Helper()
	var newest *cluster.Replica
	for _, r := range m.replicas {
		if r.Deployment == deployment && r.Service == service && r.Slot == slot && (newest == nil || r.Serial > newest.Serial) {
			newest = r
		}
	}
	if newest == nil {
		t.Fatalf("no replica in slot %d of %s/%s", slot, deployment, service)
	}
	return newest
}

// show writes the running replicas to m.log.
func (m *sim) show(title string) {
	fmt.Fprintf(&m.log, "== %s\n", title)
	for _, id := range m.byAge() {
		r := m.replicas[id]
		stop := ""
		if r.Stop {
			stop = " stop"
		}
		fmt.Fprintf(&m.log, "   %s/%s.%d#%d %s %.8s %s%s\n", r.Deployment, r.Service, r.Slot, r.Serial, r.Node, r.SpecHash, r.Phase, stop)
	}
	for _, k := range slices.Sorted(maps.Keys(m.services)) {
		s := m.services[k]
		fmt.Fprintf(&m.log, "   %s rollout=%q failures=%d reason=%q\n", k, s.Rollout.State, s.Rollout.Failures, s.Reason)
	}
	for _, h := range Health(m.input()) {
		fmt.Fprintf(&m.log, "   %s is %s: %s\n", h.Deployment, h.State, h.Reason)
	}
}

// golden compares m.log with testdata/<name>.golden.
func (m *sim) golden(t *testing.T, name string) {
	t.Helper()
	compareGolden(t, name, m.log.String())
}

// compareGolden compares got with testdata/<name>.golden.
func compareGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
		t.Errorf("%s (-want +got), -update rewrites it:\n%s", path, diff)
	}
}

func shuffle(in *Input, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	r.Shuffle(len(in.Nodes), func(i, j int) { in.Nodes[i], in.Nodes[j] = in.Nodes[j], in.Nodes[i] })
	r.Shuffle(len(in.Replicas), func(i, j int) { in.Replicas[i], in.Replicas[j] = in.Replicas[j], in.Replicas[i] })
	in.Slices = slices.Clone(in.Slices)
	r.Shuffle(len(in.HostPaths), func(i, j int) { in.HostPaths[i], in.HostPaths[j] = in.HostPaths[j], in.HostPaths[i] })
	r.Shuffle(len(in.Mesh), func(i, j int) { in.Mesh[i], in.Mesh[j] = in.Mesh[j], in.Mesh[i] })
	r.Shuffle(len(in.Slices), func(i, j int) { in.Slices[i], in.Slices[j] = in.Slices[j], in.Slices[i] })
	r.Shuffle(len(in.Services), func(i, j int) { in.Services[i], in.Services[j] = in.Services[j], in.Services[i] })
	r.Shuffle(len(in.Deployments), func(i, j int) { in.Deployments[i], in.Deployments[j] = in.Deployments[j], in.Deployments[i] })
}
