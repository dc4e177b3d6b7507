package approve_test

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestYesAnswersEveryQuestion(t *testing.T) {
	p := clitest.NewPullRequest(t, clitest.NewRelease)
	wantParts(t, p.Jaco(t, "", "audit review --head HEAD --yes"), "--yes requires --sign")
	wantParts(t, p.Jaco(t, "n\n", "audit review --head HEAD --sign --yes"),
		"shop@prod and shop@staging start", "Pushed the tag approve/_list/", "!error")

	p = clitest.NewPullRequest(t, map[string]string{"README.md": "text\n"})
	wantParts(t, p.Jaco(t, "", "audit review --head HEAD --sign --yes"), "Nothing to approve", "!error")
}

// typedInput returns a terminal at which a person has typed text.
func typedInput(t *testing.T, text string) *os.File {
	t.Helper()
	keyboard, input := clitest.OpenTerminal(t)
	rig.Must[int](t)(io.WriteString(keyboard, text))
	return input
}

// requestCommand makes the node report a waiting command of alice. Each tag that is pushed later is reported as done.
func requestCommand(m *clitest.Team, line string) {
	const tag = "exec/shop/web/1"
	waiting := status.Action{
		Tag:      tag,
		Action:   signing.ActionExec,
		Service:  "web",
		State:    status.TagPending,
		Command:  line,
		Timeout:  90,
		Revision: m.Node.Tip.String(),
		Approve:  "git tag -s …",
		Review:   "jaco audit review shop --sign",
	}
	m.Node.Services = []status.Service{{Name: "web", Revision: waiting.Revision}}
	m.Node.OnRefresh = func() {
		actions := []status.Action{waiting}
		for pushed := range strings.FieldsSeq(m.Sh("git -C " + m.Origin + " tag --list 'exec/*'")) {
			actions = append(actions, status.Action{Tag: pushed, State: status.TagDone})
		}
		m.Node.Mu.Lock()
		defer m.Node.Mu.Unlock()
		m.Node.Actions = map[string][]status.Action{"shop": actions}
	}
}

func TestScriptApprovesOnlyNamedCommand(t *testing.T) {
	const (
		line     = `sh -c 'echo "a\b" $HOME'`
		approved = "Pushed the tag exec/shop/web/1" + signing.ApprovalSeparator
	)
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	requestCommand(m, line)
	m.Serve()

	out := m.Run("", "audit review shop --sign --yes")
	wantParts(t, out, "The tag exec/shop/web/1 requests it.\n", "!error", "!Pushed")
	wantParts(t, m.JacoReading(t, typedInput(t, "y\n"), strings.Fields("audit review shop --sign --yes")), "!Pushed")
	wantParts(t, m.JacoReading(t, typedInput(t, "y\n"), strings.Fields("audit review shop --sign")), approved, "!error")

	_, printed, _ := strings.Cut(out, "run: jaco ")
	args := strings.Split(strings.TrimSpace(m.Sh(`printf '%s\n' `+printed)), "\n")
	wantParts(t, m.JacoReading(t, strings.NewReader(""), args), approved, "!error")

	// Another command, or another time limit, is a new request.
	for _, flags := range [][]string{{"--exec", "true", "--timeout", "90s"}, {"--exec", line}} {
		args := append(strings.Fields("audit review shop/web --sign --yes"), flags...)
		wantParts(t, m.JacoReading(t, strings.NewReader(""), args), "Pushed the tag exec/shop/web/", "!"+approved, "!error")
	}
}
