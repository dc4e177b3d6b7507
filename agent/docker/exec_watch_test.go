package docker

import (
	"testing"
	"time"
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
