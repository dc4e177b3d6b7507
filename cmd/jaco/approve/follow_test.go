package approve_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// interrupter collects output, and cancels the command once that output contains a text.
type interrupter struct {
	output strings.Builder
	text   string
	cancel context.CancelFunc
}

func (w *interrupter) Write(data []byte) (int, error) {
	w.output.Write(data)
	if strings.Contains(w.output.String(), w.text) {
		w.cancel()
	}
	return len(data), nil
}

func TestRequestReportsThatTheClusterCannotFetch(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	revision := m.Node.Tip.String()
	m.Node.Services = []status.Service{{Name: "web", Revision: revision}}
	m.Node.Adjust = func(d *status.Deployment) {
		d.Revision = revision
		d.Target = revision
	}
	m.Node.FetchProblem = "authentication failed"
	m.Serve()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &interrupter{text: "jaco status sync", cancel: cancel}
	args := strings.Fields("audit review shop/web --restart --sign --yes")
	err := m.As("alice").ExecuteContext(ctx, t, strings.NewReader(""), out, args)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the command has ended with %v, want it to wait", err)
	}
	wantParts(t, out.output.String(), "Pushed the tag", "cannot fetch the repository", "authentication failed")
}
