package consensus

import (
	"context"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// groupPeriodPerNonvoter sets the time between two groups of reports: 200 ms in a cluster of
// 500 nodes, and none in a cluster of only voters. Reports then cause at most about 2,500 appends per
// second, however many nodes there are.
const groupPeriodPerNonvoter = 400 * time.Microsecond

// isReport reports whether many nodes may send a kind of command at once, during a deploy or while they
// join. The leader's own commands are not grouped, because it proposes them one after another.
func isReport(kind cluster.CommandKind) bool {
	return kind == cluster.KindReportReplicas || kind == cluster.KindReportMesh || kind == cluster.KindReportVolumes
}

// grouper releases proposals in groups, so that raft replicates each group in one append. An append costs
// about 400 bytes for every follower in addition to its entries, and a group compresses well. The zero
// value is ready to use.
type grouper struct {
	mu      sync.Mutex // guards the field below
	release time.Time  // of the last group, which may be in the future
}

// wait blocks until the caller's group is released. It returns at once if the last release was at least
// a period ago.
func (g *grouper) wait(ctx context.Context, period time.Duration) {
	g.mu.Lock()
	now := time.Now()
	switch next := g.release.Add(period); {
	case !g.release.Before(now): // join the group that is waiting
	case next.After(now):
		g.release = next
	default:
		g.release = now
	}
	delay := g.release.Sub(now)
	g.mu.Unlock()
	if delay > 0 {
		wait.Sleep(ctx, delay)
	}
}
