package outcomes

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// Deployment is the name of the only deployment.
const Deployment = "shop"

const (
	composeFile = `services:
  web: {image: "web:1", deploy: {replicas: 1}}
  db: {image: "db:1", volumes: ["data:/data"], deploy: {replicas: 1}}
volumes: {data: {}}
`
	routesFile = "routes: [{domain: shop.example.com, service: web, port: 80, tls: \"off\"}]\n"
)

// World is a cluster with the real compiler, scheduler and state machine. Only the nodes' reports and the verifier's view
// are simulated. The leader n1 runs the replicas, and n2 is a second ingress node.
type World struct {
	t     testing.TB
	state *cluster.State
	view  *verified.View
	now   time.Time
	// adjust changes the soft state, in which both nodes are otherwise up to date and without a fault.
	adjust  func(*diagnosis.Soft)
	traffic []traffic.Summary // of the leader
	// unreadable is an image that fails from now on, because it cannot read its data.
	unreadable string
}

func newWorld(t testing.TB) *World {
	t.Helper()
	settings, err := desired.ParseCluster([]byte("backup: {targets: {main: {path: /backups}}}\nnodes: {n2: {availability: drain}}\n"))
	if err != nil {
		t.Fatal(err)
	}
	w := &World{
		t:      t,
		state:  cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments()),
		view:   &verified.View{Deployments: map[string]*verified.Accepted{}, Cluster: *settings, Rules: cluster.RulesOf(cluster.FormatNewest)},
		now:    time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC),
		adjust: func(*diagnosis.Soft) {},
	}
	repo := cluster.Repo{URL: "/srv/fleet.git", Branch: "main"}
	w.apply(&cluster.InitCluster{
		Meta: cluster.Meta{ID: "0123456789abcdef", Name: "jaco", CA: []byte("ca"), Anchor: signing.Hash{1}, Repo: repo},
		Node: node("n1", cluster.NodeReady),
	})
	w.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	w.apply(&cluster.UpdateNode{Node: node("n2", cluster.NodeReady)})
	for i, name := range []string{"n1", "n2"} {
		w.apply(&cluster.ReportMesh{Node: name, PublicKey: [32]byte{1, byte(i)}, Port: 51820, Mode: "kernel"})
		w.apply(&cluster.ReportVolumes{Node: name, Complete: true})
	}
	w.push()
	return w
}

func node(name string, state cluster.NodeState) cluster.Node {
	return cluster.Node{Name: name, Address: name + ":7000", State: state, CPU: 4e9, Memory: 8 << 30}
}

func (w *World) apply(c cluster.Command) {
	w.t.Helper()
	w.now = w.now.Add(100 * time.Millisecond)
	data, err := cluster.Encode(cluster.Entry{Time: w.now, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: c})
	if err == nil {
		err = w.state.Apply(w.state.Read().Index()+1, data).Err
	}
	if err != nil {
		w.t.Fatalf("apply %s: %v", c.Kind(), err)
	}
}

// commit advances the view to a new commit, and returns it.
func (w *World) commit() signing.Hash {
	w.apply(&cluster.ReportVolumes{Node: "n1"})
	w.view.Claim++
	w.view.ClaimIndex = w.state.Read().Index()
	w.view.Commit = signing.Hash{byte(w.view.Claim)}
	return w.view.Commit
}

// accept accepts the first files with the given pairs of replacements.
func (w *World) accept(pairs ...string) {
	w.t.Helper()
	replace := strings.NewReplacer(pairs...).Replace
	files := fstest.MapFS{"compose.yaml": {Data: []byte(replace(composeFile))}, "jaco.yaml": {Data: []byte(replace(routesFile))}}
	compiled, err := desired.CompileWith(files, Deployment, "deployments/"+Deployment, desired.Options{Ungated: true})
	if err != nil {
		w.t.Fatal(err)
	}
	revision := w.commit()
	w.view.Deployments[Deployment] = &verified.Accepted{
		Name: Deployment, Revision: revision, Claim: w.view.Claim, ClaimIndex: w.view.ClaimIndex, Rules: w.view.Rules,
		Previous: w.view.Deployments[Deployment], Desired: compiled,
	}
}

// push is like accept, and runs the scheduler until it has nothing left to do.
func (w *World) push(pairs ...string) {
	w.accept(pairs...)
	w.settle()
}

func (w *World) settle() {
	w.t.Helper()
	w.runFor(365 * 24 * time.Hour)
}

