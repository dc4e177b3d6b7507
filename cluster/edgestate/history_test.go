package edgestate

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// history makes random changes to all inputs of Cache.Build. The state may refuse a command, which is
// one more kind of log entry.
type history struct {
	*clustertest.Rig
	*rand.Rand
	view    *verified.View
	overlay []cluster.ReplicaReport
	saved   []byte // a raft snapshot
	serial  uint64
}

// Some names are prefixes of others, which must not confuse their records.
var (
	historyDeployments = []string{"a", "ab", "abc", "ac", "b"}
	historyServices    = []string{"web", "auth"}
	historyNodes       = []string{"node-1", "node-2", "node-3"}
)

func pick[T any](h *history, list ...T) (element T) {
	if len(list) == 0 {
		return element
	}
	return list[h.IntN(len(list))]
}

func newHistory(t *testing.T, seed uint64) *history {
	t.Helper()
	h := &history{Rig: edgeRig(t), Rand: rand.New(rand.NewPCG(seed, 0)), view: &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{}}}
	for range 20 {
		h.commit()
		h.addSlice()
		h.addReplica()
	}
	return h
}

// step makes one or more changes, because the feed coalesces log entries.
func (h *history) step() {
	for range pick(h, 1, 1, 1, 3) {
		pick(h,
			h.addReplica, h.addReplica, h.addReplica, h.reportReplica, h.reportReplica, h.reportReplica, h.endReplica, h.changeOverlay,
			h.addSlice, h.dropSlice, h.changeStatus, h.commit, h.beginRollout,
			pick(h, h.changeNode, h.changeMesh, h.changeCluster, h.useSnapshot, h.removeDeployment),
		)()
	}
}

// editView replaces the view with a copy. Like the verifier, it also copies the unchanged revisions.
func (h *history) editView() {
	v := *h.view
	v.Claim, v.Deployments = v.Claim+1, maps.Clone(v.Deployments)
	for name, a := range v.Deployments {
		v.Deployments[name] = new(*a)
	}
	h.view = &v
}

func (h *history) commit() {
	h.editView()
	name := pick(h, historyDeployments...)
	if a := h.view.Deployments[name]; a != nil && h.IntN(4) == 0 { // a change to trust.yaml
		a.HostGateway, a.Allowed = !a.HostGateway, pick(h, nil, []string{desired.PrivilegeMetrics})
		return
	}
	a := acceptedDeployment(name, []desired.Network{{Name: "front", Engine: "front", External: h.IntN(3) > 0, Internal: h.IntN(8) == 0}})
	a.Revision, a.Previous = signing.Hash{byte(h.view.Claim), byte(h.view.Claim >> 8), 1}, h.view.Deployments[name]
	for _, service := range historyServices[:pick(h, 1, 2, 2)] {
		spec := attached(service, pick(h, []string{"default"}, []string{"default"}, []string{"default:alias", "front"}, []string{"front"})...)
		spec.SpecHash = pick(h, "one", "two")
		spec.Container.Ports = pick(h, nil, []desired.Port{{Host: 9000}})
		a.Desired.Services = append(a.Desired.Services, spec)
	}
	if name == "b" && h.IntN(2) == 0 {
		a.Desired.Volumes = []desired.Volume{{Name: "data", Backup: &desired.VolumeBackup{BeforeUpdate: true}}}
		a.Desired.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
	}
	slices.Reverse(a.Desired.Services) // sorted by name
	for _, path := range []string{"/", "/x"}[:h.IntN(3)] {
		route := routeTo(name+".example.com", path, "web", pick[uint16](h, 80, 8080))
		route.HTTPS = h.IntN(5) == 0
		route.Auth = pick(h, nil, nil, &desired.RouteAuth{Basic: "users"},
			&desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: pick(h, historyDeployments...), Service: "auth", Port: 80}})
		a.Desired.Routes = append(a.Desired.Routes, route)
	}
	h.view.Deployments[name] = a
}

func (h *history) removeDeployment() {
	h.editView()
	delete(h.view.Deployments, pick(h, historyDeployments...))
}

func (h *history) changeCluster() {
	h.editView()
	h.view.Cluster.Metrics = pick(h, nil, &desired.Metrics{Port: 7081})
	h.view.Cluster.Nodes = pick(h, nil, nil, map[string]desired.NodeSettings{pick(h, historyNodes...): {Ingress: new(h.IntN(2) == 0)}})
}

// changeStatus marks a revision as converged or as rolled back.
func (h *history) changeStatus() {
	name := pick(h, historyDeployments...)
	a := h.view.Deployments[name]
	if a == nil || a.Previous == nil {
		h.Apply(&cluster.ApplyPlan{DropDeployments: []string{name}})
		return
	}
	status := pick(h,
		cluster.DeploymentStatus{Converged: a.Revision}, cluster.DeploymentStatus{Converged: a.Previous.Revision},
		cluster.DeploymentStatus{Converged: a.Previous.Revision, RolledBack: a.Revision},
	)
	status.Name = name
	h.Apply(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{status}})
}

