package protection

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// maxEmptyDump is the size up to which a dump may hold no data, and so write no file. A tar archive has at least 10
// KiB.
const maxEmptyDump = 16 << 10

// loadCheck finds out where a temporary container has put a dump. Only the restored volume outlives that container,
// so data in any other place is lost.
type loadCheck struct {
	inspector engine.Inspector
	container engine.Container
	mounts    []desired.Mount // of the container
	began     time.Time
	layer     []string // the paths that the container had added before the load

	// receiver is the other path that has received the most data, or "", and received describes its files.
	receiver string
	received engine.FileScan
}

// newLoadCheck begins the check. Call it just before the dump is loaded.
func newLoadCheck(ctx context.Context, inspector engine.Inspector, c engine.Container,
	mounts []desired.Mount) *loadCheck {
	_, layer, _ := inspector.LayerWrites(ctx, c.ID) // after an error, the message may name an earlier file
	// Some file systems store whole seconds.
	began := time.Now().Truncate(time.Second)
	return &loadCheck{inspector: inspector, container: c, mounts: mounts, began: began, layer: layer}
}

// findReceiver inspects the container's other writable places. Call it after the load, while the container still runs.
func (l *loadCheck) findReceiver(ctx context.Context) {
	for _, m := range l.mounts {
		if m.Kind != desired.TmpfsMount {
			continue
		}
		scan, err := l.inspector.ScanFiles(ctx, fmt.Sprintf("/proc/%d/root%s", l.container.PID, m.Target), l.began)
		if err == nil && scan.Written > l.received.Written {
			l.receiver = m.Target
			l.received = scan
		}
	}
	if l.receiver != "" {
		return
	}
	_, added, _ := l.inspector.LayerWrites(ctx, l.container.ID) // the volume's own files still decide
	isData := func(path string) bool { return !IsTransient(path) && !slices.Contains(l.layer, path) }
	if i := slices.IndexFunc(added, isData); i >= 0 {
		l.receiver = added[i]
	}
}

// result returns an error if the volume in a directory has not received the dump. Call it after the container has
// stopped, because some servers write their files only then.
func (l *loadCheck) result(ctx context.Context, volume, directory string, dumpSize int64) error {
	own, err := l.inspector.ScanFiles(ctx, directory, l.began)
	if err != nil {
		return fmt.Errorf("check that volume %s has received the dump: %w", volume, err)
	}
	// An application may keep a small SQLite file of its own in any volume.
	isServerElsewhere := own.Database == "" && l.received.Database != "" && l.received.Database != "SQLite"
	switch {
	case l.receiver != "" && (own.Written == 0 || isServerElsewhere):
		return badBackupError{fmt.Errorf("the dump was loaded into %s, which is not in volume %s: mount the volume at the path "+
			"where the service keeps its data, or move x-jaco-backup to the volume there", engine.Sanitize(l.receiver), volume)}
	case own.Written == 0 && dumpSize > maxEmptyDump:
		return badBackupError{fmt.Errorf("verify.restore wrote no file to volume %s: that command must load the dump, "+
			"because a restore uses it too", volume)}
	}
	return nil
}
