package dashboard

import (
	"context"
	"strings"
	"time"
)

// LogLine is one line of a replica's log.
type LogLine struct {
	Time    time.Time
	Service string
	Slot    int
	Stderr  bool
	Text    string
}

// maxShownBytes is the length at which the dashboard truncates a log line.
const maxShownBytes = 64 << 10

// logLines returns a deployment's latest log lines that contain the string find, ignoring case. The
// parameter most is the maximum number of lines.
func (d *Dashboard) logLines(ctx context.Context, deployment, service, find string, most int) ([]LogLine, error) {
	tail := most
	if find != "" {
		tail = searchedLines
	}
	find = strings.ToLower(find)
	var out []LogLine
	err := d.source.LastLines(ctx, deployment, service, tail, func(line LogLine) error {
		if find == "" || strings.Contains(strings.ToLower(line.Text), find) {
			if len(line.Text) > maxShownBytes {
				line.Text = strings.ToValidUTF8(line.Text[:maxShownBytes], "") + "…"
			}
			if out = append(out, line); len(out) > 2*most {
				out = append(out[:0], out[len(out)-most:]...)
			}
		}
		return nil
	})
	return out[max(len(out)-most, 0):], err
}
