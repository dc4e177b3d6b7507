package images

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mvdan.cc/sh/v3/syntax"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// The disk is polled every diskPollInterval, because the engine sends no event for it. A disk that accepts no
	// writes is polled every failedDiskPollInterval, because the node takes no new replicas until it works.
	diskPollInterval       = time.Minute
	failedDiskPollInterval = 10 * time.Second
	// diskUsageInterval is how often the file system's counters are read between polls. It is shorter than the time
	// for which requests must fail before an alarm is sent, so that the alarm can name a full disk.
	diskUsageInterval = 10 * time.Second
	// previewUsageInterval replaces it while a preview is open, which must be stopped before it fills the disk.
	previewUsageInterval = time.Second
	// The node reports a nearly full disk when the used fraction reaches diskFull, and keeps doing so until the
	// fraction falls below diskRecovered.
	diskFull      = 0.90
	diskRecovered = 0.85
)

// DiskPressure reports a full disk. An empty reason means that the disk is no longer full.
type DiskPressure struct {
	Reason    string
	Exhausted bool // the disk accepts no writes; see engine.Disk
}

// diskWatch reports when the engine's disk is full or has failed.
type diskWatch struct {
	Deps
	callTimeout time.Duration
	changed     chan struct{} // signalled by watchUsage when a poll is needed

	pressure DiskPressure // the result of the last poll; used only by the caller of poll
}

// watchUsage signals w.changed whenever the file system's counters show a new state, until ctx is done.
func (w *diskWatch) watchUsage(ctx context.Context) error {
	var last DiskPressure
	for wait.Sleep(ctx, w.usageInterval()) {
		disk, err := w.Store.DiskUsage()
		if now := last.next(disk); err == nil && now != last {
			last = now
			wait.Wake(w.changed)
		}
	}
	return nil
}

// usageInterval returns the time until the counters are read again.
func (w *diskWatch) usageInterval() time.Duration {
	if view := w.Views.View(); view != nil {
		for _, a := range view.Deployments {
			if a.Desired.PreviewID() != "" {
				return previewUsageInterval
			}
		}
	}
	return diskUsageInterval
}

// pollInterval returns the time until the next poll.
func (w *diskWatch) pollInterval() time.Duration {
	if w.pressure.Exhausted {
		return failedDiskPollInterval
	}
	return diskPollInterval
}

// poll reports whether the disk is full or nearly full, and calls ReportPressure when its state changes. The poll also
// reveals a hung engine on an idle node.
func (w *diskWatch) poll(ctx context.Context) (full bool) {
	disk, err := engine.Call(ctx, w.callTimeout, w.Store.Disk)
	if errors.Is(err, context.DeadlineExceeded) {
		wait.Wake(w.CheckEngine)
	}
	if now := w.pressure.next(disk); err == nil && now != w.pressure {
		w.pressure = now
		w.ReportPressure(now)
	}
	return disk.Fault == engine.DiskFull || w.pressure.Reason != "" && disk.Fault == ""
}

// next returns the state that follows p after a measurement.
func (p DiskPressure) next(disk engine.Disk) DiskPressure {
	limit := diskFull
	if p.Reason != "" {
		limit = diskRecovered
	}
	// The messages omit the actual usage, because every change of the text costs a raft log entry.
	const (
		advice = "free some space, but do not prune images, because a waiting replica may need one"
		full   = "the disk that holds %s is full, so services may fail to write, and the node takes no new replicas: %s"
		inodes = "the disk that holds %s has no free inodes, so services may fail to create files, " +
			"and the node takes no new replicas: delete unneeded files from a directory that " +
			"`du --inodes -xS -t 1000 %s | sort -n | tail` lists"
		failed = "the disk that holds %s %s, so the node takes no new replicas: check the disk with `dmesg`"
		low    = "the disk that holds %s is more than %.0f%% full: %s"
	)
	switch {
	case disk.NoInodes:
		quoted, _ := syntax.Quote(disk.Path, syntax.LangBash) // fails only for NUL, which no path contains
		return DiskPressure{Reason: fmt.Sprintf(inodes, disk.Path, quoted), Exhausted: true}
	case disk.Fault == engine.DiskFull:
		return DiskPressure{Reason: fmt.Sprintf(full, disk.Path, advice), Exhausted: true}
	case disk.Fault != "":
		return DiskPressure{Reason: fmt.Sprintf(failed, disk.Path, disk.Fault), Exhausted: true}
	case disk.Used >= limit:
		return DiskPressure{Reason: fmt.Sprintf(low, disk.Path, 100*diskFull, advice)}
	}
	return DiskPressure{}
}
