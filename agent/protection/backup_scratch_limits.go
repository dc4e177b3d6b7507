package protection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// These errors are wrapped when a restore would use resources that are reserved for running services.
var (
	errNoSpace  = errors.New("not enough free disk space")
	errNoMemory = errors.New("not enough free memory")
)

// limitPollInterval is how often free space and memory are checked during a restore.
const limitPollInterval = 100 * time.Millisecond

// diskReserve returns the number of bytes that a restore must leave free. The reserve is 2% of the
// disk, as for a volume move. On a small disk it is up to 10%, because a database can write more
// than 2% of such a disk between two checks.
func diskReserve(total int64) int64 { return max(total/50, min(total/10, 64<<20)) }

// verificationDiskReserve is larger than diskReserve, because no service waits for a verification.
func verificationDiskReserve(total int64) int64 { return max(total/50, min(total/10, 5<<30)) }

// memoryReserve returns the number of bytes of memory that a verification must leave available.
func memoryReserve(total int64) int64 { return min(total/10, 1<<30) }

// resourceLimits keeps a restore from using the disk space of running services. It also keeps a verification from using
// their memory.
type resourceLimits struct {
	*node
	directory      string // of the restored volume; "" if its driver keeps the files elsewhere
	isVerification bool
}

func (s *scratch) newResourceLimits(ctx context.Context, r *restoration) *resourceLimits {
	limits := &resourceLimits{node: s.node, isVerification: r.checks}
	if directory, err := s.Data.VolumePath(ctx, r.into); err == nil {
		limits.directory = directory
	}
	return limits
}

// checkSpace checks that the given number of bytes fits on the volume's disk without using the reserve. If not, the
// error wraps errNoSpace.
func (l *resourceLimits) checkSpace(need int64) error {
	if l.directory == "" {
		return nil
	}
	free, total, err := l.Inspector.DiskSpace(l.directory)
	if err != nil {
		return fmt.Errorf("measure the free space for a restore: %w", err)
	}
	reserve := diskReserve(total)
	if l.isVerification {
		reserve = verificationDiskReserve(total)
	}
	switch {
	case free-need >= reserve:
		return nil
	case need == 0:
		return fmt.Errorf("%w on node %s: the restore was stopped to leave %d MiB for running services; "+
			"free some space there", errNoSpace, l.cfg.Node, free>>20)
	}
	return fmt.Errorf("%w on node %s: the backup needs %d MiB, but only %d MiB are available after a reserve of %d MiB; "+
		"free some space there", errNoSpace, l.cfg.Node, (need+1<<20-1)>>20, max(free-reserve, 0)>>20, reserve>>20)
}

// checkMemory checks that a verification can take the given number of bytes without using the reserve. If not, the
// error wraps errNoMemory.
func (l *resourceLimits) checkMemory(need int64) error {
	if !l.isVerification {
		return nil
	}
	available, total, err := l.Inspector.Memory()
	if err != nil || available-need >= memoryReserve(total) {
		return nil //nolint:nilerr // the kernel still kills the verification first
	}
	return fmt.Errorf("%w on node %s: only %d MiB are available, and %d MiB are reserved for running services; "+
		"add memory there, or move a service away", errNoMemory, l.cfg.Node, available>>20, memoryReserve(total)>>20)
}

// shortage returns an error if a reserve is in use.
func (l *resourceLimits) shortage() error {
	if err := l.checkSpace(0); errors.Is(err, errNoSpace) {
		return err
	}
	return l.checkMemory(0)
}

// watch calls the function write, and cancels its context if a resource runs low. A check in advance is not enough: a
// dump grows when it is loaded, and other services use the same disk and memory.
func (l *resourceLimits) watch(ctx context.Context, write func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	stopped := make(chan error, 1)
	go func() {
		ticker := time.NewTicker(limitPollInterval)
		defer ticker.Stop()
		var shortage error
		for shortage == nil && ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-ticker.C:
				shortage = l.shortage()
			}
		}
		cancel(shortage)
		stopped <- shortage
	}()
	err := write(ctx)
	cancel(nil)
	shortage := <-stopped
	if err == nil {
		return nil
	}
	// The write may have failed because a resource ran out between two checks. The backup is then not to blame.
	return cmp.Or(shortage, l.shortage(), err)
}
