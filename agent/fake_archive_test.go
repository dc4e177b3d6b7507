package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// fakeArchive stores backups in memory. A volume's path is its name, and its content is a string.
type fakeArchive struct {
	mu       sync.Mutex // guards the fields below
	data     map[string]string
	saved    map[string][]fakeBackup // by target
	faults   map[string]error        // persistent errors, by target
	takes    time.Duration           // the duration of each operation
	frozen   []string                // the replicas that were paused while a volume was read
	paused   map[string]bool         // by replica ID
	serial   int
	spoilt   bool   // restores return corrupt data
	restore  int    // calls of Restore
	repairs  int    // calls of Save with Repair
	freezes  int    // calls of Pause
	unlisted string // the text of a backup whose repository cannot be listed
	fakeInspection
	fakeDrafts
	locked []backup.LockedRepository
	onSave func() // called while a backup is stored, if set
}

type fakeBackup struct {
	backup.Info
	name cluster.DataName
	text string
}

var (
	_ backup.Archive    = (*fakeArchive)(nil)
	_ engine.DataEngine = fakeData{}
)

func newFakeArchive() *fakeArchive {
	return &fakeArchive{data: map[string]string{}, saved: map[string][]fakeBackup{}, faults: map[string]error{}, paused: map[string]bool{}, takes: time.Second}
}

