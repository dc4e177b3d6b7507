//go:build !race

// This test runs kopia; see bootstrap_restore_test.go.

package node

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// fillSegments writes audit entries until the node has that many audit segments. The first entries
// are large and incompressible, so that the oldest segment is most of the history.
func (n *testNode) fillSegments(t *testing.T, count int) {
	t.Helper()
	m := n.daemon.member.Load()
	var writers errgroup.Group
	for range 32 {
		writers.Go(func() (err error) {
			for s := m.state.Read(); err == nil && len(s.Segments()) < count; s = m.state.Read() {
				event := cluster.Event{Type: cluster.EventDriftCorrected}
				for s.AuditHead().Number < 900 && len(event.Message) < 500 {
					event.Message += rand.Text()
				}
				err = m.raftLog.ProposeAsLeader(t.Context(), &cluster.RecordEvents{Events: []cluster.Event{event}})
			}
			return err
		})
	}
	check(t, writers.Wait())
}

func (n *testNode) segmentFiles(t *testing.T) []string {
	t.Helper()
	return rig.Must[[]string](t)(filepath.Glob(filepath.Join(n.config.DataDir, datadir.AuditDirectory, "*.zst")))
}

// saveState backs up the node's state.
func (n *testNode) saveState(t *testing.T, to archive.Place) (saved archive.Snapshot, err error) {
	t.Helper()
	m := n.daemon.member.Load()
	err = stateKeeper{m}.Save(t.Context(), func(directory string, gaps int) (err error) {
		source := archive.Source{Cluster: m.info.Cluster, Deployment: cluster.StateBackup, Volume: m.info.Node}
		saved, err = archive.New("/proc/self/exe", t.TempDir(), archive.Config{}).Save(t.Context(), to, source, archive.Input{Directory: directory, Labels: archive.Labels{Gaps: gaps}})
		return err
	})
	return saved, err
}

// TestHistorySurvivesRestoreAndJoin follows the segments through a backup, a restore and a join.
func TestHistorySurvivesRestoreAndJoin(t *testing.T) {
	first, worker := startTokenCluster(t)
	anchor := first.waitLeader(t).Sync.Anchor
	worker.stop(t)
	first.fillSegments(t, 2)
	place := archive.Place{Path: filepath.Join(t.TempDir(), "repository"), Password: "password"}
	oldest := rig.Must[os.FileInfo](t)(os.Stat(first.segmentFiles(t)[0])).Size()
	initial := rig.Must[archive.Snapshot](t)(first.saveState(t, place))
	first.fillSegments(t, 3)
	if next := rig.Must[archive.Snapshot](t)(first.saveState(t, place)); initial.Added < oldest || next.Added > oldest {
		t.Errorf("the backups added %d and %d bytes, and the oldest segment has %d", initial.Added, next.Added, oldest)
	}
	first.stop(t)

	restored := newTestNode(t)
	restored.start(t)
	_, err := restored.client.Restore(t.Context(), &rpc.RestoreRequest{Target: []byte("path: " + place.Path + "\npassword: password\n"), Confirmed: true})
	check(t, err)
	restored.waitLeader(t)
	restored.verify(t, anchor)

	// The restored log starts with a snapshot, so a new node has to copy the segments.
	joined := restored.admit(t, "n3")
	joined.eventually(t, "all segments", func() bool { return len(joined.segmentFiles(t)) == 3 })
	flip(t, joined.segmentFiles(t)[0])
	check(t, os.Remove(joined.segmentFiles(t)[1]))
	joined.verify(t, anchor)
	joined.stop(t)
	restored.stop(t)
}

// admit starts a new node and joins it to n's cluster.
func (n *testNode) admit(t *testing.T, name string) *testNode {
	t.Helper()
	joined := newTestNode(t)
	joined.config.Name = name
	return n.admitNode(t, joined)
}

// TestHistoryWithALostSegment backs up, restores and extends a cluster that has no intact copy
// of its oldest segment.
func TestHistoryWithALostSegment(t *testing.T) {
	first, worker := startTokenCluster(t)
	worker.stop(t)
	first.fillSegments(t, 2)
	flip(t, first.segmentFiles(t)[0])
	place := archive.Place{Path: filepath.Join(t.TempDir(), "repository"), Password: "password"}
	if saved := rig.Must[archive.Snapshot](t)(first.saveState(t, place)); saved.Labels.Gaps != 1 {
		t.Errorf("the backup has %d gaps, want 1", saved.Labels.Gaps)
	}
	first.eventually(t, "the damage in the status", func() bool {
		return strings.Contains(first.waitLeader(t).Nodes[0].Reason, "history is damaged")
	})
	first.stop(t)

	restored := newTestNode(t)
	restored.start(t)
	request := &rpc.RestoreRequest{Target: []byte("path: " + place.Path + "\npassword: password\n")}
	preview := rig.Must[*rpc.RestoreResult](t)(restored.client.Restore(t.Context(), request))
	if text := strings.Join(preview.Lines, "\n"); !strings.Contains(text, "lacks a part of the cluster's history: audit segment 1.") {
		t.Errorf("the preview is:\n%s", text)
	}
	request.Confirmed = true
	rig.Must[*rpc.RestoreResult](t)(restored.client.Restore(t.Context(), request))
	joined := restored.admit(t, "n3")
	joined.eventually(t, "a view, and the intact segment", func() bool {
		return joined.daemon.member.Load().verifier.View() != nil && len(joined.segmentFiles(t)) == 1
	})
	restored.eventually(t, "the warning", func() bool {
		return strings.Contains(strings.Join(restored.waitLeader(t).Cluster.Warnings, "\n"), "no running node has the cluster's complete history")
	})
	joined.stop(t)
	restored.stop(t)
}
