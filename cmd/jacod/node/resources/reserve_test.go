package resources

import (
	"context"
	"fmt"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const fakeReserveParts = 4

// fakeReserve is a Reserve on a disk that is either full or empty.
type fakeReserve struct {
	parts    int
	diskFull bool
}

func (r *fakeReserve) Fill() (bool, error) {
	if !r.diskFull {
		r.parts = fakeReserveParts
	}
	return r.parts == fakeReserveParts, nil
}

func (r *fakeReserve) Release(force bool) (bool, error) {
	if r.parts == 0 || !force && !r.diskFull {
		return false, nil
	}
	r.parts--
	return true, nil
}

func (r *fakeReserve) Low() bool { return r.diskFull }

func TestReserveIsReleasedAndRefilled(t *testing.T) {
	noSpace := fmt.Errorf("write raft.db: %w", syscall.ENOSPC)
	steps := []struct {
		name             string
		diskFull, wanted bool
		fault            error
		after            time.Duration
		parts            int // left after one heartbeat
	}{
		{name: "a volume moves off a disk with room", wanted: true, parts: 4},
		{name: "the disk fills up, but no write fails", diskFull: true, after: time.Hour, parts: 4},
		{name: "a write fails for another reason", diskFull: true, fault: syscall.EROFS, parts: 4},
		{name: "a write needs space", diskFull: true, fault: noSpace, parts: 3},
		{name: "the write needs more than is free", fault: noSpace, parts: 2},
		{name: "the write has succeeded", diskFull: true, parts: 2},
		{name: "the disk stays full", diskFull: true, after: time.Hour, parts: 2},
		{name: "a volume moves off the full disk", diskFull: true, wanted: true, parts: 1},
		{name: "the released space is still free", after: refillInterval / 2, parts: 1},
		{name: "the disk has room again", after: refillInterval / 2, parts: 4},
	}
	synctest.Test(t, func(t *testing.T) {
		reserve, current := &fakeReserve{}, steps[0]
		current.wanted = false
		k := NewReserveKeeper(ReserveDeps{
			Reserve: reserve, Fault: func() error { return current.fault }, Wanted: func() bool { return current.wanted },
			Logger: slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- k.Run(ctx) }()
		synctest.Wait()
		for _, current = range steps {
			reserve.diskFull = current.diskFull
			<-time.After(current.after)
			k.Check()
			synctest.Wait()
			if reserve.parts != current.parts || k.inUse.Load() != (current.parts < fakeReserveParts) {
				t.Errorf("%s: %d parts are left, want %d; reported as full: %t", current.name, reserve.parts, current.parts, k.inUse.Load())
			}
			if current.after >= refillInterval && k.low.Load() != current.diskFull {
				t.Errorf("%s: the disk is reported as full: %t", current.name, k.low.Load())
			}
		}
		cancel()
		check(t, <-ended)
	})
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
