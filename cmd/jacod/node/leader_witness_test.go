package node

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// witnessedCluster is the leader and the view that the node n1 knows.
type witnessedCluster struct {
	path    string
	view    verified.View
	changed wait.Signal

	mu     sync.Mutex // guards leader
	leader string
}

func newWitnessedCluster(t *testing.T, channels ...desired.Channel) *witnessedCluster {
	c := &witnessedCluster{path: filepath.Join(t.TempDir(), leaderSeenFile)}
	c.view.Cluster.Notifications = &desired.Notifications{Channels: channels}
	return c
}

func (c *witnessedCluster) View() *verified.View           { return &c.view }
func (c *witnessedCluster) Changed() <-chan struct{}       { return nil }
func (c *witnessedCluster) LeaderChanged() <-chan struct{} { return c.changed.Changed() }

func (c *witnessedCluster) Leader() (name, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader, ""
}

// lead makes a node the leader, or none for "", and lets some time pass.
func (c *witnessedCluster) lead(name string, period time.Duration) {
	c.mu.Lock()
	c.leader = name
	c.mu.Unlock()
	c.changed.Broadcast()
	synctest.Wait()
	<-time.After(period)
	synctest.Wait()
}

// boot starts a witness, which runs until its power is cut.
func (c *witnessedCluster) boot(t *testing.T) (w *leaderWitness, cutPower func()) {
	c.lead("", 0)
	w = &leaderWitness{node: "n1", path: c.path, leaders: c, views: c, clock: time.Now,
		logger: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { check(t, w.run(ctx)) })
	synctest.Wait()
	return w, func() {
		cancel()
		running.Wait()
	}
}

func TestGapAfterPowerCut(t *testing.T) {
	for off, isReported := range map[time.Duration]bool{5 * time.Second: false, 45 * time.Second: true,
		3 * time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			c := newWitnessedCluster(t, desired.Channel{Name: "ops"})
			w, cutPower := c.boot(t)
			c.lead("n1", time.Hour+7*time.Second)
			if gap := w.takeGap(); !gap.From.IsZero() {
				t.Errorf("the first start has the gap %+v", gap)
			}
			cutPower()
			<-time.After(off)
			w, cutPower = c.boot(t)
			defer cutPower()
			c.lead("n1", 0)
			gap := w.takeGap()
			excess := gap.Until.Sub(gap.From) - off
			isWrong := excess < 0 || excess > leaderSeenInterval
			if gap.From.IsZero() == isReported || isReported && isWrong {
				t.Errorf("after %s without power, the gap is %+v", off, gap)
			}
			if again := w.takeGap(); !again.From.IsZero() {
				t.Errorf("the next term gets the gap %+v", again)
			}
		})
	}
}

func TestGapOnlyIfTheClusterHadNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newWitnessedCluster(t)
		w, cutPower := c.boot(t)
		defer cutPower()
		c.lead("n2", time.Minute)
		if c.lead("", 5*time.Second); w.isLeaderless() {
			t.Error("an election counts as a lasting lack of a leader")
		}
		if c.lead("", time.Minute); !w.isLeaderless() {
			t.Error("a minute without a leader does not count")
		}
		c.lead("n2", time.Second)
		c.lead("n1", time.Minute)
		if gap := w.takeGap(); !gap.From.IsZero() {
			t.Errorf("only this node was cut off, and the gap is %+v", gap)
		}
		c.lead("", 2*time.Minute)
		c.lead("n1", 0)
		if gap := w.takeGap(); gap.Until.Sub(gap.From) != 2*time.Minute {
			t.Errorf("after two minutes without a quorum, the gap is %+v", gap)
		}
		if _, err := os.Stat(c.path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a cluster without channels has the file: %v", err)
		}
	})
}
