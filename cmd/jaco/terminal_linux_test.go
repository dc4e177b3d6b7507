package main

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/approve"
	"github.com/jaco-sh/jaco/cmd/jaco/audit"
	"github.com/jaco-sh/jaco/cmd/jaco/show"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// printNarrow returns the text that a function writes to a terminal of 80 columns. It checks that each line fits.
func printNarrow(t *testing.T, write func(out io.Writer)) string {
	t.Helper()
	const columns = 80
	t.Setenv("NO_COLOR", "1")
	screen, out := clitest.OpenTerminal(t)
	check(t, unix.IoctlSetWinsize(int(out.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}))
	printed := make(chan []byte, 1)
	go func() {
		data, _ := io.ReadAll(screen) // a closed terminal ends with EIO
		printed <- data
	}()
	write(out)
	check(t, out.Close())
	text := string(<-printed)
	t.Log("\n" + text)
	for line := range strings.SplitSeq(text, "\r\n") {
		if width := utf8.RuneCountInString(line); width > columns {
			t.Errorf("the line %q has %d columns", line, width)
		}
	}
	return text
}

func TestPlanAndStatusFitTerminal(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1), "prod", "staging", "preview-amber", "preview-blue", "preview-coral")
	m.As("alice").Serve()
	check(t, m.Write(map[string]string{
		"deployments/bookkeeping/compose.yaml": "services:\n  db: {image: postgres:17, volumes: ['ledger-database:/data']}\n" +
			"volumes: {ledger-database: {}}\n",
		"deployments/bookkeeping/env/staging/override.yaml": "services: {}\n", // the plan warns about an unread file
	}))
	text := printNarrow(t, func(out io.Writer) {
		for _, args := range [][]string{{"status"}, {"status", "plan", "--offline"}} {
			if err := m.Execute(t, nil, out, args); err != nil {
				t.Errorf("jaco %s: %v", args, err)
			}
		}
	})
	wantParts(t, text, "preview-coral", "\n! ", "created empty")
	if strings.Count(text, "\nVOLUME") != 1 {
		t.Error("want the volumes in one table")
	}
}

func TestRefusalsAndErrorsFitTerminal(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.As("alice").Serve()
	mount := "/srv/" + strings.Repeat("a-long-directory-name/", 3) + "data:/data"
	const command = "git revert --no-edit 71ba8e6741ce ab8b64d60bfc 0123456789ab && git push origin"
	text := printNarrow(t, func(out io.Writer) {
		check(t, m.Write(map[string]string{"deployments/blog/compose.yaml": "services: {web: {image: web:1, volumes: ['/srv/blog:/data']}}\n"}))
		err := m.Execute(t, nil, out, []string{"status", "plan", "--offline"})
		printError(out, fmt.Errorf("%w%s\n%s\nTo undo it, run: %[3]s", err, strings.Repeat(", and more", 10), command))
		table := terminal.NewTable(out, "SERVICE", "FIELDS")
		table.WrapLast()
		table.Add(terminal.TextCell("web"), terminal.TextCell("mounts: ["+mount+"]"))
		check(t, table.Flush())
	})
	wantParts(t, text, "Refused:", `- {deployment: blog, privileges: ["bind:/srv/blog"]}`, "and more", "a-long-directory-name")
	if strings.Count(text, command) != 2 {
		t.Error("want both commands on lines of their own")
	}
}

func TestOutputFitsTerminal(t *testing.T) {
	text := printNarrow(t, func(out io.Writer) { printWideRecords(t, out) })
	wantParts(t, text, "failed", "the target is full", "-o wide", "!ADDED", "ab8b64d60bfc")
	if strings.Count(text, "VOLUME ") != 1 || strings.Count(text, "NUMBER") != 1 || strings.Count(text, "note.") != 20 {
		t.Error("want each table in one part, and the whole note")
	}
}

func printWideRecords(t *testing.T, out io.Writer) {
	at := new(time.Date(2026, 3, 1, 4, 0, 0, 0, time.UTC))
	check(t, show.RenderBackups(out, &status.Status{Backups: []status.Backup{{
		Deployment: "wordpress", Volume: "database", Node: "server-1", Target: "offsite", Size: 1 << 30, Added: 1 << 20,
		State: status.BackupFailed, Reason: "the target is full",
		Entries: []status.BackupEntry{{At: *at}},
		SavedAt: at, BeganAt: at, EndedAt: at, ProvedAt: at, Next: at,
	}}}, false))
	approve.RenderOutcomes(out, []review.Outcome{{Notes: []string{strings.Repeat("A long note. ", 20)}}}, "", false)
	check(t, audit.PrintRecords(out, []cluster.AuditRecord{{
		Number: 1, Time: *at, Type: "rolled-back", Actor: "node:server-1", Deployment: "wordpress", Revision: "71ba8e6741ce",
		Message: "revision 71ba8e6741ce was rolled back to ab8b64d60bfc",
	}}, "table", true))
}
