package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

var _ engine.DataEngine = (*Engine)(nil)

// VolumePath implements engine.DataEngine.
func (e *Engine) VolumePath(ctx context.Context, name string) (string, error) {
	res, err := e.api().VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if err != nil {
		return "", translate(err)
	}
	v := res.Volume
	switch {
	case v.Driver != "local" || v.Mountpoint == "":
		return "", fmt.Errorf("the volume's driver %s does not expose its files: back up a command's output instead (dump)", v.Driver)
	case !isPlainDirectory(v) && !isMounted(v.Mountpoint):
		return "", errors.New("the volume is a separate file system, which is mounted only while a container uses it")
	}
	if _, err := os.Stat(v.Mountpoint); err != nil {
		return "", fmt.Errorf("the volume's files are not accessible to jacod: %w", err)
	}
	return v.Mountpoint, nil
}

// markFile is the file that stores a volume's engine.CopyMark. The file is next to the volume's
// data directory, so containers cannot see it and the engine removes it with the volume.
const markFile = "jaco-copy.json"

// markOf returns the stored copy status of a listed volume. If the status is unreadable, the volume
// is treated as incomplete.
func markOf(v volume.Volume) engine.CopyMark {
	mark, err := readMark(v)
	if err != nil {
		return engine.CopyMark{Partial: true}
	}
	return mark
}

func readMark(v volume.Volume) (engine.CopyMark, error) {
	var mark engine.CopyMark
	if v.Driver != "local" || v.Mountpoint == "" {
		return engine.EffectiveMark(v.Labels, mark), nil
	}
	file := filepath.Join(filepath.Dir(v.Mountpoint), markFile)
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return engine.EffectiveMark(v.Labels, mark), nil
	}
	if err == nil {
		err = json.Unmarshal(data, &mark)
	}
	if err != nil {
		return mark, fmt.Errorf("%w; if the volume's data is complete, replace the content of %s with {}", err, file)
	}
	return mark, nil
}

// VolumeMark implements engine.DataEngine. Unlike ListVolumes, it returns an error for an
// unreadable mark. Reporting the volume as incomplete would allow a move to overwrite it.
func (e *Engine) VolumeMark(ctx context.Context, name string) (engine.CopyMark, error) {
	res, err := e.api().VolumeInspect(ctx, name, client.VolumeInspectOptions{})
	if err != nil {
		return engine.CopyMark{}, translate(err)
	}
	return readMark(res.Volume)
}

// MarkVolume implements engine.DataEngine.
func (e *Engine) MarkVolume(ctx context.Context, name string, mark engine.CopyMark) error {
	path, err := e.VolumePath(ctx, name)
	if err != nil {
		return err
	}
	data, err := json.Marshal(mark)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(filepath.Dir(path), markFile), data)
}

// isMounted reports whether a file system is mounted at a path.
func isMounted(path string) bool {
	table, err := readMountTable()
	return err == nil && table.has(path)
}

// Pause implements engine.DataEngine.
func (e *Engine) Pause(ctx context.Context, id string) error {
	_, err := e.api().ContainerPause(ctx, id, client.ContainerPauseOptions{})
	return translate(err)
}

// Unpause implements engine.DataEngine.
func (e *Engine) Unpause(ctx context.Context, id string) error {
	_, err := e.api().ContainerUnpause(ctx, id, client.ContainerUnpauseOptions{})
	if cerrdefs.IsConflict(err) || cerrdefs.IsInternal(err) && strings.Contains(err.Error(), "is not paused") {
		return nil
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return e.unpauseBlocked(ctx, id)
	}
	return translate(err)
}

// maxStderr is the number of bytes of a command's standard error that are kept.
const maxStderr = 4096

// Pipe implements engine.DataEngine. The output writer may block for any length of time. Either it
// receives the command's whole output, or Pipe returns an error (see readAhead).
func (e *Engine) Pipe(ctx context.Context, id string, command []string, in io.Reader, out io.Writer) (status int, problems string, err error) {
	execID, err := e.createExec(ctx, id, client.ExecCreateOptions{Cmd: command, AttachStdin: in != nil, AttachStdout: true, AttachStderr: true}, nil)
	if err != nil {
		return 0, "", err
	}
	started := time.Now()
	attached, err := e.api().ExecAttach(ctx, execID, client.ExecAttachOptions{})
	if err != nil {
		return 0, "", translate(err)
	}
	defer attached.Close()
	// The hijacked connection does not observe ctx.
	defer context.AfterFunc(ctx, attached.Close)()
	fed := make(chan error, 1)
	if in != nil {
		go func() { // exits when the command stops reading or the connection is closed
			_, err := io.Copy(attached.Conn, in)
			fed <- errors.Join(err, attached.CloseWrite())
		}()
	}
	var stream io.Reader = attached.Reader
	if out == nil {
		out = io.Discard
	} else {
		buffered := newReadAhead(ctx, stream, started, func(ctx context.Context) bool {
			res, err := e.api().ExecInspect(ctx, execID, client.ExecInspectOptions{})
			return err == nil && res.Running
		})
		defer buffered.close()
		stream = buffered
	}
	kept := &tailWriter{limit: maxStderr}
	if _, err := stdcopy.StdCopy(out, kept, stream); err != nil || ctx.Err() != nil {
		return 0, string(kept.data), cmp.Or(ctx.Err(), translate(err))
	}
	ran, err := e.api().ExecInspect(ctx, execID, client.ExecInspectOptions{})
	switch {
	case err != nil:
		return 0, string(kept.data), translate(err)
	case ran.Running:
		return 0, string(kept.data), errors.New("the command closed its output but is still running")
	}
	return ran.ExitCode, string(kept.data), nil
}

// tailWriter is an io.Writer that keeps only the last bytes written to it.
type tailWriter struct {
	data  []byte
	limit int
}

func (t *tailWriter) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	t.data = t.data[max(0, len(t.data)-t.limit):]
	return len(p), nil
}

// syncMarkFile is stored beside a volume's data, like markFile. It is a separate file, so that it can be
// removed on a full disk.
const syncMarkFile = "jaco-synced.json"

var _ engine.SyncMarks = (*Engine)(nil)

// SyncMark implements engine.SyncMarks.
func (e *Engine) SyncMark(ctx context.Context, name string) (mark time.Time, err error) {
	path, err := e.VolumePath(ctx, name)
	if err != nil {
		return mark, err
	}
	data, err := os.ReadFile(filepath.Join(filepath.Dir(path), syncMarkFile))
	if errors.Is(err, fs.ErrNotExist) {
		return mark, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &mark)
	}
	return mark, err
}

// SetSyncMark implements engine.SyncMarks.
func (e *Engine) SetSyncMark(ctx context.Context, name string, at time.Time) error {
	path, err := e.VolumePath(ctx, name)
	if err != nil {
		return err
	}
	path = filepath.Join(filepath.Dir(path), syncMarkFile)
	data, err := json.Marshal(at)
	if err == nil {
		err = atomicfile.Write(path, data)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(path))
	}
	return nil
}
