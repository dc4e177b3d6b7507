package consensus

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestUnfinishedSnapshotsAreRemoved(t *testing.T) {
	n := newRig(t, 1).nodes[0]
	n.dir = smallDisk(t, "2m")
	n.open()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(n.cfg.Dir, snapshotDir)
	wantUnfinished := func(when string, want int) {
		t.Helper()
		if found, _ := filepath.Glob(filepath.Join(dir, "*.tmp")); len(found) != want {
			t.Errorf("%s: found %v, want %d folders", when, found, want)
		}
	}
	must(n.Bootstrap())
	must(os.MkdirAll(filepath.Join(dir, "1-7-1.tmp"), 0o700))
	stores, err := n.openStores(false)
	must(err)
	defer stores.bolt.Close()
	wantUnfinished("after a restart", 0)

	files := stores.snapshots.(snapshotStore).SnapshotStore
	create := func(index uint64) (raft.SnapshotSink, error) {
		return files.Create(1, index, 1, raft.Configuration{}, 1, nil)
	}
	kept, err := create(8)
	must(err)
	failed, err := create(9)
	must(err)
	ballast := fill(t, n.dir)
	if _, err := create(10); err == nil {
		t.Fatal("a snapshot was created on a full disk")
	}
	wantUnfinished("after a failed creation", 2)
	failed.Write(make([]byte, 1<<20))
	failed.Cancel()
	wantUnfinished("after a failed write", 1)

	must(os.Remove(ballast))
	must(kept.Close())
	if list, err := files.List(); err != nil || len(list) != 1 {
		t.Errorf("the complete snapshots are %v: %v", list, err)
	}
}
