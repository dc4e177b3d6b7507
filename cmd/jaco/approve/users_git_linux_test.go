package approve_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// These tests check that --sign behaves like "git commit -S && git push" in the user's clone.

func writeScript(t *testing.T, file, script string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(file), 0o755))
	check(t, os.WriteFile(file, []byte("#!/bin/sh\n"+script+"\n"), 0o755))
}

// recordMessages returns a function that returns the standard error of the commands since its last call.
func recordMessages(m *clitest.Team) (read func() string) {
	name := filepath.Join(m.T.TempDir(), "stderr")
	file := rig.Must[*os.File](m.T)(os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))
	m.T.Cleanup(func() { file.Close() })
	m.Stderr = file
	return func() string {
		text := rig.Must[[]byte](m.T)(os.ReadFile(name))
		check(m.T, file.Truncate(0))
		return string(text)
	}
}

// connectBySSH makes git reach origin through a stand-in for ssh, which first runs a script. The result returns the
// commands of the logins since its last call.
func connectBySSH(m *clitest.Team, script string) (logins func() []string) {
	dir := m.T.TempDir()
	log := filepath.Join(dir, "logins")
	writeScript(m.T, filepath.Join(dir, "ssh"),
		"shift $(($# - 1))\necho \"${1%% *}\" >> "+log+"\n"+script+"\nexec sh -c \"$1\"")
	m.T.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	m.Sh("git remote set-url origin git.invalid:" + m.Origin)
	return func() []string { return strings.Fields(m.Sh("touch " + log + " && cat " + log + " && rm " + log)) }
}

// wantExitCode runs a command without a terminal, checks its exit code, and returns its output and its error.
func wantExitCode(m *clitest.Team, code int, input, line string) string {
	m.T.Helper()
	defer m.Deploy()()
	var out strings.Builder
	err := m.Execute(m.T, strings.NewReader(input), &out, strings.Fields(line))
	exit, hasCode := errors.AsType[*cli.ExitCodeError](err)
	if !hasCode || exit.Code != code {
		m.T.Fatalf("jaco %s: want exit code %d, got %v after:\n%s", line, code, err, &out)
	}
	return out.String() + "error: " + err.Error()
}

func TestSigningUsesTheRemoteOfTheBranch(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	fork := t.TempDir()
	m.Sh("git clone -q --bare " + m.Origin + " " + fork + " && git remote rename origin upstream")
	m.Sh(editA)
	wantParts(t, m.Type(signEdits), "shop  Synced  Healthy", "!error")

	m.Sh("git remote add origin " + fork + " && git fetch -q origin && sed -i s/b0/b1/ " + clitest.ShopFile)
	wantParts(t, m.Type(signEdits), "shop  Synced  Healthy", "!error")
	wantParts(t, onOrigin(m, clitest.ShopFile), "a1", "b1")
	wantParts(t, m.Sh("git -C "+fork+" show main:"+clitest.ShopFile), "a0", "b0")

	m.Sh("git push -q origin main && git branch -qu origin/main && sed -i s/a1/a2/ " + clitest.ShopFile)
	out := wantExitCode(m, cli.ExitNotConverged, "", signEdits+" --yes")
	wantParts(t, out, "is on the remote origin, but the cluster has not seen it", "such as a fork", "!Synced")
	wantParts(t, onOrigin(m, clitest.ShopFile), "a1")
}

func TestSigningRunsTheCommitHooks(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	messages := recordMessages(m)
	hook := func(name, script string) { writeScript(t, filepath.Join(m.Dir, ".git", "hooks", name), script) }
	tip := m.Node.Tip
	const forgotten = "deployments/shop/app.tmp.env"
	const scanner = `! git diff --cached | grep -q '^+CUSTOMER=' || { echo "found a name" >&2; exit 1; }`

	hook("pre-commit", scanner)
	m.Sh(editA + " && echo CUSTOMER=example > " + forgotten + " && git add " + forgotten)
	wantParts(t, m.Type(signEdits), "pre-commit hook has failed", "![y/N]", "!CUSTOMER")
	wantParts(t, messages(), "found a name")
	m.Sh("git rm -qf " + forgotten)

	hook("pre-commit", "echo '# formatted' >> "+clitest.ShopFile+" && git add "+clitest.ShopFile)
	wantParts(t, m.Type(signEdits), "has changed the files", "![y/N]")

	hook("pre-commit", scanner)
	hook("commit-msg", `grep -q TICKET "$1"`)
	wantParts(t, m.Type(signEdits), "commit-msg hook has failed", "![y/N]")
	if m.Node.Tip != tip || m.Sh("git diff --cached") != "" {
		t.Fatal("a refused commit has changed the branch or the index")
	}

	// A staged file outside of the fleet is no part of the commit, so the scanner must not see it.
	m.Sh("echo CUSTOMER=example > notes && git add notes")
	hook("prepare-commit-msg", `sed -i '1s/^/TICKET-1 /' "$1"`)
	hook("commit-msg", `grep -q TICKET "$1" && printf '\nChange-Id: I1\n' >> "$1"`)
	wantParts(t, m.Type(signEdits+" -m Update"), "+# formatted", "Pushed", "!error")
	wantParts(t, m.Sh("git -C "+m.Origin+" log -1 --format=%B main"), "TICKET-1 Update\n\nChange-Id: I1")
	m.WantWaiting()
}