// runFor runs the scheduler until it has nothing left to do within a period.
func (w *World) runFor(period time.Duration) {
	w.t.Helper()
	end := w.now.Add(period)
	for range 300 {
		result := scheduler.Compute(scheduler.InputOf(w.state.Read(), w.view, w.now))
		switch {
		case result.Plan != nil:
			w.apply(result.Plan)
		case w.reportReplica():
		case result.Wake.IsZero(), result.Wake.After(end):
			return
		default:
			w.now = result.Wake
		}
	}
	w.t.Fatal("the scheduler does not settle")
}

// reportReplica starts or stops one replica, and reports whether there was one. An image with the tag "crash" fails.
func (w *World) reportReplica() bool {
	for _, r := range w.state.Read().Replicas() {
		report := cluster.ReplicaReport{ID: r.ID, ContainerID: "c" + r.ID, StartedAt: w.now}
		spec, _ := w.view.Spec(Deployment, r.Service, r.SpecHash)
		switch {
		case r.Phase.Final(), r.Phase.Live() && !r.Stop:
			continue
		case r.Stop:
			report.Phase = cluster.Stopped
		case strings.HasSuffix(spec.Container.Image, ":crash"), spec.Container.Image == w.unreadable:
			report.Phase, report.ExitCode = cluster.Failed, 1
		default:
			w.start(&r, &report)
		}
		w.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}})
		return true
	}
	return false
}

func (w *World) start(r *cluster.Replica, report *cluster.ReplicaReport) {
	for _, v := range w.state.Read().Volumes() {
		if v.State == cluster.VolumePlanned && slices.Contains(w.view.EngineVolumes(r), v.DockerName) {
			w.apply(&cluster.ReportVolumes{Node: r.Node, Volumes: []cluster.VolumeReport{{DockerName: v.DockerName}}})
		}
	}
	slice := w.state.Read().Slices()[0]
	address := slice.Prefix.Addr().Next().Next()
	for range slices.Index([]string{"db", "worker"}, r.Service) + 1 {
		address = address.Next()
	}
	report.Addresses = cluster.NewNetworkAddresses(map[string]netip.Addr{slice.Network: address})
	report.Phase, report.NoHealthcheck, report.ImageDigest = cluster.Running, true, "x@sha256:"+strings.Repeat("a", 64)
	report.Ports = cluster.PortState{Reported: true, Open: "80"}
}

func (w *World) record() cluster.DeploymentStatus {
	s, _ := w.state.Read().DeploymentStatus(Deployment)
	return s
}

// withdraw deploys a release, and stores the record of a rollback tag.
func (w *World) withdraw() {
	w.t.Helper()
	w.push("web:1", "web:2")
	w.rollBack(signing.RollbackOptions{})
}

// rollBack stores the record of a tag that returns to the newest release, and runs the scheduler.
func (w *World) rollBack(options signing.RollbackOptions) {
	w.t.Helper()
	rollbacks := verified.Rollbacks{View: w.view, Status: w.record(), Nodes: w.state.Read().Nodes(), Volumes: w.state.Read().Volumes()}
	rollbacks.Options = options
	back, err := rollbacks.To(rollbacks.Releases()[0])
	if err != nil {
		w.t.Fatal(err)
	}
	back.Failure = "requested by alice"
	w.apply(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{back}})
	w.settle()
}

// View returns the verifier's view.
func (w *World) View() *verified.View { return w.view }

// Input returns the input of the status on n1.
func (w *World) Input() diagnosis.Input {
	snapshot := w.state.Read()
	leader := &liveness.LeaderStatus{Leader: "n1", Index: snapshot.Index(), Nodes: map[string]liveness.LastHeartbeat{}}
	for _, name := range []string{"n1", "n2"} {
		leader.Nodes[name] = liveness.LastHeartbeat{Heartbeat: liveness.Heartbeat{
			Node: name, Index: snapshot.Index(), Claim: w.view.Claim, Format: cluster.FormatNewest, Ready: true,
			Traffic: &edgestate.TrafficStatus{Index: snapshot.Index(), Claim: w.view.Claim},
			Mesh: &edgestate.MeshStatus{
				Mode: "kernel", Firewall: edgestate.FirewallStatus{Ready: true}, Ingress: &edgestate.IngressStatus{Ready: true, Ports: []uint16{80, 443}},
			},
		}}
	}
	leader.Traffic = w.traffic
	soft := diagnosis.Soft{Node: "n1", Leader: "n1", Quorum: true, FromLeader: leader}
	w.adjust(&soft)
	return diagnosis.Input{Snapshot: snapshot, View: w.view, Now: w.now, Soft: soft}
}

// Status returns the status on n1.
func (w *World) Status() *status.Status { return scheduler.Status(w.Input()) }
