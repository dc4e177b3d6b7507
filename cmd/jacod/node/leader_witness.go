package node

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/notify"
	"github.com/jaco-sh/jaco/cluster/verified"
)

const (
	// leaderSeenFile is a file in the data directory, whose modification time is when this node last had a leader.
	leaderSeenFile     = "leader-seen"
	leaderSeenInterval = 10 * time.Second
	// electionSlack is how long a node may be without a leader before its status says that the health is unknown.
	electionSlack = 10 * time.Second
	// minGap is the shortest time without a leader that is reported. A restart of jacod takes less.
	minGap = 30 * time.Second
)

// viewSource provides the desired state that this node has accepted.
type viewSource interface {
	View() *verified.View
	Changed() <-chan struct{}
}

// leaderWitness knows since when this node has had no leader, even after a power cut. The raft log cannot tell that,
// because an idle cluster does not write to it. The witness keeps its file only if a channel can get the result.
type leaderWitness struct {
	node    string
	path    string
	leaders leaderSource
	views   viewSource
	clock   func() time.Time
	logger  *slog.Logger

	mu        sync.Mutex // guards the fields below
	isLoaded  bool
	hasLeader bool
	lostAt    time.Time  // zero if unknown
	gap       notify.Gap // the time without a leader that this node's election has ended, or zero
}

// run follows the leadership until ctx ends.
func (w *leaderWitness) run(ctx context.Context) error {
	wasFailing := false
	for {
		changed, viewChanged := w.leaders.LeaderChanged(), w.views.Changed()
		var due <-chan time.Time
		if view := w.views.View(); w.observe() && view != nil {
			settings := view.Cluster.Notifications
			isWanted := settings != nil && len(settings.Channels) > 0
			err := w.store(isWanted)
			if err != nil && !wasFailing {
				w.logger.Warn("cannot store when this node last had a leader", "error", err)
			}
			wasFailing = err != nil
			if isWanted {
				due = time.After(leaderSeenInterval)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-viewChanged:
		case <-due:
		}
	}
}

// store sets the file's time to now, or removes the file.
func (w *leaderWitness) store(isWanted bool) error {
	var err error
	if isWanted {
		err = os.Chtimes(w.path, time.Time{}, w.clock())
	} else {
		err = os.Remove(w.path)
	}
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case isWanted:
		return os.WriteFile(w.path, nil, 0o600)
	}
	return nil
}

// observe processes a change of the leader, and reports whether there is a leader.
func (w *leaderWitness) observe() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isLoaded {
		w.isLoaded = true
		if info, err := os.Stat(w.path); err == nil {
			w.lostAt = info.ModTime()
		}
	}
	leader, _ := w.leaders.Leader()
	switch now := w.clock(); {
	case leader == "" && w.hasLeader:
		w.lostAt = now
		w.gap = notify.Gap{}
	case leader == w.node && !w.hasLeader:
		// A node that was only cut off has missed entries, so it cannot win an election before it has followed a leader.
		if !w.lostAt.IsZero() && now.Sub(w.lostAt) >= minGap {
			w.gap = notify.Gap{From: w.lostAt, Until: now}
		}
	}
	w.hasLeader = leader != ""
	return w.hasLeader
}

// takeGap returns the time without a leader that this node's election has ended, once. It is zero for a short time.
func (w *leaderWitness) takeGap() notify.Gap {
	w.observe()
	w.mu.Lock()
	defer w.mu.Unlock()
	gap := w.gap
	w.gap = notify.Gap{}
	return gap
}

// isLeaderless reports whether this node has had no leader for longer than an election takes.
func (w *leaderWitness) isLeaderless() bool {
	hasLeader := w.observe()
	w.mu.Lock()
	defer w.mu.Unlock()
	return !hasLeader && w.clock().Sub(w.lostAt) > electionSlack
}
