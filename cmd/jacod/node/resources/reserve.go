package resources

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// Reserve is disk space that is set aside for jacod. datadir.Reserve implements it.
type Reserve interface {
	Fill() (complete bool, err error)
	Release(force bool) (released bool, err error)
	Low() bool
}

// ReserveDeps holds the dependencies of a ReserveKeeper.
type ReserveDeps struct {
	Reserve Reserve // nil if the node has none
	// Fault returns the current error of the raft log or the trust store, or nil.
	Fault func() error
	// Wanted reports whether other work waits for space: a volume is moving away from this node, the
	// repository cannot be fetched, or the engine does not run. Docker cannot start on a full disk.
	Wanted func() bool
	Logger *slog.Logger
}

// ReserveKeeper releases the reserve in parts while jacod needs space on a full disk, and restores it when the
// disk has room again. It releases nothing ahead of need, because other programs would take the space.
type ReserveKeeper struct {
	ReserveDeps
	tick  chan struct{} // signalled with each heartbeat
	inUse atomic.Bool
	low   atomic.Bool // the disk is full, even if the reserve is complete
}

// NewReserveKeeper returns a keeper that does nothing until Run is called.
func NewReserveKeeper(deps ReserveDeps) *ReserveKeeper {
	return &ReserveKeeper{ReserveDeps: deps, tick: make(chan struct{}, 1)}
}

// refillInterval is the time between attempts to restore the reserve.
const refillInterval = 10 * time.Second

// Run maintains the reserve until ctx ends.
func (k *ReserveKeeper) Run(ctx context.Context) error {
	var complete bool
	var refillAt, measureAt time.Time
	for k.Reserve != nil {
		var err error
		// The writers retry twice a second, so a failed write has usually been repeated by the next tick.
		if failed := errors.Is(k.Fault(), syscall.ENOSPC); failed || k.Wanted() && k.Reserve.Low() {
			var released bool
			if released, err = k.Reserve.Release(failed); released {
				complete, refillAt = false, time.Now().Add(refillInterval)
				if !k.inUse.Swap(true) {
					k.Logger.Warn("the disk is full; using the reserved space")
				}
			}
		} else if !complete && !time.Now().Before(refillAt) {
			complete, err = k.Reserve.Fill()
			refillAt = time.Now().Add(refillInterval)
			k.inUse.Store(!complete && (err == nil || k.inUse.Load()))
		}
		if !time.Now().Before(measureAt) {
			k.low.Store(k.Reserve.Low())
			measureAt = time.Now().Add(refillInterval)
		}
		if err != nil {
			k.Logger.Debug("cannot change the disk reserve", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-k.tick:
		}
	}
	return nil
}

// Check makes Run check the disk, and reports whether the disk is full, or too full for the whole reserve.
func (k *ReserveKeeper) Check() (full bool) {
	wait.Wake(k.tick)
	return k.inUse.Load() || k.low.Load()
}
