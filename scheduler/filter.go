package scheduler

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired"
)

// refusal is the reason why a node cannot take a replica. The zero value means that it can.
type refusal struct {
	kind refusalKind
	at   int // index of the constraint or port that failed, or the node's stateOrder
}

// refusalKind identifies a placement filter. The filters run in this order, with permanent causes
// before temporary ones, and only the first refusal is reported.
type refusalKind int

const (
	fits refusalKind = iota
	refusedPin
	refusedData
	refusedLeftover
	refusedCopy
	refusedConstraint
	refusedHosts
	refusedHostAddress
	refusedNetworkPath
	refusedMemory
	refusedCPU
	refusedState
	refusedRevision
	refusedMesh
	refusedAddresses
	refusedWireGuardPort
	refusedDNSAddress
	refusedPort
	refusedMax
)

// filterNode runs the placement filters on the i-th node and returns the first refusal.
func (pl *placer) filterNode(q *request, i int) refusal {
	n := &pl.nodes.all[i]
	if q.pin != "" && q.pin != n.name {
		return refusal{kind: refusedPin}
	}
	if n.removed { // checked early, because fixing any other cause would not help
		return refusal{kind: refusedState, at: n.stateOrder()}
	}
	if d := pl.volumes.conflictingCopy(q, n); d != nil && d.isLeftover() {
		return refusal{kind: refusedLeftover}
	} else if d != nil && d.IsCopy() {
		return refusal{kind: refusedCopy}
	} else if d != nil {
		return refusal{kind: refusedData}
	}
	if !q.admits(i) {
		return fixedRefusal(q.spec, n)
	}
	if pl.paths.lacksNetworkPath(q.service, n.name) {
		return refusal{kind: refusedNetworkPath}
	}
	if r := capacityRefusal(q, n); r.kind != fits {
		return r
	}
	if r := colocationRefusal(q, n); r.kind != fits {
		return r
	}
	if n.status != nodeActive && !q.staysOn(n) {
		return refusal{kind: refusedState, at: n.stateOrder()}
	}
	if slices.Contains(q.full, n.name) {
		return refusal{kind: refusedState, at: orderDiskFull}
	}
	if q.spec == q.service.spec && pl.images.refusedRevision(q.service, n.name) {
		return refusal{kind: refusedRevision}
	}
	if r := meshRefusal(q, n); r.kind != fits {
		return r
	}
	if r := meshPortRefusal(q, n); r.kind != fits {
		return r
	}
	if r := portRefusal(q, n); r.kind != fits {
		return r
	}
	return maxRefusal(q, n)
}

// fixedRefusal checks a node against the spec's placement constraints, list of hosts and published addresses.
// Only a commit or a new address can change the result.
func fixedRefusal(spec *desired.Service, n *node) refusal {
	for i, c := range spec.Placement.Constraints {
		if !c.Allows(n.name, n.labels) {
			return refusal{kind: refusedConstraint, at: i}
		}
	}
	if spec.Placement.Strategy == desired.Hosts && !slices.Contains(spec.Placement.Hosts, n.name) {
		return refusal{kind: refusedHosts}
	}
	if i := n.foreignPort(spec); i >= 0 {
		return refusal{kind: refusedHostAddress, at: i}
	}
	return refusal{}
}

func portsClash(a, b desired.Port) bool {
	return a.Host == b.Host && a.Protocol == b.Protocol &&
		(a.HostIP == b.HostIP || anyAddress(a.HostIP) || anyAddress(b.HostIP))
}

func anyAddress(ip string) bool { return ip == "" || ip == "0.0.0.0" || ip == "::" }

// maxRefusal refuses a node that already has max_replicas_per_node replicas of the service. The
// replica that is being replaced does not count.
func maxRefusal(q *request, n *node) refusal {
	limit := q.spec.Placement.MaxReplicasPerNode
	if limit == 0 {
		return refusal{}
	}
	here := n.serviceReplicas
	if q.leaving != nil && q.leaving.Node == n.name {
		here--
	}
	if here >= limit {
		return refusal{kind: refusedMax}
	}
	return refusal{}
}

