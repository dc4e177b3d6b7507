package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// Reserve is disk space that is set aside for jacod. datadir.Reserve implements it.
type Reserve interface {
	Fill() (complete bool, err error)
	Release(force bool) (released bool, err error)
	Low() bool
}

// reserveKeeper releases the reserve in parts while jacod needs space on a full disk, and restores it when the
// disk has room again. It releases nothing ahead of need, because other programs would take the space.
type reserveKeeper struct {
	reserve Reserve // nil if the node has none
	// fault returns the current error of the raft log or the trust store, or nil.
	fault func() error
	// wanted reports whether other work waits for space: a volume is moving away from this node, the
	// repository cannot be fetched, or the engine does not run. Docker cannot start on a full disk.
	wanted func() bool
	logger *slog.Logger

	tick  chan struct{} // signalled with each heartbeat
	inUse atomic.Bool
	low   atomic.Bool // the disk is full, even if the reserve is complete
}

// refillInterval is the time between attempts to restore the reserve.
const refillInterval = 10 * time.Second

// run maintains the reserve until ctx ends.
func (k *reserveKeeper) run(ctx context.Context) error {
	var complete bool
	var refillAt, measureAt time.Time
	for k.reserve != nil {
		var err error
		// The writers retry twice a second, so a failed write has usually been repeated by the next tick.
		if failed := errors.Is(k.fault(), syscall.ENOSPC); failed || k.wanted() && k.reserve.Low() {
			var released bool
			if released, err = k.reserve.Release(failed); released {
				complete, refillAt = false, time.Now().Add(refillInterval)
				if !k.inUse.Swap(true) {
					k.logger.Warn("the disk is full; using the reserved space")
				}
			}
		} else if !complete && !time.Now().Before(refillAt) {
			complete, err = k.reserve.Fill()
			refillAt = time.Now().Add(refillInterval)
			k.inUse.Store(!complete && (err == nil || k.inUse.Load()))
		}
		if !time.Now().Before(measureAt) {
			k.low.Store(k.reserve.Low())
			measureAt = time.Now().Add(refillInterval)
		}
		if err != nil {
			k.logger.Debug("cannot change the disk reserve", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-k.tick:
		}
	}
	return nil
}

// check makes run check the disk, and reports whether the disk is full, or too full for the whole reserve.
func (k *reserveKeeper) check() (full bool) {
	wait.Wake(k.tick)
	return k.inUse.Load() || k.low.Load()
}

// newReserveKeeper returns the keeper of a member's reserve.
func newReserveKeeper(m *member) *reserveKeeper {
	k := &reserveKeeper{logger: m.logger, tick: make(chan struct{}, 1)}
	if m.machine.Reserve != nil {
		k.reserve = m.machine.Reserve(m.config.DataDir)
	}
	k.fault = m.diskFault
	var seen cluster.Version
	var sending bool
	k.wanted = func() bool {
		if snapshot := m.state.Read(); snapshot.VolumesVersion() != seen {
			seen = snapshot.VolumesVersion()
			sending = slices.ContainsFunc(snapshot.Volumes(), func(v cluster.Volume) bool { return v.IsFollowing() && v.Source == m.info.Node })
		}
		syncer, engine := m.syncer.Load(), m.engineStatus.Load()
		return sending || engine != nil && engine.EngineLost || syncer != nil && errors.Is(syncer.Status().LastError, syscall.ENOSPC)
	}
	return k
}
