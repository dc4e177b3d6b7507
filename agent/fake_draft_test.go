package agent

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// fakeDrafts holds the settings and counters of a fakeArchive's drafts.
type fakeDrafts struct {
	drafts int // calls of Draft
	// capture, if set, returns the result and the duration of a capture. By default, a capture finds changes at once.
	capture func(isPaused bool) (backup.Changes, time.Duration)
}

type fakeDraft struct {
	archive  *fakeArchive
	target   *desired.BackupTarget
	name     cluster.DataName
	contents backup.Contents
	captured string
}

func (a *fakeArchive) Draft(
	ctx context.Context, to *desired.BackupTarget, of cluster.DataName, from backup.Contents,
) (backup.Draft, error) {
	if err := a.do(ctx, to.Name); err != nil {
		return nil, err
	}
	a.set(func() { a.drafts++ })
	return &fakeDraft{archive: a, target: to, name: of, contents: from}, nil
}

func (d *fakeDraft) Capture(ctx context.Context) (backup.Changes, error) {
	a := d.archive
	isPaused := false
	var capture func(bool) (backup.Changes, time.Duration)
	a.set(func() {
		d.captured = a.data[d.contents.Directory]
		capture = a.capture
		for replica, is := range a.paused {
			if is {
				isPaused = true
				a.frozen = append(a.frozen, replica)
			}
		}
	})
	if capture == nil {
		return backup.Changes{Any: true}, nil
	}
	changes, takes := capture(isPaused)
	wait.Sleep(ctx, takes)
	return changes, context.Cause(ctx)
}

func (d *fakeDraft) Save(ctx context.Context, at time.Time) (backup.Info, error) {
	a := d.archive
	d.contents.At = at
	d.contents.Directory = "capture of " + d.name.String()
	a.write(d.contents.Directory, d.captured)
	return a.Save(ctx, d.target, d.name, d.contents)
}

func (*fakeDraft) Close() {}
