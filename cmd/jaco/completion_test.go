package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// completions returns the words that a shell is offered for the last argument, each followed by a space.
func completions(t *testing.T, args ...string) string {
	t.Helper()
	args = append([]string{cobra.ShellCompNoDescRequestCmd}, args...)
	root := clitest.NewRoot()
	var out strings.Builder
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(io.Discard)
	check(t, explainGuess(root, args))
	check(t, root.ExecuteContext(t.Context()))
	words, _, _ := strings.CutLast(out.String(), ":") // the directive for the shell follows
	return strings.ReplaceAll(words, "\n", " ")
}

func TestEveryCommandCompletesItsFlags(t *testing.T) {
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		path := strings.Fields(cmd.CommandPath())[1:]
		if got := completions(t, append(path, "--")...); !strings.Contains(got, "--help ") {
			t.Errorf("%s offers %q", cmd.CommandPath(), got)
		}
		for _, child := range cmd.Commands() {
			visit(child)
		}
	}
	visit(clitest.NewRoot())
}

// nodeWithVolumes adds volumes to the status of a node.
type nodeWithVolumes struct{ *clitest.VerifyingNode }

// Status implements rpc.Member.
func (n nodeWithVolumes) Status() *status.Status {
	st := n.VerifyingNode.Status()
	st.Volumes = []status.Volume{{Deployment: "shop", Name: "data"}, {Deployment: "shop"}}
	return st
}

// StatusOf implements rpc.Member.
func (n nodeWithVolumes) StatusOf([]string) *status.Status { return n.Status() }

func TestNamesAreCompleted(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1), "prod", "staging")
	complete := func(line, typed string) string {
		t.Helper()
		return completions(t, append(strings.Fields(line), "--socket", m.Socket, typed)...)
	}
	if got := complete("audit review", ""); got != "cluster trust " {
		t.Errorf("without a node, the review offers %q", got)
	}
	m.Node.Services = []status.Service{{Name: "web"}, {Name: "db"}, {Name: "$(unsafe)"}}
	node := nodeWithVolumes{m.Node}
	server := rpc.NewServer(node, node)
	server.Attach(node, node, node, node)
	m.Listen(server)
	for _, c := range []struct{ line, typed, want string }{
		{"status", "shop@s", "shop@staging shop@staging/db shop@staging/web "},
		{"status logs", "shop@prod/", "shop@prod/db shop@prod/web "},
		{"status logs shop@prod", "", ""},
		{"audit review", "shop@prod/w", "shop@prod/web "},
		{"audit review", "t", "trust "},
		{"status recipient", "s", "shop@prod shop@staging "},
		{"bootstrap restore volume", "shop@prod", "shop@prod shop@prod/data "},
		{"bootstrap restore files", "shop@prod/", "shop@prod/data "},
	} {
		if got := complete(c.line, c.typed); got != c.want {
			t.Errorf("jaco %s %s offers %q, want %q", c.line, c.typed, got, c.want)
		}
	}
}
