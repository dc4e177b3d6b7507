package node

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/node/logs"
	"github.com/jaco-sh/jaco/cmd/jacod/node/metrics"
)

// usageMeter is implemented by engines that report a container's resource usage.
type usageMeter interface {
	Usage(ctx context.Context, id string) (cpu time.Duration, memory int64, err error)
}

// usageSampleTimeout bounds one round of usage sampling.
const usageSampleTimeout = 20 * time.Second

// recordUsage samples the usage of this node's replicas and routes every minute until ctx ends.
func (m *member) recordUsage(ctx context.Context) error {
	for {
		now := m.clock()
		if !wait.Sleep(ctx, now.Truncate(time.Minute).Add(time.Minute).Sub(now)) {
			return nil
		}
		m.sampleUsage(ctx)
	}
}

// sampleUsage takes one sample. A source that does not respond leaves a gap in its series.
func (m *member) sampleUsage(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, usageSampleTimeout)
	defer cancel()
	if meter, able := m.engine.(usageMeter); able {
		for _, r := range m.state.Read().ReplicasOnNode(m.info.Node) {
			if r.ContainerID == "" || r.Phase.Final() {
				continue
			}
			if cpu, memory, err := meter.Usage(ctx, r.ContainerID); err == nil {
				m.usage.AddReplicaSample(&r, m.clock(), cpu, memory)
			}
		}
	}
	if families, err := metrics.EdgeGatherer(m.config.Edge.Socket).Gather(); err == nil && len(families) > 0 {
		m.usage.AddEdgeSample(m.info.Node, m.clock(), families)
	}
	m.usage.Prune(m.clock())
}

// Usage implements rpc.Log. It merges the usage records of all nodes.
func (a controlService) Usage(ctx context.Context, deployment string) (*status.Usage, error) {
	m := a.member
	usage := m.usage.ForDeployment(deployment)
	var mu sync.Mutex // guards usage
	var group errgroup.Group
	for _, node := range m.state.Read().Nodes() {
		if node.Name == m.info.Node {
			continue
		}
		group.Go(func() error {
			theirs, err := m.peers.Usage(ctx, node.Name, deployment)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				usage.Missing = append(usage.Missing, node.Name)
				return nil
			}
			usage.Replicas, usage.Routes = append(usage.Replicas, theirs.Replicas...), append(usage.Routes, theirs.Routes...)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	logs.SortUsage(usage)
	return usage, ctx.Err()
}

// Usage implements rpc.PeerData.
func (n peerService) Usage(_ context.Context, deployment string) (*status.Usage, error) {
	return n.member.usage.ForDeployment(deployment), nil
}
