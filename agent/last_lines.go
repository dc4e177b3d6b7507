package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// Container output may contain secrets, so it never leaves the node automatically. The last lines
// of a crashed container are kept on the node, and returned when its log is requested.

// LineFiles stores the last log lines of removed containers in memory, as SecretFiles does for
// secrets.
type LineFiles interface {
	SecretFiles
	// Read returns the contents of a replica's first file, or nil if there is none.
	Read(replica string) ([]byte, error)
}

// maxLastLines and maxLastBytes limit how much of a container's log is kept.
const (
	maxLastLines = 200
	maxLastBytes = 64 << 10
)

// lineKeeper keeps a replica's last log lines until the replica's record is deleted.
type lineKeeper struct {
	files LineFiles
	replicaFiles
}

func newLineKeeper(files LineFiles) *lineKeeper {
	return &lineKeeper{files: files, replicaFiles: replicaFiles{store: files, held: map[string]bool{}}}
}

// saveLastLines saves the last log lines of a container that has exited or is about to be removed,
// and reports whether it saved any.
func (x *executor) saveLastLines(ctx context.Context, replica string, c *engine.Container) (kept bool, err error) {
	if replica == "" {
		return false, nil
	}
	var lines []engine.LogLine
	err = x.do(ctx, 0, func(ctx context.Context) error {
		return x.engine.Logs(ctx, c.ID, engine.LogOptions{Tail: maxLastLines}, func(l engine.LogLine) error {
			lines = append(lines, l)
			return nil
		})
	})
	if lines = limitLines(append(lines, healthLines(c)...)); len(lines) == 0 {
		return false, err
	}
	data, failed := encodeLines(lines)
	if failed == nil {
		x.lines.hold(replica)
		_, failed = x.lines.files.Put(replica, []SecretFile{{Data: data, Mode: 0o600}})
	}
	if failed != nil {
		x.log.With(containerAttrs(c)...).Warn("cannot save the last log lines of a container", "error", failed)
	}
	return failed == nil, err
}

// storedLine is the JSON form of a kept line. JSON strings cannot hold invalid UTF-8, so such a line
// is stored in Raw instead of Text.
type storedLine struct {
	engine.LogLine
	Raw []byte `json:",omitempty"`
}

func encodeLines(lines []engine.LogLine) ([]byte, error) {
	stored := make([]storedLine, len(lines))
	for i, l := range lines {
		if stored[i].LogLine = l; !utf8.ValidString(l.Text) {
			stored[i].Text, stored[i].Raw = "", []byte(l.Text)
		}
	}
	return json.Marshal(stored)
}

func decodeLines(data []byte) ([]engine.LogLine, error) {
	var stored []storedLine
	err := json.Unmarshal(data, &stored)
	lines := make([]engine.LogLine, len(stored))
	for i, s := range stored {
		lines[i] = s.LogLine
		lines[i].Text += string(s.Raw)
	}
	return lines, err
}

// limitLines returns the longest suffix of lines that fits in maxLastBytes.
func limitLines(lines []engine.LogLine) []engine.LogLine {
	room := maxLastBytes
	for i, line := range slices.Backward(lines) {
		if room -= len(line.Text); room < 0 {
			return lines[i+1:]
		}
	}
	return lines
}

// healthLines returns the output of a container's last failed healthcheck as log lines.
func healthLines(c *engine.Container) []engine.LogLine {
	var lines []engine.LogLine
	output := c.HealthOutput
	if output != "" && c.Labels[labelSecretHealthcheck] != "" {
		output = withheldHealthOutput
	}
	for text := range strings.Lines(display.Cut(output, maxHealthOutputBytes)) {
		lines = append(lines, engine.LogLine{Time: time.Now(), Text: "healthcheck: " + engine.Sanitize(text)})
	}
	return lines
}

// logsHint returns a hint with the command that shows a replica's log.
func logsHint(view *verified.View, r cluster.Replica) string {
	return "see jaco status logs " + view.DisplayName(r.Deployment) + "/" + r.Service
}

// Logs passes each line of a replica's log to the callback. Unless o.Follow is set, the output of a
// failed healthcheck is appended. If the container was removed, Logs reads the saved log, or else
// the last lines that were kept in memory. It returns ErrNotFound if no log exists.
func (a *Agent) Logs(ctx context.Context, r cluster.Replica, o engine.LogOptions, line func(engine.LogLine) error) error {
	name := engine.ContainerName(r)
	var lines []engine.LogLine
	if !o.Follow {
		// Inspect the container before reading its log. If the container is removed in between, the
		// saved log already includes the healthcheck output.
		c, err := engine.Call(ctx, inspectTimeout, func(ctx context.Context) (engine.Container, error) { return a.Engine.Inspect(ctx, name) })
		if err == nil {
			lines = healthLines(&c)
		}
	}
	switch err := a.Engine.Logs(ctx, name, o, line); {
	case errors.Is(err, engine.ErrNotFound):
		if saved := a.savedLines(ctx, r, o, line); !errors.Is(saved, engine.ErrNotFound) {
			return saved
		}
		kept, failed := a.keptLines(r.ID, o)
		if failed != nil || len(kept) == 0 {
			return errors.Join(err, failed)
		}
		lines = kept
	case err != nil:
		return withLogRemedy(err, a.Views.View(), r)
	}
	for _, l := range lines {
		if err := line(l); err != nil {
			return err
		}
	}
	return nil
}

// withLogRemedy adds the command that replaces a damaged log to an error about that log. It returns other errors
// unchanged, and also those of a job's run or an ended replica, which a restart would not replace.
func withLogRemedy(err error, view *verified.View, r cluster.Replica) error {
	canRestart := r.Phase.Live() && r.Due.IsZero()
	if !errors.Is(err, engine.ErrLogDamaged) || !canRestart {
		return err
	}
	command := verified.ReviewCommand(view.DisplayName(r.Deployment)+"/"+r.Service, signing.ActionRestart)
	return fmt.Errorf("%w. To restart the service with a new log, run: %s", err, command)
}

// keptLines returns the saved last lines of a replica whose container was removed.
func (a *Agent) keptLines(replica string, o engine.LogOptions) ([]engine.LogLine, error) {
	data, err := a.LastLines.Read(replica)
	if err != nil || data == nil {
		return nil, err
	}
	lines, err := decodeLines(data)
	if err != nil {
		return nil, fmt.Errorf("decode the last log lines: %w", err)
	}
	for len(lines) > 0 && (lines[0].Time.Before(o.Since) || o.Tail > 0 && len(lines) > o.Tail) {
		lines = lines[1:]
	}
	return lines, nil
}

// saveBackupOutput saves the output of the command that has failed a backup, if there is any. Clients read it
// like the log of a removed container, and need the same permission.
func saveBackupOutput(files LogFiles, log *slog.Logger, r *backup.Run, failure error) {
	failed, ok := errors.AsType[engine.OutputError](failure)
	if !ok {
		return
	}
	about := SavedLog{Container: r.Name.LogName() + "@" + r.Name.Deployment, Deployment: r.Name.Deployment, Service: r.Volume.Backup.Service, Replica: r.Name.LogName()}
	if err := files.Save(about, func(line func(engine.LogLine) error) (err error) {
		for text := range strings.Lines(strings.TrimSpace(failed.Output)) {
			err = errors.Join(err, line(engine.LogLine{Time: time.Now(), Stderr: true, Text: strings.TrimSuffix(text, "\n")}))
		}
		return err
	}); err != nil {
		log.Warn("cannot save the output of a failed backup command", "volume", r.Name.String(), "error", err)
	}
}
