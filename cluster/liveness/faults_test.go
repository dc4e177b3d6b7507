package liveness

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

func TestNodeThatCatchesUp(t *testing.T) {
	s := newLiveSim(t, "n1", "n2", "n3")
	s.changeHeartbeat("n3", func(hb *Heartbeat) { hb.Refusal, hb.CatchingUp = "waiting for the cluster's log", true })
	s.run(3 * time.Second)
	if n := s.members["n3"]; n.State != cluster.NodeNotReady || n.Reason != "catching up with the raft log" {
		t.Errorf("n3 is %s: %s", n.State, n.Reason)
	}
}

func TestNodeWithFullDiskStaysReady(t *testing.T) {
	s := newLiveSim(t, "n1", "n2", "n3")
	hb := s.beats["n3"]
	hb.DiskFull, hb.Reason, hb.SentAt = true, "no space left on device", s.now
	s.tracker.RecordHeartbeat(hb, s.now)
	updates := s.tracker.Assess(s.now, s.list()).Updates
	if len(updates) != 1 || updates[0].State != cluster.NodeReady || updates[0].Cause != cluster.NodeDiskFull {
		t.Errorf("want n3 to be Ready with the cause %s, got %+v", cluster.NodeDiskFull, updates)
	}
}

func TestCloneAtSameAddressIsNotReady(t *testing.T) {
	s := newLiveSim(t, "n1", "n2", "n3")
	for i := range uint32(6) {
		s.changeHeartbeat("n3", func(hb *Heartbeat) { hb.Instance = 1 + i%2 })
		s.run(time.Second)
	}
	if n := s.members["n3"]; n.State != cluster.NodeNotReady || !strings.Contains(n.Reason, "two machines") {
		t.Errorf("while both machines send heartbeats, n3 is %s: %s", n.State, n.Reason)
	}
	s.run(clonedFor + time.Second)
	if n := s.members["n3"]; n.State != cluster.NodeReady {
		t.Errorf("after the copy was switched off, n3 is %s: %s", n.State, n.Reason)
	}
}
