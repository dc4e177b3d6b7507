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
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// archive is the place outside of all machines where backups are.
type archive struct {
	mu       sync.Mutex // guards the fields below
	away     bool
	saved    []backup
	restored int // how much the volume held that a service was to begin with last
	restores int // how often that was done
}

// backup is how much a volume held.
type backup struct {
	agent.SavedData
	volume string
	holds  int
}

// holds is how much the volume held that was restored last.
func (a *archive) holds() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.restored
}

// saver is what one machine has of the archive. The path of a volume is its name.
type saver struct {
	*archive
	engine  *engine
	cluster string
}

var (
	_ agent.Archive    = saver{}
	_ agent.DataEngine = (*client)(nil)
)

// archiveTime is what each call of the archive takes.
const archiveTime = 3 * time.Second

// do waits for as long as it takes, and then has the effect, with the locks of both held.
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
		return fmt.Errorf("no route: %w", agent.ErrTargetAway)
	}
	return effect()
}

func (s saver) Save(ctx context.Context, _ *desired.BackupTarget, of agent.DataName, from agent.Contents) (saved agent.SavedData, err error) {
	began := cmp.Or(from.At, time.Now())
	err = s.do(ctx, func() error {
		saved = agent.SavedData{ID: fmt.Sprint(len(s.saved)), Name: of, Cluster: s.cluster, At: began, Branch: from.Branch, KeepUntil: from.KeepUntil, Reason: from.Reason}
		s.saved = append(s.saved, backup{saved, filepath.Base(from.Directory), s.engine.written[filepath.Base(from.Directory)]})
		return nil
	})
	return saved, err
}

func (s saver) List(ctx context.Context, _ *desired.BackupTarget, _ agent.DataName) (all []agent.SavedData, err error) {
	err = s.do(ctx, func() error {
		for _, b := range s.saved {
			all = append(all, b.SavedData)
		}
		return nil
	})
	return all, err
}

func (s saver) Restore(ctx context.Context, _ *desired.BackupTarget, id string, to agent.Destination) error {
	return s.do(ctx, func() error {
		i := slices.IndexFunc(s.saved, func(b backup) bool { return b.ID == id })
		volume := filepath.Base(to.Directory)
		if _, there := s.engine.volumes[volume]; i < 0 || !there {
			return errors.New("there is no such backup, or no such volume")
		}
		s.engine.written[volume] = s.saved[i].holds
		if volume == restoredVolume || volume == shopVolume {
			s.restored, s.restores = s.saved[i].holds, s.restores+1
		}
		return nil
	})
}

func (s saver) Compare(ctx context.Context, _ *desired.BackupTarget, id, directory string) error {
	return s.do(ctx, func() error {
		if !slices.ContainsFunc(s.saved, func(b backup) bool { return b.ID == id && b.holds == s.engine.written[filepath.Base(directory)] }) {
			return errors.New("it differs")
		}
		return nil
	})
}

func (s saver) SetVerification(ctx context.Context, _ *desired.BackupTarget, id string, v cluster.Verification) error {
	return s.do(ctx, func() error {
		i := slices.IndexFunc(s.saved, func(b backup) bool { return b.ID == id })
		if i < 0 {
			return errors.New("no such backup")
		}
		s.saved[i].Verification = v
		return nil
	})
}

func (s saver) Remove(ctx context.Context, _ *desired.BackupTarget, _ []string) error {
	return s.do(ctx, func() error { return nil })
}

// thingsFile holds how much was written to a volume.
const thingsFile = "things"

// VolumePath implements agent.DataEngine. What the volume holds is in a file there.
func (c *client) VolumePath(ctx context.Context, name string) (string, error) {
	directory := filepath.Join(c.files, name)
	err := c.call(ctx, 0, func() error {
		if _, there := c.volumes[name]; !there {
			return fmt.Errorf("volume %s: %w", name, agent.ErrNotFound)
		}
		if err := os.MkdirAll(directory, 0o700); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(directory, thingsFile), []byte(strconv.Itoa(c.written[name])), 0o600)
	})
	return directory, err
}

func (c *client) VolumeMark(ctx context.Context, name string) (mark agent.CopyMark, err error) {
	err = c.call(ctx, 0, func() error {
		mark = agent.MarkOf(c.volumes[name].Labels, c.marks[name])
		return nil
	})
	return mark, err
}

// MarkVolume implements agent.DataEngine. What was copied into the files of a volume is what it holds.
func (c *client) MarkVolume(ctx context.Context, name string, mark agent.CopyMark) error {
	return c.call(ctx, 0, func() error {
		if mark.Whole {
			data, err := os.ReadFile(filepath.Join(c.files, name, thingsFile))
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