func TestPrePushHookSeesTheCommit(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	messages := recordMessages(m)
	writeScript(t, filepath.Join(m.Dir, ".git", "hooks", "pre-push"),
		`! git diff '@{upstream}..HEAD' | grep -q '^+.*A: a1' || { echo "found a1"; exit 1; }`)
	head := m.Sh("git rev-parse HEAD")
	m.Sh(editA)
	wantParts(t, m.Type(signEdits), "error: ", "To try again, run: jaco audit review . --sign", "!Pushed")
	wantParts(t, messages(), "found a1")
	wantParts(t, m.Sh("git rev-parse HEAD && git diff HEAD"), head, "+      A: a1")

	m.Sh("sed -i s/a1/a2/ " + clitest.ShopFile)
	wantParts(t, m.Type(signEdits), "to main", "!error")
	m.WantClean()
	wantParts(t, onOrigin(m, clitest.ShopFile), "a2")
}

func TestFeatureBranchGoesToItsOwnRemote(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	fork := t.TempDir()
	m.Sh("git clone -q --bare " + m.Origin + " " + fork + " && git remote add fork " + fork)
	m.Sh("git switch -qc feature && git push -qu fork feature && " + editA)
	wantParts(t, m.Type(signEdits), "to the branch feature", "Pushed the tag", "!error")
	wantParts(t, m.Sh("git -C "+fork+" show feature:"+clitest.ShopFile), "a1")
	wantParts(t, m.Sh("git -C "+m.Origin+" for-each-ref"), "refs/tags/approve/shop/", "!feature")
}

func TestApprovalOfAPullRequestDoesNotGoToAFork(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	m.Node.Repo = m.Origin
	fork := t.TempDir()
	m.Sh("git switch -qc pr && " + editA + " && git commit -qam Edit && git push -q origin pr && git switch -q main")
	m.Sh("git clone -q --bare " + m.Origin + " " + fork + " && git remote add fork " + fork)
	m.Sh("git fetch -q fork && git branch -qu fork/main")
	const approve = "audit review --head origin/pr --sign --yes"
	out := m.As("bob").Run("", approve)
	_, remedy, found := strings.Cut(out, "To change that, run: ")
	if !found || strings.Contains(out, "Pushed") {
		t.Fatal(out)
	}
	m.Sh(remedy)
	wantParts(t, m.Run("", approve), "Pushed the tag", "!error")
	wantParts(t, m.Sh("git -C "+m.Origin+" tag"), "approve/shop/")
}

func TestRejectedTagIsNoBranchProtection(t *testing.T) {
	m := newEditingTeam(t, strings.Replace(clitest.TeamRules(2), "carol]", "carol, root]", 1))
	m.Sh("git -C " + m.Origin + " config receive.advertiseAtomic false")
	writeScript(t, filepath.Join(m.Origin, "hooks", "update"), `case $1 in refs/tags/*) exit 1;; esac`)
	out := m.As("root").Type("bootstrap environment add shop staging --sign")
	wantParts(t, out, "has accepted the commit", "must accept your tags", "!refuses a push to main")
	wantParts(t, m.Sh("git -C "+m.Origin+" branch"), "!jaco/")
}

func TestSigningNeedsNoAtomicPush(t *testing.T) {
	m := newEditingTeam(t, strings.Replace(clitest.TeamRules(2), "carol]", "carol, root]", 1))
	m.Sh("git -C " + m.Origin + " config receive.advertiseAtomic false")
	m.Edit(clitest.ShopFile, "s/a0/a1/").Push()
	wantParts(t, m.As("bob").Run("", "audit review --sign --yes"), "Pushed the tag", "!error")
	m.WantWaiting()

	// A new environment needs a tag beside its commit.
	wantParts(t, m.As("root").Type("bootstrap environment add shop staging --sign"), "Pushed the tag", "!\nerror")
}

func TestFailedLoginIsNoBranchProtection(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	messages := recordMessages(m)
	marker := filepath.Join(t.TempDir(), "failed")
	connectBySSH(m, "case $1 in git-receive-pack*) [ -e "+marker+" ] || "+
		"{ touch "+marker+"; echo 'Permission denied (publickey).' >&2; exit 255; };; esac")
	m.Sh(editA)
	wantParts(t, m.Type(signEdits), "error: ", "Your edits are still in the clone", "!pull request", "!Pushed")
	wantParts(t, messages(), "Permission denied (publickey).")
	wantParts(t, m.Sh("git -C "+m.Origin+" branch && git diff"), "!jaco/", "+      A: a1")

	writeScript(t, filepath.Join(m.Origin, "hooks", "post-receive"), "echo Bypassed rule violations")
	wantParts(t, m.Type(signEdits), "to main", "!error")
	wantParts(t, messages(), "remote: Bypassed rule violations")

	writeScript(t, filepath.Join(m.Origin, "hooks", "update"), `echo "policy forbids $1"; exit 1`)
	m.Sh("sed -i s/b0/b1/ " + clitest.ShopFile)
	wantParts(t, m.Type(signEdits), "error: ", "git switch -c NAME", "!Pushed")
	wantParts(t, messages(), "policy forbids refs/heads/main", "policy forbids refs/heads/jaco/")
	wantParts(t, m.Sh("git diff"), "+      B: b1")
}

