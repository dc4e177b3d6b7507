package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestYesAnswersEveryQuestion(t *testing.T) {
	p := newPullRequest(t, newRelease)
	wantParts(t, p.jaco(t, "", "audit review --head HEAD --yes"), "--yes requires --sign")
	wantParts(t, p.jaco(t, "n\n", "audit review --head HEAD --sign --yes"),
		"Pushed the tag approve/shop@prod/", "Pushed the tag approve/shop@staging/", "!error")

	p = newPullRequest(t, map[string]string{"README.md": "text\n"})
	wantParts(t, p.jaco(t, "", "audit review --head HEAD --sign --yes"), "Nothing to approve", "!error")
}

// typedInput returns a terminal at which a person has typed text.
func typedInput(t *testing.T, text string) *os.File {
	t.Helper()
	keyboard, input := openTerminal(t)
	rig.Must[int](t)(io.WriteString(keyboard, text))
	return input
}

// requestCommand makes the node report a waiting command of alice. Each tag that is pushed later is reported as done.
func (m *team) requestCommand(line string) {
	const tag = "exec/shop/web/1"
	waiting := status.Action{
		Tag:      tag,
		Action:   signing.ActionExec,
		Service:  "web",
		State:    status.TagPending,
		Command:  line,
		Timeout:  90,
		Revision: m.node.tip.String(),
		Approve:  "git tag -s …",
		Review:   "jaco audit review shop --sign",
	}
	m.node.services = []status.Service{{Name: "web", Revision: waiting.Revision}}
	m.node.onRefresh = func() {
		actions := []status.Action{waiting}
		for pushed := range strings.FieldsSeq(m.sh("git -C " + m.origin + " tag --list 'exec/*'")) {
			actions = append(actions, status.Action{Tag: pushed, State: status.TagDone})
		}
		m.node.mu.Lock()
		defer m.node.mu.Unlock()
		m.node.actions = map[string][]status.Action{"shop": actions}
	}
}

func TestScriptApprovesOnlyNamedCommand(t *testing.T) {
	const (
		line     = `sh -c 'echo "a\b" $HOME'`
		approved = "Pushed the tag exec/shop/web/1" + signing.ApprovalSeparator
	)
	m := newTeam(t, teamRules(2))
	m.requestCommand(line)
	m.serve()

	wantParts(t, m.run("y\n", "audit review shop --sign"), "error: nothing was signed", "!Pushed")
	out := m.run("", "audit review shop --sign --yes")
	wantParts(t, out, "!error", "!Pushed")
	wantParts(t, m.jacoReading(t, typedInput(t, "y\n"), strings.Fields("audit review shop --sign --yes")), "!Pushed")
	wantParts(t, m.jacoReading(t, typedInput(t, "y\n"), strings.Fields("audit review shop --sign")), approved, "!error")

	_, printed, _ := strings.Cut(out, "run: jaco ")
	args := strings.Split(strings.TrimSpace(m.sh(`printf '%s\n' `+printed)), "\n")
	wantParts(t, m.jacoReading(t, strings.NewReader("y\n"), args), approved, "!error")

	// Another command, or another time limit, is a new request.
	for _, flags := range [][]string{{"--exec", "true", "--timeout", "90s"}, {"--exec", line}} {
		args := append(strings.Fields("audit review shop/web --sign --yes"), flags...)
		wantParts(t, m.jacoReading(t, strings.NewReader(""), args), "Pushed the tag exec/shop/web/", "!"+approved, "!error")
	}
}
