package node

import (
	"context"
	"fmt"
	"sync"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jacod/node/execaudit"
)

// auditExecs writes each docker exec into this node's containers to the audit log, until ctx ends.
func (m *member) auditExecs(ctx context.Context) error {
	watcher, ok := m.engine.(engine.ExecWatcher)
	if !ok {
		return nil
	}
	queue := execaudit.Open(execaudit.Config{
		Directory: m.config.DataDir, Cluster: m.info.Cluster, Node: m.info.Node, Record: m.recordExecs, Now: m.clock, Log: m.logger,
		Jitter: m.machine.Random,
	})
	var sender sync.WaitGroup
	sender.Go(func() { queue.Run(ctx) })
	watcher.WatchExecs(ctx, queue.Add)
	sender.Wait()
	return nil
}

// recordExecs proposes events about docker exec. It fails while an older node could be the leader,
// because that node would refuse the event type.
func (m *member) recordExecs(ctx context.Context, events []cluster.Event) error {
	if m.state.Read().Format() < cluster.FormatRelease3 {
		return fmt.Errorf("%w: the events wait until all nodes are upgraded", cluster.ErrFormat)
	}
	return m.raftLog.RecordEvents(ctx, events)
}
