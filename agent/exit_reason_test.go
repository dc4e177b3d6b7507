package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

func TestExitOutcome(t *testing.T) {
	ago := func(d time.Duration) time.Time { return noon.Add(-d) }
	tests := []struct {
		name  string
		c     engine.Container
		seen  eventSummary
		want  string
		drift bool
		taken bool
		code  int // 0 means not checked
	}{
		{name: "a crash", c: engine.Container{ExitCode: 3}, seen: eventSummary{diedAt: noon}, want: "exited with code 3"},
		{name: "clean exit", c: engine.Container{}, seen: eventSummary{diedAt: noon}, want: "exited with code 0"},
		{name: "no events seen", c: engine.Container{ExitCode: 137}, want: "exited with code 137"},
		{name: "docker stop", c: engine.Container{ExitCode: 143, StopGrace: 10 * time.Second},
			seen: eventSummary{diedAt: noon, terminatingSignal: ago(9 * time.Second)},
			want: "the container was stopped manually and exited with code 143", drift: true},
		{name: "docker stop with a custom signal", c: engine.Container{},
			seen: eventSummary{diedAt: noon, anySignal: ago(10 * time.Millisecond)},
			want: "the container was stopped manually and exited with code 0", drift: true},
		{name: "stop event", c: engine.Container{}, seen: eventSummary{diedAt: noon, stopped: true},
			want: "the container was stopped manually and exited with code 0", drift: true},
		{name: "old signal is ignored", c: engine.Container{ExitCode: 1, StopGrace: 10 * time.Second},
			seen: eventSummary{diedAt: noon, anySignal: ago(time.Minute), terminatingSignal: ago(time.Hour)},
			want: "exited with code 1"},
		{name: "signal after the exit is ignored", c: engine.Container{ExitCode: 1},
			seen: eventSummary{diedAt: noon, anySignal: noon.Add(time.Second)}, want: "exited with code 1"},
		{name: "out of memory", c: engine.Container{ExitCode: 137, OOMKilled: true}, seen: eventSummary{diedAt: noon},
			want: "out of memory, exited with code 137"},
		{name: "out of memory by event", c: engine.Container{ExitCode: 137}, seen: eventSummary{diedAt: noon, oom: true},
			want: "out of memory, exited with code 137"},
		{name: "docker stop after a child ran out of memory", c: engine.Container{ExitCode: 143, OOMKilled: true},
			seen: eventSummary{diedAt: noon, oom: true, stopped: true},
			want: "the container was stopped manually and exited with code 143", drift: true},
		{name: "shutdown after a child ran out of memory", c: engine.Container{ExitCode: 143, OOMKilled: true},
			taken: true, want: "stopped by a shutdown of Docker or the machine, exited with code 143"},
		{name: "restarted: exit code from the event", c: engine.Container{}, seen: eventSummary{diedAt: noon, exitCode: 7},
			want: "exited with code 7"},
		{name: "engine shutdown", c: engine.Container{ExitCode: 0}, seen: eventSummary{diedAt: noon, anySignal: noon}, taken: true,
			want: "stopped by a shutdown of Docker or the machine, exited with code 0", code: 137},
		{name: "never ran", c: engine.Container{ExitCode: 127, Error: "no such file"}, want: "cannot start the container: no such file"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			o := exitOutcome(tt.c, tt.seen, tt.taken)
			if o.reason != tt.want || o.phase != cluster.Failed {
				t.Errorf("got %s %q, want %q", o.phase, o.reason, tt.want)
			}
			if tt.code != 0 && o.exitCode != tt.code {
				t.Errorf("exit code %d, want %d", o.exitCode, tt.code)
			}
			if drift := o.event == cluster.EventDriftCorrected; drift != tt.drift {
				t.Errorf("reported as drift: %t, want %t", drift, tt.drift)
			}
		})
	}
}
