package agent

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

type checkedEngine struct {
	Engine
	SourceChecker
}

// fakeDisk is the disk under every bind source.
type fakeDisk struct{ mounted atomic.Bool }

func (d *fakeDisk) CheckSources(context.Context, ContainerSpec) error {
	if !d.mounted.Load() {
		return errors.New("/mnt/disk is not mounted")
	}
	return nil
}

// TestStartWaitsForDisk checks that no container is created while a disk is missing, and that the
// replica starts without a new assignment once the disk is mounted.
func TestStartWaitsForDisk(t *testing.T) {
	inWorld(t, "", func(w *world) {
		disk := &fakeDisk{}
		w.kill()
		w.wrap = func(e Engine) Engine { return checkedEngine{e, disk} }
		w.start()
		w.state.assign(assigned("a")...)
		w.pass(time.Hour)
		if got := w.reason("a"); !strings.Contains(got, "/mnt/disk is not mounted") || len(w.engine.containers) > 0 {
			t.Errorf("reason %q, %d containers", got, len(w.engine.containers))
		}
		disk.mounted.Store(true)
		w.pass(2 * mountRetryDelay)
		w.expect("a=Running")
	})
}
