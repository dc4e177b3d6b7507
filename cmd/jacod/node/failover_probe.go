package node

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// lostProbeInterval is the interval for probing a Down node that has volumes with failover
	// enabled. After fastLostProbeRounds rounds, the interval becomes slowLostProbeInterval. A
	// failover that has not started by then is waiting for something other than the probes.
	lostProbeInterval     = 5 * time.Second
	slowLostProbeInterval = time.Minute
	fastLostProbeRounds   = 120
)

// silences returns the probe results for the Down nodes that probeLostNodes has checked. The
// scheduler uses them to decide on failovers.
func (t *term) silences() map[string]liveness.Silence {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unreachable.All()
}

// lostWithData lists the Down nodes that a failover may have to replace. Such a node has a volume
// with failover enabled (cluster.Volume.Fenced). In addition, one of these conditions holds:
//   - The node's copy of the volume is the live copy, which services use.
//   - The node still has replicas that have not ended.
func (t *term) lostWithData() []string {
	snapshot, lost := t.member.state.Read(), map[string]bool{}
	for _, n := range snapshot.Nodes() {
		if n.State != cluster.NodeDown {
			continue
		}
		active := slices.ContainsFunc(snapshot.ReplicasOnNode(n.Name), func(r cluster.Replica) bool { return !r.Phase.Final() })
		if slices.ContainsFunc(snapshot.VolumesOnNode(n.Name), func(v cluster.Volume) bool { return v.Fenced && (v.PinsService() || active) }) {
			lost[n.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(lost))
}

// probeLostNodes probes whether the machines of the nodes in lostWithData are reachable. It sleeps
// while that list is empty.
func (t *term) probeLostNodes(ctx context.Context) error {
	for looks := 0; ; looks++ {
		changed := t.member.state.Changed()
		lost := t.lostWithData()
		for _, node := range lost {
			record, _ := t.member.state.Read().Node(node)
			unanswered := t.member.machineUnreachable(ctx, node) && !answersOverMesh(t.member.feed.Mesh(), record)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			t.mu.Lock()
			t.unreachable.RecordProbe(node, !unanswered, time.Now())
			t.mu.Unlock()
		}
		if len(lost) > 0 {
			wait.Wake(t.replan)
			delay := lostProbeInterval
			if looks >= fastLostProbeRounds {
				delay = slowLostProbeInterval
			}
			if !wait.Sleep(ctx, delay) {
				return ctx.Err()
			}
			continue
		}
		looks = 0
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// answersOverMesh reports whether a node replied to this node's last mesh probe, and that probe was sent after the node went
// Down. A hung jacod looks like a dead machine once its queue of unaccepted connections is full, but the mesh still replies.
func answersOverMesh(own *edgestate.MeshStatus, down cluster.Node) bool {
	return own != nil && own.PeersAt > down.Since.Unix() &&
		slices.ContainsFunc(own.Peers, func(p edgestate.PeerStatus) bool { return p.Node == down.Name && p.TunnelWorks() })
}

// machineUnreachable reports whether the machine at a node's address does not respond at all. A
// running machine accepts or refuses a TCP connection, even if its jacod hangs or is stopped. Only
// a timeout or "host unreachable" counts. Any other dial error may be a local problem.
func (m *member) machineUnreachable(ctx context.Context, node string) bool {
	address := ""
	for _, peer := range m.roster.members() {
		if peer.Name == node {
			address = peer.Address
		}
	}
	if address == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	connection, err := m.machine.Dial(ctx, "tcp", address)
	if err == nil {
		connection.Close()
		return false
	}
	return isHostDown(err)
}

// isHostDown reports whether a dial error is a timeout or an unreachable host.
func isHostDown(err error) bool {
	networkError, ok := errors.AsType[net.Error](err)
	return ok && networkError.Timeout() || errors.Is(err, syscall.EHOSTUNREACH)
}
