package data

import (
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestMoveDuringASlowStart moves a volume while Docker is starting its database on the old node. Docker completes that
// start although JACO has cancelled it, so the old copy must not change after the move.
func TestMoveDuringASlowStart(t *testing.T) {
	stage.Full(t)
	f := newFleet(t, map[string]database{"shop": standard()["shop"]})
	home := f.home("shop").node
	other := f.Rig.Nodes[slices.IndexFunc(f.Rig.Nodes, func(n *rig.Node) bool { return n != home })]
	awaitContainers := func(states ...string) {
		rig.Eventually(t, settleTime, "containers in the states "+strings.Join(states, ","), func(ctx context.Context) (bool, string) {
			containers, err := home.Engine.Containers(ctx, "sh.jaco.deployment=shop")
			isWanted := func(c rig.Container, state string) bool { return c.State == state }
			return err == nil && slices.EqualFunc(containers, states, isWanted), stage.Summary(f.Any().Status())
		}, f)
	}
	f.change("Stop the shop", func(d *database) { d.replicas = 0 })
	awaitContainers()

	resume := rig.Must[func() error](t)(home.Engine.PauseContainerd())
	t.Cleanup(func() { _ = resume() }) // after a failure; containerd may have ended
	f.change("Start the shop", func(d *database) { d.replicas = 1 })
	awaitContainers("created")
	f.change("Move the shop", func(d *database) { d.to = other.Name })
	var moved status.Volume
	f.EventuallyAny(settleTime, "the final pass to begin", func(st *status.Status) (bool, string) {
		moved = copyOn(st, other.Name)
		isFinalPass := strings.Contains(said(st, "shop"), "while the last changes are copied")
		return isFinalPass || moved.State == cluster.VolumePresent, said(st, "shop")
	})
	stage.Pass(t, 5*time.Second) // a final pass that does not wait would end meanwhile
	f.Check(resume())
	awaitContainers()
	f.settle()

	moved = copyOn(f.Any().Status(), other.Name)
	if !moved.Live || moved.AsOf == nil {
		t.Fatalf("the copy on %s is %+v, want the result of a move", other.Name, moved)
	}
	if written := lastWrite(t, filepath.Join(home.Dir, "data/volumes", shopVolume, "_data")); written.After(*moved.AsOf) {
		t.Errorf("the old copy was written at %s, after the move at %s", written, moved.AsOf)
	}
}

// copyOn returns a node's copy of the shop's volume, or the zero value.
func copyOn(st *status.Status, node string) status.Volume {
	for _, v := range st.Volumes {
		if v.Engine == shopVolume && v.Node == node {
			return v
		}
	}
	return status.Volume{}
}

// lastWrite returns the latest modification time in a directory tree.
func lastWrite(t *testing.T, root string) (last time.Time) {
	t.Helper()
	err := filepath.WalkDir(root, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return last
}
