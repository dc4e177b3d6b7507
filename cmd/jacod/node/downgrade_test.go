package node

import (
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// TestProposalsFitTheFormat checks that every way to propose typed fields works before and after
// cluster.FormatRelease3, and stores the fields only in that format.
func TestProposalsFitTheFormat(t *testing.T) {
	m, stop := openStores(t, filepath.Join(unpackData(t), "data"))
	defer stop()
	ctx := t.Context()
	timing := cluster.ClaimTiming{Claim: 1, Timely: true}
	sent := cluster.Notification{Receiver: "ops", Subject: "drift", Value: "1"}
	for _, format := range []uint32{cluster.FormatRelease1, cluster.FormatRelease3} {
		check(t, m.raftLog.ProposeAsLeader(ctx, &cluster.SetFormat{Format: format}))
		before := m.state.Read().AuditHead().Number

		node, _ := m.state.Read().Node(m.info.Node)
		node.Cause = cluster.NodeStopping
		check(t, m.raftLog.ProposeAsLeader(ctx, &cluster.UpdateNode{Node: node}))
		check(t, m.raftLog.RecordEvents(ctx, []cluster.Event{{Type: cluster.EventLeaderMisbehaviour, Timing: timing, Message: timing.Message()}}))
		_, err := m.raftLog.RecordAsLeader(ctx, []cluster.Event{{Type: cluster.EventNotified, Notification: sent, Message: sent.Message()}})
		check(t, err)
		for range 2 { // the second call finds the event of the first
			check(t, m.recovery.recordRecovered(ctx, &datadir.Recovery{Epoch: uint64(format), Operator: "root"}, nil))
		}

		count := 0
		for e, err := range m.state.Read().AuditEntries(false) {
			check(t, err)
			if e.Number <= before {
				continue
			}
			count++
			entry, err := cluster.Decode(e.Received)
			check(t, err)
			if got := cluster.FormatOf(entry.Command); (got > cluster.FormatRelease1) != (format > cluster.FormatRelease1) {
				t.Errorf("in format %d, the stored command %+v has format %d", format, entry.Command, got)
			}
		}
		if count != 4 {
			t.Errorf("format %d: got %d audit entries, want 4", format, count)
		}
	}
}
