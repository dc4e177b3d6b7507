package node

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/node/fence"
)

const (
	// resumeCheckInterval is the time between two readings of the clock.
	resumeCheckInterval = 10 * time.Second
	// resumeGap is the time between two readings above which the machine counts as resumed.
	resumeGap = 3 * resumeCheckInterval
)

// replayGuard keeps a machine that was restored from a snapshot from repeating a one-off command. The restore erases
// every record of the command, so the only evidence is that the machine has booted, or that its clock has jumped
// because the snapshot included memory. The guard therefore refuses all tags from before either event. A restart of
// jacod is no such event.
//
// Without /proc/uptime, the guard refuses nothing. It is safe for concurrent use.
type replayGuard struct {
	node  string
	proc  fs.FS
	clock func() time.Time

	mu       sync.Mutex // guards the fields below
	lastRead time.Time  // the clock's last reading, without its monotonic part
	// resumedAt is the uptime at the last resume, or 0. Unlike a time of day, it stays valid if the clock is set back.
	resumedAt time.Duration
}

func newReplayGuard(node string, proc fs.FS, clock func() time.Time) *replayGuard {
	return &replayGuard{node: node, proc: proc, clock: clock, lastRead: clock().Round(0)}
}

// run watches the clock until ctx ends.
func (g *replayGuard) run(ctx context.Context) error {
	for wait.Sleep(ctx, resumeCheckInterval) {
		g.runningSince()
	}
	return nil
}

// runningSince returns the time of the machine's last boot or resume, or zero if it is unknown.
func (g *replayGuard) runningSince() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.clock().Round(0)
	uptime, known := fence.Uptime(g.proc)
	if !known {
		return time.Time{}
	}
	if now.Sub(g.lastRead) > resumeGap {
		g.resumedAt = uptime
	}
	g.lastRead = now
	return now.Add(g.resumedAt - uptime).Truncate(time.Second) // git dates have no fractions
}

// check returns an error if a tag was signed before the machine's last boot or resume.
func (g *replayGuard) check(signed time.Time) error {
	if since := g.runningSince(); signed.Before(since) {
		return fmt.Errorf("check whether the command took effect, then sign a new tag: node %s booted or resumed at %s, after the tag was signed, "+
			"and may have been restored from a snapshot", g.node, since.UTC().Format(time.RFC3339))
	}
	return nil
}

// approvedAt returns the date of the newest tag that counted for a command. The command cannot have run earlier.
func approvedAt(request *cluster.TagRequest, approvals []cluster.TagRequest, counted []cluster.RunID) time.Time {
	newest := request.SignedAt
	for _, approval := range approvals {
		if slices.Contains(counted, approval.ID) && approval.SignedAt.After(newest) {
			newest = approval.SignedAt
		}
	}
	return newest
}
