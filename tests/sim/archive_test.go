package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/desired"
)

// archive is the backup target, which is outside of all machines.
type archive struct {
	mu            sync.Mutex // guards the fields below
	away          bool
	encrypted     bool                   // each password of the target has its own repositories
	passwords     []string               // the passwords that nodes have used, oldest first
	spoilNext     bool                   // the next backup will fail its verification
	slowFailure   bool                   // the verification of a bad backup takes slowFailureTime
	stateFolders  map[string]string      // the repository of the cluster's state for each password
	restoredState savedBackup            // the last backup that `jaco bootstrap restore` read
	stateStuck    func(node string) bool // reports whether a node can save its state only with a new password; may be nil
	restoresFail  bool                   // restores fail, except for verification
	saved         []savedBackup          // oldest first, including removed backups
	uses          []backupUse            // what JACO did with them, for TestDataSafety to check
	restored      int                    // the contents of the last backup that was restored for a service
	restores      int                    // the number of such restores
}

// savedBackup is a saved copy of a volume.
type savedBackup struct {
	backup.Info
	password string
	files    fstest.MapFS // the contents of a backup of the cluster's state
	passedAt time.Time    // when its successful verification was stored
	holds    int          // its contents, as in engine.written
	removed  bool
	bad      bool      // it can be restored, but fails verification
	failedAt time.Time // when it first failed verification
	// interrupted is set if no successful verification was stored at the time of the last fault.
	interrupted bool
}

// backupUse records one operation on a backup.
type backupUse struct {
	kind   backupUseKind
	backup int   // index in archive.saved
	into   place // the destination of a restore
}

type backupUseKind int

const (
	backupRestored backupUseKind = iota
	backupRestoreFailed
	backupVerified
	backupFailedVerification
	backupRemoved
)

// set calls change with the archive locked.
func (a *archive) set(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
}

// holds returns the contents of the last backup that was restored for a service.
func (a *archive) holds() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.restored
}

func (a *archive) addLocked(clusterID string, name cluster.DataName, at time.Time, holds int) *savedBackup {
	saved := backup.Info{ID: strconv.Itoa(len(a.saved)), At: at, Name: name, Cluster: clusterID, Size: 4096, Files: 1}
	a.saved = append(a.saved, savedBackup{Info: saved, holds: holds})
	return &a.saved[len(a.saved)-1]
}

// saver is one node's access to the archive. The last element of a volume's path is its name.
type saver struct {
	*archive
	engine *simEngine
	config backupstore.Config
}

var (
	_ backup.Archive    = saver{}
	_ engine.DataEngine = (*client)(nil)
)

// archiveTime is how long each call of the archive takes.
const archiveTime = 3 * time.Second

// slowFailureTime is long enough for a restore to finish during a verification.
const slowFailureTime = 45 * time.Second

// do waits for archiveTime, and then calls effect with the engine and the archive locked.
func (s saver) do(ctx context.Context, effect func() error) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(archiveTime):
	}
	s.engine.mu.Lock()
	defer s.engine.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.away || s.engine.dark {
		return fmt.Errorf("no route: %w", backup.ErrTargetUnavailable)
	}
	return effect()
}

// with is like do, for an effect on one existing backup.
func (s saver) with(ctx context.Context, id string, effect func(i int, b *savedBackup) error) error {
	return s.do(ctx, func() error {
		i := slices.IndexFunc(s.saved, func(b savedBackup) bool { return b.ID == id && !b.removed })
		if i < 0 {
			return fmt.Errorf("backup %s does not exist", id)
		}
		return effect(i, &s.saved[i])
	})
}

func (s saver) Save(ctx context.Context, to *desired.BackupTarget, name cluster.DataName, from backup.Contents) (saved backup.Info, err error) {
	began := cmp.Or(from.At, time.Now())
	passwords, err := s.targetPasswords(ctx, to)
	var files fstest.MapFS
	if err == nil && name.Deployment == cluster.StateBackup {
		files, err = readFiles(from.Directory)
	}
	if err != nil {
		return saved, err
	}
	err = s.do(ctx, func() error {
		volume := filepath.Base(from.Directory)
		if _, exists := s.engine.volumes[volume]; !exists && files == nil {
			return fmt.Errorf("read %s: %w", from.Directory, os.ErrNotExist)
		}
		hasPassword := func(b savedBackup) bool { return b.Name == name && b.password == passwords[0] }
		if files != nil && s.stateStuck != nil && s.stateStuck(name.Volume) && slices.ContainsFunc(s.saved, hasPassword) {
			return fmt.Errorf("no route: %w", backup.ErrTargetUnavailable)
		}
		b := s.addLocked(s.config.Cluster, name, began, s.engine.written[volume])
		b.Engine, b.Branch, b.KeepUntil, b.Reason = from.Engine, from.Branch, from.KeepUntil, from.Reason
		b.Generation, b.Environment = from.Generation, from.Environment
		if from.Pending {
			b.Verification = cluster.VerificationPending
		}
		if b.password, b.files = passwords[0], files; files == nil {
			b.bad, s.spoilNext = s.spoilNext, false
		}
		saved = b.Info
		return nil
	})
	return saved, err
}

// Draft returns a draft whose files never change, so no container is paused.
func (s saver) Draft(
	_ context.Context, to *desired.BackupTarget, name cluster.DataName, from backup.Contents,
) (backup.Draft, error) {
	return idleDraft(func(ctx context.Context, at time.Time) (backup.Info, error) {
		from.At = at
		return s.Save(ctx, to, name, from)
	}), nil
}

type idleDraft func(context.Context, time.Time) (backup.Info, error)

