package liveness

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// chainA has ten entries, whose hashes consist of the letter a.
type chainA struct{}

func (chainA) AuditHead() cluster.AuditHead {
	return cluster.AuditHead{Number: 10, Hash: [32]byte{'a'}}
}

func (chainA) CompareAudit(head cluster.AuditHead) cluster.ChainMatch {
	switch {
	case head.Number == 0 || head.Number > 10:
		return cluster.ChainUnknown
	case head.Hash[0] == 'a':
		return cluster.ChainSame
	}
	return cluster.ChainDiffers
}

func TestDiverged(t *testing.T) {
	head := func(letter byte, number uint64) LastHeartbeat {
		return LastHeartbeat{Heartbeat: Heartbeat{Audit: AuditHead{Number: number, Hash: bytes.Repeat([]byte{letter}, 32)}}}
	}
	type heard = map[string]LastHeartbeat
	for name, test := range map[string]struct {
		heard heard
		want  string
	}{
		"all agree":                       {heard{"n2": head('a', 10), "n3": head('a', 9)}, ""},
		"a follower differs":              {heard{"n2": head('a', 10), "n3": head('b', 9)}, "n3"},
		"a worker differs":                {heard{"n2": head('a', 10), "w1": head('b', 10)}, "w1"},
		"the leader differs":              {heard{"n2": head('b', 10), "n3": head('b', 10)}, "n1"},
		"all differ":                      {heard{"n2": head('b', 10), "n3": head('c', 10)}, ""},
		"the third voter is silent":       {heard{"n2": head('b', 10)}, ""},
		"the third voter is too old":      {heard{"n2": head('b', 10), "n3": {}}, ""},
		"the third voter has not reached": {heard{"n2": head('b', 10), "n3": head('a', 9)}, ""},
		"workers lie":                     {heard{"w1": head('b', 10), "w2": head('b', 10), "n2": head('b', 10)}, ""},
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(Diverged("n1", chainA{}, []string{"n1", "n2", "n3"}, test.heard))), " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRepairedNodeIgnoresOldDivergence(t *testing.T) {
	head := func(letter byte, number uint64) AuditHead {
		return AuditHead{Number: number, Hash: bytes.Repeat([]byte{letter}, 32)}
	}
	listed := Divergence{"diverged": head('a', 9), "repaired": head('b', 9), "repairing": head('b', 11)}
	for _, node := range []string{"diverged", "repaired", "repairing", "unlisted"} {
		if got, want := listed.Concerns(node, chainA{}), node == "diverged"; got != want {
			t.Errorf("Concerns(%q) = %v, want %v", node, got, want)
		}
	}
}

func TestTwoProcessesOfOneNode(t *testing.T) {
	config, at := DefaultConfig(), time.Now()
	config.Self = "n1"
	m, err := NewMonitor(config, at)
	if err != nil {
		t.Fatal(err)
	}
	for i, beat := range []struct {
		instance uint32
		after    time.Duration
		cloned   bool
	}{{1, 0, false}, {2, time.Second, false}, {3, time.Second, false}, {2, time.Second, true}, {2, time.Second, true}, {2, clonedFor, false}} {
		at = at.Add(beat.after)
		m.RecordHeartbeat(Heartbeat{Node: "n2", Instance: beat.instance}, at)
		if fault := m.LastHeartbeats(at)["n2"].Fault; (fault == faultCloned) != beat.cloned {
			t.Errorf("heartbeat %d: the fault is %q", i, fault)
		}
	}
}
