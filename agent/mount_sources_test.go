package agent

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// fakeDisk is the disk under every mount of one kind.
type fakeDisk struct {
	emptyHost
	kind    desired.MountKind
	mounted atomic.Bool
}

func (d *fakeDisk) CheckSources(_ context.Context, spec engine.ContainerSpec) error {
	for _, m := range spec.Container.Mounts {
		if m.Kind == d.kind && !d.mounted.Load() {
			return errors.New("/mnt/disk is not mounted")
		}
	}
	return nil
}

// restartWithDisk restarts the agent with a disk that is not mounted.
func (w *world) restartWithDisk(kind desired.MountKind) *fakeDisk {
	disk := &fakeDisk{kind: kind}
	w.kill()
	w.host = disk
	w.start()
	return disk
}

func addBindMount(d *desired.Deployment) {
	c := &d.Services[0].Container
	c.Mounts = append(c.Mounts, desired.Mount{Kind: desired.BindMount, Source: "/mnt/disk/files", Target: "/files"})
}

// TestStartWaitsForDisk checks that no container is created while a disk is missing, and that the
// replica starts without a new assignment once the disk is mounted.
func TestStartWaitsForDisk(t *testing.T) {
	for _, kind := range []desired.MountKind{desired.BindMount, desired.VolumeMount} {
		inWorld(t, "", func(w *world) {
			disk, d := w.restartWithDisk(kind), onData("web")
			addBindMount(d)
			w.state.accept(accepted(rev1, d, nil))
			w.state.assign(assignmentOf("web", "a", 1))
			w.advance(time.Hour)
			if got := w.reason("a"); !strings.Contains(got, "/mnt/disk is not mounted") || len(w.engine.containers) > 0 {
				t.Errorf("mount kind %v: reason %q, %d containers", kind, got, len(w.engine.containers))
			}
			disk.mounted.Store(true)
			w.advance(2 * mountRetryDelay)
			w.expect("a=Running")
		})
	}
}

// TestVerificationNeedsDisk checks that the temporary container of a verification does not get a
// missing disk's bind source either.
func TestVerificationNeedsDisk(t *testing.T) {
	view := backedUp(commands)
	addBindMount(view.Deployments["shop"].Desired)
	withBackups(t, view, func(w *world) {
		w.restartWithDisk(desired.BindMount)
		w.advance(61 * time.Minute)
		_, created := w.engine.created["jaco-scratch_shop_data"]
		b := w.backup()
		if warning := b.Warning(cluster.BackupNotVerified); created || warning == nil || !strings.Contains(warning.Message, "/mnt/disk is not mounted") {
			t.Errorf("temporary container created: %t; backup %+v", created, b)
		}
	})
}
