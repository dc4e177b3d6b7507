package docker

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/events"

	"github.com/jaco-sh/jaco/agent/engine"
)

func TestProbeSchedule(t *testing.T) {
	start := time.Unix(1_800_000_000, 0)
	p := &probeSchedule{command: "check -q", interval: 10 * time.Second, startInterval: 2 * time.Second, startPeriodEnd: start.Add(5 * time.Second)}
	for _, step := range []struct {
		why     string
		second  int
		command string
		want    bool
	}{
		{"the first healthcheck", 2, "check -q", true},
		{"an imitation in the start period", 3, "check -q", false},
		{"the start interval", 4, "check -q", true},
		{"the last start interval", 6, "check -q", true},
		{"an imitation after the start period", 9, "check -q", false},
		{"another command on time", 16, "check -q; sh", false},
		{"a healthcheck after imitations", 16, "check -q", true},
		{"an imitation just before a healthcheck", 25, "check -q", true},
		{"the healthcheck that is reported in its place", 26, "check -q", false},
		{"the next healthcheck", 36, "check -q", true},
		{"a clock that was set back", 20, "check -q", true},
	} {
		if got := p.accept(step.command, start.Add(time.Duration(step.second)*time.Second)); got != step.want {
			t.Errorf("%s: accept = %t", step.why, got)
		}
	}
}

func TestExecEvents(t *testing.T) {
	var got []string
	w := &execWatch{
		Engine: &Engine{cluster: "ours"}, probes: map[string]*probeSchedule{"c": {}},
		report: func(e engine.ManualExec) { got = append(got, e.Program+" in "+e.Container) },
	}
	w.ownExecs.add("own", time.Now())
	for _, attributes := range []map[string]string{
		{"name": "hook", "execID": "own", engine.LabelCluster: "ours"},
		{"name": "same-command", "execID": "1", engine.LabelCluster: "ours"},
		{"name": "other-cluster", "execID": "2", engine.LabelCluster: "theirs"},
		{"name": engine.VerifyPrefix + "renamed", "execID": "3", engine.LabelCluster: "ours"},
		{"name": "restore", "execID": "4", engine.LabelScratch: "n1"},
	} {
		w.handle(t.Context(), events.Message{Action: "exec_start: pg_dump shop", Actor: events.Actor{ID: "c", Attributes: attributes}})
	}
	want := []string{"pg_dump in same-command", "pg_dump in " + engine.VerifyPrefix + "renamed", "pg_dump in restore"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("reported execs (-want +got):\n%s", diff)
	}
}

func TestProgramName(t *testing.T) {
	for command, want := range map[string]string{
		"/usr/bin/mysql -psecret": "/usr/bin/mysql",
		"PASSWORD=secret psql":    "PASSWORD",
		"db://me:secret@host ":    "db",
		"sh\x1b[2J ":              "sh",
		" secret":                 "",
	} {
		if got := programName.FindString(command); got != want {
			t.Errorf("the program of %q is %q, want %q", command, got, want)
		}
	}
}