func TestFailedFetchIsReportedOnce(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	messages := recordMessages(m)
	connectBySSH(m, "exit 255")
	m.Sh(editA)
	wantParts(t, m.Type("audit review ."), "+      A: a1")
	clitest.WantOnce(t, messages(), "git cannot fetch from origin")
}

func TestCommandLogsInAtMostThreeTimes(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.Keys["root"].Private)
	m.Keys["dave"] = rig.Must[*rig.Key](t)(m.GitHome.NewSSHKey(t.Context(), "dave", "ed25519"))
	logins := connectBySSH(m, "")
	wantFewLogins := func(line string) {
		t.Helper()
		if got := logins(); len(got) == 0 || len(got) > 3 {
			t.Errorf("jaco %s logs in for %q", line, got)
		}
	}
	run := func(line string, parts ...string) {
		t.Helper()
		logins()
		person := clitest.Person{Secret: func(string) string { return "value" }}
		wantParts(t, m.AtTerminal(t.Context(), person, strings.Fields(line)...), append(parts, "!\nerror")...)
		wantFewLogins(line)
	}
	m.Sh("sed -i s/postgres:17/postgres:17.1/ " + clitest.ShopFile)
	run(signEdits, "to main")
	undo := m.Deploy()
	wantParts(t, m.Run("new", "bootstrap secret deployments/shop/app.sops.env DB --sign --yes"), "to main", "!error")
	undo()
	wantFewLogins("bootstrap secret")
	run("bootstrap signer add dave "+m.PublicKeyFile("dave")+" --sign", "is in force")
	run("bootstrap environment add shop staging --sign", "shop@staging  Synced")

	for _, name := range []string{"blog", "docs", "wiki"} {
		m.Commit(t, m.Keys["bot"], map[string]string{"deployments/" + name + "/compose.yaml": webOnly})
	}
	m.Push()
	run("audit review --sign", "blog", "docs", "wiki")
	m.WantWaiting()

	protectMain(m)
	m.Sh("sed -i s/postgres:17.1/postgres:17.2/ " + clitest.ShopFile)
	run(signEdits, "to the branch jaco/")
}

func TestSigningInASparseCheckout(t *testing.T) {
	m := newEditingTeam(t, "rules: [{paths: ['deployments/**']}]\n")
	m.AddSigner("dave", "") // it creates keys/
	check(t, m.Write(map[string]string{"deployments/blog/compose.yaml": webOnly}))
	wantParts(t, m.Type(signEdits), "blog  Synced", "!error")

	const onlyShop = "! git diff --cached --name-only | grep -v shop"
	writeScript(t, filepath.Join(m.Dir, ".git", "hooks", "pre-commit"), onlyShop)
	m.As("alice").Sh("git sparse-checkout set deployments/shop && test ! -e keys && " + editA)
	wantParts(t, m.Run("", "status plan"), "shop", "!blog", "!error")
	wantParts(t, m.Type(signEdits), "to main", "!blog", "!error")
	wantParts(t, m.Sh("git -C "+m.Origin+" show --stat main"), clitest.ShopFile, "1 file changed")
	m.Sh("test ! -e keys")
	m.WantClean()
}

func TestCloneWithSHA256IsNamed(t *testing.T) {
	p := clitest.NewPullRequest(t, clitest.NewRelease)
	const script = "rm -rf .git && git init -q --object-format=sha256 && git add -A && git commit -qm Start"
	rig.Must[string](t)(p.Shell(t.Context(), script))
	for _, line := range []string{"audit review .", "status plan --offline"} {
		wantParts(t, p.Jaco(t, "", line), "uses SHA-256", "!not in a git repository")
	}
}

func TestSigningRefusesAPipedAnswer(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	m.Edit(clitest.ShopFile, "s/b0/b1/").Push()
	refs := "git -C " + m.Origin + " show-ref && git status --porcelain"
	m.As("bob").Sh(editA)
	before := m.Sh(refs)
	for _, line := range []string{
		signEdits, "audit review --sign", "audit review shop --sign", "bootstrap signer remove erin --sign",
		"bootstrap secret deployments/shop/key.sops.txt --sign", "status plan --patch --sign",
	} {
		wantParts(t, wantExitCode(m, cli.ExitUsage, "y\n", line), "terminal", "--yes")
	}
	if after := m.Sh(refs); after != before {
		t.Errorf("the repository or the clone has changed from:\n%s\nto:\n%s", before, after)
	}
}