// do simulates the duration of an operation, and returns the target's injected error.
func (a *fakeArchive) do(ctx context.Context, target string) error {
	a.mu.Lock()
	takes := a.takes
	a.mu.Unlock()
	if !wait.Sleep(ctx, takes) {
		return ctx.Err()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.faults[target]
}

func (a *fakeArchive) Save(ctx context.Context, to *desired.BackupTarget, of cluster.DataName, from backup.Contents) (backup.Info, error) {
	began, text := cmp.Or(from.At, time.Now()), ""
	if from.Stream != nil {
		all, err := io.ReadAll(from.Stream)
		if err != nil {
			return backup.Info{}, err
		}
		text = string(all)
	}
	if err := a.do(ctx, to.Name); err != nil {
		return backup.Info{}, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if from.Stream == nil {
		text = a.data[from.Directory]
	}
	if a.onSave != nil {
		a.onSave()
	}
	a.serial++
	if from.Repair {
		a.repairs++
	}
	b := fakeBackup{backup.Info{
		ID: fmt.Sprint(a.serial), Name: of, Cluster: testCluster, At: began, Size: int64(len(text)), Added: 1, Files: 1, Stream: from.Stream != nil,
		Engine: from.Engine, Branch: from.Branch, Generation: from.Generation, KeepUntil: from.KeepUntil, Reason: from.Reason, Gaps: from.Gaps,
	}, of, text}
	if from.Pending {
		b.Verification = cluster.VerificationPending
	}
	a.saved[to.Name] = append(a.saved[to.Name], b)
	return b.Info, nil
}

func (a *fakeArchive) List(ctx context.Context, at *desired.BackupTarget, of cluster.DataName) (out []backup.Info, err error) {
	if err := a.do(ctx, at.Name); err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, b := range a.saved[at.Name] {
		if b.name == of && a.unlisted != "" && b.text == a.unlisted {
			err = fmt.Errorf("%w: %w", backup.ErrListIncomplete, backup.ErrTargetUnavailable)
		} else if b.name == of {
			out = append(out, b.Info)
		}
	}
	return out, err
}

func (a *fakeArchive) Locked(context.Context, *desired.BackupTarget, cluster.DataName) ([]backup.LockedRepository, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.locked, nil
}

func (a *fakeArchive) find(target, id string) (string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.restore++
	i := slices.IndexFunc(a.saved[target], func(b fakeBackup) bool { return b.ID == id })
	if i < 0 {
		return "", errors.New("no such backup")
	}
	if a.spoilt {
		return "spoilt", nil
	}
	return a.saved[target][i].text, nil
}

func (a *fakeArchive) Restore(ctx context.Context, at *desired.BackupTarget, id string, to backup.Destination) error {
	text, err := a.find(at.Name, id)
	if err = errors.Join(err, a.do(ctx, at.Name)); err != nil {
		return err
	}
	if to.Stream != nil {
		_, err := io.WriteString(to.Stream, text)
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.data[to.Directory] = text
	return nil
}

func (a *fakeArchive) Compare(_ context.Context, at *desired.BackupTarget, id, directory string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, b := range a.saved[at.Name] {
		if b.ID == id && b.text != a.data[directory] {
			return fmt.Errorf("%w: the directory differs", backup.ErrDamaged)
		}
	}
	return nil
}

func (a *fakeArchive) SetVerification(_ context.Context, at *desired.BackupTarget, id string, v cluster.Verification) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.faults[at.Name]; err != nil {
		return err
	}
	i := slices.IndexFunc(a.saved[at.Name], func(b fakeBackup) bool { return b.ID == id })
	if i < 0 {
		return errors.New("no such backup")
	}
	a.saved[at.Name][i].Verification = v
	return nil
}

func (a *fakeArchive) Remove(ctx context.Context, at *desired.BackupTarget, _ cluster.DataName, ids []string) error {
	if err := a.do(ctx, at.Name); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.saved[at.Name] = slices.DeleteFunc(a.saved[at.Name], func(b fakeBackup) bool { return b.Cluster == testCluster && slices.Contains(ids, b.ID) })
	return nil
}

// fakeData implements DataEngine on top of the fake engine.
type fakeData struct {
	*fakeHandle
	archive *fakeArchive
}

func (d fakeData) VolumePath(ctx context.Context, name string) (string, error) {
	return name, d.FindVolume(ctx, name)
}

func (d fakeData) VolumeMark(_ context.Context, name string) (engine.CopyMark, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	v, found := d.volumes[name]
	if !found {
		return engine.CopyMark{}, fmt.Errorf("no such volume: %w", engine.ErrNotFound)
	}
	return v.Mark, nil
}

func (d fakeData) MarkVolume(_ context.Context, name string, mark engine.CopyMark) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	v, found := d.volumes[name]
	if !found {
		return fmt.Errorf("no such volume: %w", engine.ErrNotFound)
	}
	v.Mark = mark
	d.volumes[name] = v
	return nil
}

func (d fakeData) Pause(_ context.Context, id string) error   { return d.freeze(id, true) }
func (d fakeData) Unpause(_ context.Context, id string) error { return d.freeze(id, false) }

func (d fakeData) freeze(id string, on bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	c, err := d.findLocked(id)
	if err != nil {
		return err
	}
	status, action := engine.StatusRunning, engine.ActionUnpause
	if on {
		status, action = engine.StatusPaused, engine.ActionPause
	}
	c.Status = status
	d.emitLocked(c, engine.Event{Action: action})
	d.archive.mu.Lock()
	defer d.archive.mu.Unlock()
	d.archive.paused[c.Labels[engine.LabelReplica]] = on
	if on {
		d.archive.freezes++
	}
	return nil
}

// Pipe implements the commands dump, print, load and count, on the container's last mounted volume.
// Any other command fails.
func (d fakeData) Pipe(ctx context.Context, id string, command []string, in io.Reader, out io.Writer) (int, string, error) {
	c, err := d.Inspect(ctx, id)
	if err != nil || c.Status != engine.StatusRunning {
		return 0, "", errors.Join(err, errors.New("it does not run"))
	}
	volume := ""
	for _, m := range c.Mounts {
		volume = m.Volume
	}
	switch command[0] {
	case "dump":
		d.archive.mu.Lock()
		text := d.archive.data[volume]
		d.archive.mu.Unlock()
		_, err := io.Copy(out, strings.NewReader("dump of "+text))
		return 0, "", err
	case "print":
		_, err := io.WriteString(out, command[1])
		return 0, "no such database", err
	case "load":
		if err := d.beforeLoad(ctx, id); err != nil {
			return 0, "", err
		}
		all, err := io.ReadAll(in)
		if err != nil {
			return 1, "the input broke off", nil
		}
		d.archive.mu.Lock()
		defer d.archive.mu.Unlock()
		d.archive.data[volume] = string(bytes.TrimPrefix(all, []byte("dump of ")))
		return 0, "", nil
	case "count":
		d.archive.mu.Lock()
		defer d.archive.mu.Unlock()
		answer := "f"
		if strings.Contains(d.archive.data[volume], "orders") {
			answer = "t"
		}
		_, err := io.WriteString(out, " ?column? \n----------\n "+answer+"\n(1 row)\n\n")
		return 0, "", err
	}
	return 3, "asked to fail", nil
}
