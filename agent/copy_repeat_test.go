package agent

import (
	"errors"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TestFinalPassIsNotRepeated covers a node that cannot apply its own report, for example because its disk is full. The
// node still sees the final pass as due, while the cluster has finished the move and the source refuses further passes.
func TestFinalPassIsNotRepeated(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		w.record(copying(cluster.CopyLast, 7))
		w.advance(2 * time.Second)
		w.copies.set(time.Second, errors.New("the copy is no longer in progress"))
		w.record(copying(cluster.CopyLast, 7))
		w.advance(time.Minute)
		w.wantCopy(cluster.CopyWhole, "")
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePresent, HasData: true, VolumeCopy: cluster.VolumeCopy{Generation: 7}})
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Minute)
		w.expect("a=Running")
	})
}

// TestCancelledFinalPassIsRepeated checks that a complete copy is outdated once the service has resumed on the source.
func TestCancelledFinalPassIsRepeated(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		for _, generation := range []uint64{7, 8} {
			w.record(copying(cluster.CopyLast, generation))
			w.advance(time.Minute)
		}
		if len(w.copies.passes) != 2 {
			t.Errorf("the passes are %q", w.copies.passes)
		}
	})
}
