package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestAuthorCanEditSecretAfterAdvice(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	const file = "deployments/shop/root.sops.txt"
	check(t, m.Write(map[string]string{file: "n3w-s3cr3t"}))
	plan := strings.Join(strings.Fields(m.Run("", "status plan --offline")), " ")
	command := regexp.MustCompile("`jaco ([^`]*) < " + file).FindStringSubmatch(plan)
	if command == nil {
		t.Fatalf("the plan has no command that encrypts the file:\n%s", plan)
	}
	m.Run("n3w-s3cr3t", command[1])
	wantParts(t, m.Run("", "status plan --offline"), "!not encrypted")
	wantParts(t, m.ReadableBy("alice"), file)
}

func TestUnpushedCommitsAreReported(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.Sh("git push -qu origin main")
	warning := func() string { return cli.UnpushedWarning(t.Context(), m.Dir, "main") }
	m.Propose("deployments/shop/compose.yaml", "s/a0/a1/")
	m.Sh("git checkout -q pr && git branch -qu origin/main")
	if got := warning(); got != "" {
		t.Errorf("a commit on another branch gives the warning %q", got)
	}
	m.Sh("git checkout -q main")
	m.Edit("deployments/shop/compose.yaml", "s/b0/b1/").Edit("deployments/shop/compose.yaml", "s/b1/b2/")
	wantParts(t, warning(), "2 commits on main that are not pushed")
	m.Obey(warning())
	if got := warning(); got != "" {
		t.Errorf("after the push, the warning is %q", got)
	}

	m.Sh("git rm -q trust.yaml && git commit -qm 'Become another project'")
	for _, dir := range []string{m.Dir, t.TempDir()} {
		if got := cli.UnpushedWarning(t.Context(), dir, "main"); got != "" {
			t.Errorf("outside of a fleet repository, the warning is %q", got)
		}
	}
}

func TestReviewNamesWaitingCommand(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Node.Actions = map[string][]status.Action{"shop": {
		{Tag: "exec/shop/web/2", Action: signing.ActionExec, State: status.TagPending, Approve: "git tag -s …"},
		{Tag: "exec/shop/web/1", Action: signing.ActionExec, State: status.TagDone},
	}}
	m.Serve()
	for _, line := range []string{"audit review", "audit review shop --sign"} {
		wantParts(t, m.Run("", line), "The tag exec/shop/web/2 waits for approval", "run: jaco status shop", "!web/1", "!Nothing to approve", "!error")
	}
	wantParts(t, m.Run("", "audit review cluster"), "Nothing to approve")
}

func TestUnselectedContextIsNamed(t *testing.T) {
	config := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", config)
	check(t, os.Mkdir(filepath.Join(config, "jaco"), 0o700))
	check(t, os.WriteFile(filepath.Join(config, "jaco", "contexts.json"), []byte(`{"contexts": {"prod": {"server": "127.0.0.1:1"}}}`), 0o600))
	global := cli.Flags{Socket: filepath.Join(t.TempDir(), "missing.sock"), Changed: func(string) bool { return false }}
	hint := fmt.Sprint(cli.WithClient(&global, func(*rpc.Client) error { return nil }))
	command := regexp.MustCompile("`jaco (bootstrap context use [^`]*)`").FindStringSubmatch(hint)
	if command == nil {
		t.Fatalf("the error does not select the stored context:\n%s", hint)
	}
	root := clitest.NewRoot()
	root.SetArgs(strings.Fields(command[1]))
	root.SetOut(t.Output())
	check(t, root.ExecuteContext(t.Context()))
	if selected, err := global.SelectEndpoint(); err != nil || selected.Server != "127.0.0.1:1" {
		t.Errorf("after %q, the endpoint is %+v, %v", command[1], selected, err)
	}
}