func (idleDraft) Capture(context.Context) (backup.Changes, error)               { return backup.Changes{}, nil }
func (d idleDraft) Save(ctx context.Context, at time.Time) (backup.Info, error) { return d(ctx, at) }
func (idleDraft) Close()                                                        {}

func (s saver) List(ctx context.Context, at *desired.BackupTarget, name cluster.DataName) (all []backup.Info, err error) {
	passwords, err := s.targetPasswords(ctx, at)
	if err != nil {
		return nil, err
	}
	err = s.do(ctx, func() error {
		for _, b := range s.saved {
			if b.Name == name && !b.removed && b.opensWith(passwords) {
				all = append(all, b.Info)
			}
		}
		return nil
	})
	slices.SortStableFunc(all, func(a, b backup.Info) int { return a.At.Compare(b.At) })
	return all, err
}

func (s saver) Restore(ctx context.Context, _ *desired.BackupTarget, id string, to backup.Destination) error {
	return s.with(ctx, id, func(i int, b *savedBackup) error {
		if b.files != nil {
			return writeFiles(to.Directory, b.files)
		}
		into := place{s.engine.name, filepath.Base(to.Directory)}
		volume, exists := s.engine.volumes[into.volume]
		switch {
		case !exists:
			return fmt.Errorf("write to %s: %w", to.Directory, os.ErrNotExist)
		case volume.Labels[engine.LabelScratch] != "":
		case s.restoresFail:
			s.uses = append(s.uses, backupUse{backupRestoreFailed, i, into})
			return fmt.Errorf("write to %s: %w", into.volume, syscall.EIO)
		default:
			s.uses = append(s.uses, backupUse{backupRestored, i, into})
			s.restored, s.restores = b.holds, s.restores+1
		}
		s.engine.written[into.volume] = b.holds
		return nil
	})
}

func (s saver) Compare(ctx context.Context, _ *desired.BackupTarget, id, directory string) error {
	var slow bool
	s.set(func() {
		slow = s.slowFailure && slices.ContainsFunc(s.saved, func(b savedBackup) bool { return b.ID == id && b.bad })
	})
	if slow {
		sleep(ctx, slowFailureTime)
	}
	return s.with(ctx, id, func(i int, b *savedBackup) error {
		if !b.bad && b.holds == s.engine.written[filepath.Base(directory)] {
			s.uses = append(s.uses, backupUse{kind: backupVerified, backup: i})
			return nil
		}
		if b.failedAt.IsZero() {
			b.failedAt = time.Now()
		}
		s.uses = append(s.uses, backupUse{kind: backupFailedVerification, backup: i})
		return fmt.Errorf("%s differs: %w", thingsFile, backup.ErrDamaged)
	})
}

func (s saver) SetVerification(ctx context.Context, _ *desired.BackupTarget, id string, result cluster.Verification) error {
	return s.with(ctx, id, func(_ int, b *savedBackup) error {
		if b.Verification = result; result.Passed() && b.passedAt.IsZero() {
			b.passedAt = time.Now()
		}
		return nil
	})
}

func (s saver) Remove(ctx context.Context, _ *desired.BackupTarget, _ cluster.DataName, ids []string) error {
	return s.do(ctx, func() error {
		for i := range s.saved {
			if b := &s.saved[i]; b.Cluster == s.config.Cluster && !b.removed && slices.Contains(ids, b.ID) {
				b.removed = true
				s.uses = append(s.uses, backupUse{kind: backupRemoved, backup: i})
			}
		}
		return nil
	})
}

// thingsFile is the file in a volume's directory that holds its value of engine.written.
const thingsFile = "things"

// VolumePath implements engine.DataEngine. It writes the volume's contents to thingsFile. A volume
// without writes is an empty directory, as it is on a real engine.
func (c *client) VolumePath(ctx context.Context, name string) (string, error) {
	directory := filepath.Join(c.files, name)
	err := c.call(ctx, 0, func() error {
		if _, there := c.volumes[name]; !there {
			return fmt.Errorf("volume %s: %w", name, engine.ErrNotFound)
		}
		if err := os.MkdirAll(directory, 0o700); err != nil {
			return err
		}
		if c.written[name] == 0 {
			return os.RemoveAll(filepath.Join(directory, thingsFile))
		}
		return os.WriteFile(filepath.Join(directory, thingsFile), []byte(strconv.Itoa(c.written[name])), 0o600)
	})
	return directory, err
}

func (c *client) VolumeMark(ctx context.Context, name string) (mark engine.CopyMark, err error) {
	err = c.call(ctx, 0, func() error {
		mark = engine.EffectiveMark(c.volumes[name].Labels, c.marks[name])
		return nil
	})
	return mark, err
}

// MarkVolume implements engine.DataEngine. When a copy is marked complete, its thingsFile becomes
// the volume's contents.
func (c *client) MarkVolume(ctx context.Context, name string, mark engine.CopyMark) error {
	return c.call(ctx, 0, func() error {
		if mark.Copied {
			data, err := os.ReadFile(filepath.Join(c.files, name, thingsFile))
			if errors.Is(err, os.ErrNotExist) {
				data, err = []byte("0"), nil
			}
			if err == nil {
				c.written[name], err = strconv.Atoi(string(data))
			}
			if err != nil {
				return err
			}
		}
		c.marks[name] = mark
		return nil
	})
}

func (c *client) Pause(context.Context, string) error   { return errors.New("nobody asks for it") }
func (c *client) Unpause(context.Context, string) error { return errors.New("nobody asks for it") }

func (c *client) Pipe(context.Context, string, []string, io.Reader, io.Writer) (int, string, error) {
	return 0, "", errors.New("nobody asks for it")
}