// beginRollout sets the specs that deployment b rolls out, which starts or ends a wait for a backup.
func (h *history) beginRollout() {
	plan := &cluster.ApplyPlan{Volumes: []cluster.Volume{{Node: "node-1", DockerName: "jaco_b_data", State: cluster.VolumePresent, HasData: true}}}
	for _, service := range historyServices {
		plan.Services = append(plan.Services, cluster.Service{
			Deployment: "b", Name: service, NextSerial: h.serial + 1, Rollout: cluster.Rollout{State: cluster.RolloutProgressing, SpecHash: pick(h, "one", "two")},
		})
	}
	h.Apply(plan)
}

func (h *history) changeNode() {
	n, _ := h.State.Read().Node(pick(h, historyNodes...))
	n.State, n.Version = pick(h, cluster.NodeReady, cluster.NodeReady, cluster.NodeSuspect, cluster.NodeDown), pick(h, "v1", "v0")
	h.Apply(&cluster.UpdateNode{Node: n})
	if h.IntN(20) == 0 {
		h.Apply(&cluster.RemoveNode{Name: "node-3"})
	}
}

func (h *history) changeMesh() {
	h.Apply(&cluster.ReportMesh{Node: pick(h, historyNodes...), PublicKey: [32]byte{9, byte(h.IntN(256))}, Port: 51820, Mode: "kernel", Clean: h.Index})
}

// useSnapshot saves a raft snapshot, or loads the last one, which moves the state back.
func (h *history) useSnapshot() {
	var buffer bytes.Buffer
	var err error
	if h.saved == nil || h.IntN(2) == 0 {
		err = h.State.Save(&buffer)
		h.saved = buffer.Bytes()
	} else {
		err = h.State.Load(bytes.NewReader(h.saved))
	}
	if err != nil {
		h.T.Fatal(err)
	}
}

// subnet returns the subnet that a network has on a node, if it has one. The deployment "" stands for
// the shared network.
func subnet(node, deployment string) cluster.Slice {
	network := "jaco_" + deployment + "_default"
	if deployment == "" {
		network = "front"
	}
	return clustertest.Slice(node, network, 3, fmt.Sprintf("10.32.%d.%d/28", 16*slices.Index(historyNodes, node)+1, 16*(1+slices.Index(historyDeployments, deployment))))
}

func (h *history) addSlice() {
	h.Apply(&cluster.ApplyPlan{Slices: []cluster.Slice{subnet(pick(h, historyNodes...), pick(h, "", pick(h, historyDeployments...), pick(h, historyDeployments...)))}})
}

func (h *history) dropSlice() {
	s := pick(h, h.State.Read().Slices()...)
	h.Apply(&cluster.ApplyPlan{DropSlices: []cluster.SliceKey{{Network: s.Network, Node: s.Node, Serial: s.Serial}}})
}

func (h *history) addReplica() {
	h.serial++
	r := cluster.Replica{
		Deployment: pick(h, historyDeployments...), Service: pick(h, "web", "web", "auth"), Slot: 1 + h.IntN(3), Serial: h.serial,
		Node: pick(h, historyNodes...), Revision: signing.Hash{1}, SpecHash: pick(h, "one", "two"), Phase: cluster.Assigned,
	}
	r.ID = cluster.ReplicaID("0123456789abcdef", r.Deployment, r.Service, r.Slot, r.Serial)
	h.Apply(&cluster.ApplyPlan{Services: []cluster.Service{{Deployment: r.Deployment, Name: r.Service, NextSerial: h.serial + 1}}, Create: []cluster.Replica{r}})
	if h.IntN(2) == 0 {
		h.Apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{h.report(&r)}})
	}
}

// report returns a random report. Its addresses may be in subnets that do not exist yet.
func (h *history) report(r *cluster.Replica) cluster.ReplicaReport {
	addresses := map[string]netip.Addr{}
	for _, deployment := range []string{r.Deployment, ""}[:pick(h, 1, 1, 2)] {
		s := subnet(pick(h, r.Node, r.Node, r.Node, "node-2"), deployment)
		addresses[s.Network] = addressAfter(s.Prefix.Addr(), 2+h.IntN(10))
	}
	return cluster.ReplicaReport{
		ID: r.ID, ContainerID: "c-" + r.ID, Addresses: cluster.NewNetworkAddresses(addresses),
		Phase: pick(h, cluster.Running, cluster.Healthy, cluster.Healthy, cluster.Unhealthy, cluster.Stopping, cluster.Failed),
		Ports: pick(h, cluster.PortState{}, cluster.PortState{Reported: true, Open: "80", Closed: "8080"}, cluster.PortState{Reported: true, Open: "8080"}),
	}
}

func (h *history) reportReplica() {
	if r := pick(h, h.State.Read().Replicas()...); r.ID != "" {
		h.Apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{h.report(&r)}})
	}
}

func (h *history) endReplica() {
	for _, r := range h.State.Read().Replicas() {
		if r.Phase.Final() {
			h.Apply(&cluster.ApplyPlan{Remove: []string{r.ID}})
		}
	}
	ids := []string{pick(h, h.State.Read().Replicas()...).ID}
	h.Apply(pick(h, &cluster.ApplyPlan{Stop: ids}, &cluster.ApplyPlan{Lose: ids}))
}

func (h *history) changeOverlay() {
	h.overlay = nil
	if r := pick(h, h.State.Read().Replicas()...); r.ID != "" {
		h.overlay = append(h.overlay, h.report(&r))
	}
}
