package protection

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// errNoSpace is wrapped when a restore would use the disk space reserved for running services.
var errNoSpace = errors.New("not enough free disk space")

// spacePollInterval is how often free space is checked during a restore.
const spacePollInterval = 100 * time.Millisecond

// diskReserve returns the number of bytes that a restore must leave free. The reserve is 2% of the
// disk, as for a volume move. On a small disk it is up to 10%, because a database can write more
// than 2% of such a disk between two checks.
func diskReserve(total int64) int64 { return max(total/50, min(total/10, 64<<20)) }

// checkSpace checks that the given number of bytes fits on a volume's disk without using the
// reserve. If not, the error wraps errNoSpace. checkSpace returns nil if the volume's disk is not
// accessible for measuring.
func (s *scratch) checkSpace(ctx context.Context, volume string, need int64) error {
	return s.spaceChecker(ctx, volume)(need)
}

// spaceChecker returns a function that works like checkSpace for one volume. It resolves the
// volume's path once, so that repeated checks do not call the engine.
func (s *scratch) spaceChecker(ctx context.Context, volume string) func(need int64) error {
	path, hidden := s.Data.VolumePath(ctx, volume)
	return func(need int64) error {
		if hidden != nil {
			return nil //nolint:nilerr // the volume's driver keeps its files elsewhere
		}
		free, total, err := s.Inspector.DiskSpace(path)
		if err != nil {
			return fmt.Errorf("measure the free space for volume %s: %w", volume, err)
		}
		reserve := diskReserve(total)
		switch {
		case free-need >= reserve:
			return nil
		case need == 0:
			return fmt.Errorf("%w on node %s: the restore was stopped to leave %d MiB for running services; free some space there", errNoSpace, s.cfg.Node, free>>20)
		}
		return fmt.Errorf("%w on node %s: the backup needs %d MiB, but only %d MiB are available after a reserve of %d MiB; free some space there",
			errNoSpace, s.cfg.Node, (need+1<<20-1)>>20, max(free-reserve, 0)>>20, reserve>>20)
	}
}

// watchSpace calls the function write, and cancels its context if the volume's disk runs low.
// Checking the backup's size in advance is not enough: a dump grows when it is loaded, and other
// services write to the same disk.
func (s *scratch) watchSpace(ctx context.Context, volume string, write func(context.Context) error) error {
	check := s.spaceChecker(ctx, volume)
	ctx, cancel := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		ticker := time.NewTicker(spacePollInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			if err := check(0); errors.Is(err, errNoSpace) {
				cancel(err)
			}
		}
	}()
	err := write(ctx)
	cancel(nil)
	<-stopped
	if err == nil {
		return nil
	}
	// The write may have failed because the disk filled up between two checks. In that case return
	// the lack of space, so that the backup is not blamed.
	for _, cause := range []error{context.Cause(ctx), check(0)} {
		if errors.Is(cause, errNoSpace) {
			return cause
		}
	}
	return err
}
