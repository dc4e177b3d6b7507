package agent

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// fakeDiskSize is the size of the fake engine's disk.
const fakeDiskSize = 100 << 30

// fakeMemorySize is the memory of the fake engine's machine.
const fakeMemorySize = 4 << 30

// fakeInspection holds the answers of the fake Inspector. fakeArchive.mu guards it.
type fakeInspection struct {
	diskUsed   int64
	memoryUsed int64
	scans      map[string]engine.FileScan // by volume; the default has only the size of its text
	layerSize  int64
	layerPaths []string
	idle       bool
	initTime   time.Duration                              // how long a container initializes
	onLoad     func(ctx context.Context, id string) error // called before a dump is loaded
}

var _ engine.Inspector = fakeData{}

// set changes the archive while holding its lock.
func (a *fakeArchive) set(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
}

func (d fakeData) inspection() (i fakeInspection) {
	d.archive.set(func() { i = d.archive.fakeInspection })
	return i
}

func (d fakeData) DiskSpace(string) (free, total int64, err error) {
	return fakeDiskSize - d.inspection().diskUsed, fakeDiskSize, nil
}

func (d fakeData) Memory() (available, total int64, err error) {
	return fakeMemorySize - d.inspection().memoryUsed, fakeMemorySize, nil
}

func (d fakeData) ScanFiles(_ context.Context, directory string, _ time.Time) (engine.FileScan, error) {
	scan, found := d.inspection().scans[directory]
	if !found {
		d.archive.set(func() { scan.Bytes = int64(len(d.archive.data[directory])) })
		scan.Written = scan.Bytes
	}
	return scan, nil
}

func (d fakeData) LayerWrites(context.Context, string) (int64, []string, error) {
	i := d.inspection()
	return i.layerSize, i.layerPaths, nil
}

func (d fakeData) Initializing(ctx context.Context, id string) (bool, error) {
	c, err := d.Inspect(ctx, id)
	return time.Since(c.StartedAt) < d.inspection().initTime, err
}

func (d fakeData) Idle(context.Context, string) bool { return d.inspection().idle }

func (d fakeData) beforeLoad(ctx context.Context, id string) error {
	if hook := d.inspection().onLoad; hook != nil {
		return hook(ctx, id)
	}
	return nil
}