// describeRefusals summarises why the nodes cannot take the replica. The last parameter names a
// node to leave out, or is "". Each node is counted under the first filter that rejects it. Node
// states are listed first, because they may resolve without intervention.
func (pl *placer) describeRefusals(q *request, but string) string {
	counts := map[refusal]int{}
	for i := range pl.nodes.all {
		if pl.nodes.all[i].name == but {
			continue
		}
		r := pl.filterNode(q, i)
		if r.kind != fits && (r.kind != refusedPin || q.slot != nil && q.slot.home != nil) {
			counts[r]++
		}
	}
	kinds := make([]refusal, 0, len(counts))
	for r := range counts {
		kinds = append(kinds, r)
	}
	slices.SortFunc(kinds, func(a, b refusal) int {
		return cmp.Or(falseFirst(a.kind != refusedState, b.kind != refusedState), cmp.Compare(a.kind, b.kind), cmp.Compare(a.at, b.at))
	})
	parts := make([]string, 0, len(kinds))
	for _, r := range kinds {
		parts = append(parts, countOf(counts[r], "node")+" "+describeRefusal(q.spec, r, counts[r]))
	}
	if len(parts) == 0 {
		return "no node is available"
	}
	text := strings.Join(parts, ", ")
	if counts[refusal{kind: refusedAddresses}] > 0 {
		text += ": " + pl.mesh.firstError
	}
	return text
}

// describeRefusal describes why nodes cannot take a replica. The text completes a sentence that
// starts with "1 node" or "2 nodes".
func describeRefusal(spec *desired.Service, r refusal, nodes int) string {
	is, has := "is", "has"
	if nodes != 1 {
		is, has = "are", "have"
	}
	switch r.kind {
	case refusedPin:
		return is + " not the node of the replica's volume"
	case refusedData:
		return has + " a different copy of the volume (x-jaco-shared lets replicas share one copy)"
	case refusedLeftover:
		return has + " a copy that was given up but not removed (remove it with docker volume rm)"
	case refusedCopy:
		return has + " a superseded or incomplete copy of the volume (see jaco status volumes)"
	case refusedConstraint:
		return is + " excluded by the constraint " + describeConstraint(spec.Placement.Constraints[r.at])
	case refusedHosts:
		return is + " not listed in the service's hosts"
	case refusedHostAddress:
		return is + " without the published address " + spec.Container.Ports[r.at].HostIP
	case refusedNetworkPath:
		return has + " not mounted the network file system of the service's host path (mount it, then restart jacod on the node)"
	case refusedMemory:
		return has + " too little unreserved memory (the replica needs " + display.ExactSize(spec.Container.Resources.MemoryReservation) + ")"
	case refusedCPU:
		cores := float64(spec.Container.Resources.CPUReservation) / 1e9
		return has + " too little unreserved CPU (the replica needs " + strconv.FormatFloat(cores, 'g', -1, 64) + ")"
	case refusedState:
		return is + " " + refusalStates()[r.at]
	case refusedRevision:
		return has + " not accepted this revision (see jaco status nodes)"
	case refusedMesh:
		return is + " not in the mesh yet"
	case refusedAddresses:
		return has + " no free network address"
	case refusedWireGuardPort, refusedDNSAddress:
		return has + " " + describeMeshPort(r.kind, spec.Container.Ports[r.at])
	case refusedPort:
		port := spec.Container.Ports[r.at]
		return fmt.Sprintf("%s host port %d/%s in use", has, port.Host, port.Protocol)
	case refusedMax:
		return fmt.Sprintf("%s reached max_replicas_per_node (%d)", has, spec.Placement.MaxReplicasPerNode)
	default:
		return has + " room"
	}
}

// describeConstraint formats a constraint as in a compose file.
func describeConstraint(c desired.Constraint) string {
	if c.Equal {
		return c.Key + "==" + c.Value
	}
	return c.Key + "!=" + c.Value
}

// dnsPort is the port of the DNS server on each network's gateway.
const dnsPort = 53

// meshPortRefusal refuses a node whose mesh uses one of the spec's host ports. Publishing the port
// would divert the node's WireGuard traffic, or the DNS queries of a network.
func meshPortRefusal(q *request, n *node) refusal {
	if n.meshNode == nil {
		return refusal{}
	}
	for i, port := range q.spec.Container.Ports {
		if port.Host != 0 && port.Host == n.meshNode.Port && port.Protocol == "udp" {
			return refusal{kind: refusedWireGuardPort, at: i}
		}
		if port.Host != dnsPort {
			continue
		}
		address, _ := netip.ParseAddr(port.HostIP) // an invalid address is in no block
		if slices.ContainsFunc(n.meshNode.Blocks, func(block netip.Prefix) bool { return block.Contains(address.Unmap()) }) {
			return refusal{kind: refusedDNSAddress, at: i}
		}
	}
	return refusal{}
}

// describeMeshPort describes a refusal by meshPortRefusal. The text follows "1 node has".
func describeMeshPort(kind refusalKind, port desired.Port) string {
	if kind == refusedDNSAddress {
		return fmt.Sprintf("%s in the cluster's address pool (publish port %d on a LAN address of the node)", port.HostIP, port.Host)
	}
	return fmt.Sprintf("JACO's WireGuard on port %d/udp (to move it, set wireguard.port in the node's jacod.yaml, "+
		"open that port to the other nodes, and restart jacod-edge)", port.Host)
}
