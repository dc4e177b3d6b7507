package approve_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	signEdits = "audit review . --sign"
	editA     = "sed -i s/a0/a1/ " + clitest.ShopFile
)

// newEditingTeam returns a team with a node. The user is alice, and her clone follows origin.
func newEditingTeam(t *testing.T, rules string, environments ...string) *clitest.Team {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := clitest.NewTeam(t, rules, environments...)
	m.As("alice").Sh("git branch -qu origin/main")
	m.Serve()
	return m
}

// onOrigin returns a file of origin's branch.
func onOrigin(m *clitest.Team, file string) string {
	return m.Sh("git -C " + m.Origin + " show main:" + file)
}

// pushScript returns a command that runs a script in another clone, and pushes its changes as a signer.
func pushScript(m *clitest.Team, signer, script string) string {
	dir := m.T.TempDir()
	return "git clone -q -b main " + m.Origin + " " + dir + " && cd " + dir + " && " + script + " && git add -A && " +
		"git -c gpg.format=ssh -c user.signingkey=" + m.Keys[signer].Private + " commit -q -S -m Elsewhere && git push -q"
}

func pushElsewhere(m *clitest.Team, signer, script string) {
	m.T.Helper()
	m.Sh(pushScript(m, signer, script))
}

// protectMain makes origin refuse a direct push to main.
func protectMain(m *clitest.Team) (unprotect func()) {
	hook := filepath.Join(m.Origin, "hooks", "update")
	check(m.T, os.MkdirAll(filepath.Dir(hook), 0o755))
	check(m.T, os.WriteFile(hook, []byte("#!/bin/sh\n[ $1 != refs/heads/main ] || { echo protected; exit 1; }\n"), 0o755))
	return func() { check(m.T, os.Remove(hook)) }
}

// whileAsked returns a person who calls act during the first question, and agrees to everything.
func whileAsked(act func()) clitest.Person {
	hasActed := false
	return clitest.Person{Confirm: func(string) string {
		if !hasActed {
			act()
		}
		hasActed = true
		return "y"
	}}
}

func TestEditsAreSignedPushedAndAwaited(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	wantParts(t, m.Type(signEdits), "Nothing to sign", "!error")
	m.Sh(editA + " && echo notes > deployments/README && echo more >> README.md && git add -A")

	wantParts(t, m.Run("y\n", "audit review ."), "+      A: a1", "add --sign", "!Pushed")
	wantParts(t, m.Run("n\n", signEdits), "error: nothing was signed")
	out := m.Type(signEdits + " -m 'Change A'")
	wantParts(t, out, "+      A: a1", "File deployments/README (new file)", "+notes",
		"shop starts with 1 approval (alice)", "Pushed", "shop  Synced  Healthy", "!error")
	m.WantWaiting()
	wantParts(t, onOrigin(m, "README.md"), "!more")
	got := m.Sh("git status --porcelain --branch && git log -1 --format=%s")
	if strings.TrimSpace(got) != "## main...origin/main\nM  README.md\nChange A" {
		t.Errorf("the clone has:\n%s", got)
	}
}

func TestEditsThatTheClusterWouldRefuseAreNotPushed(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	tip := m.Node.Tip
	for edit, want := range map[string]string{
		"echo '    colour: red' >> " + clitest.ShopFile:      "would refuse the change",
		"echo '    privileged: true' >> " + clitest.ShopFile: "needs the privilege privileged",
		"echo KEY=plain > deployments/shop/a.sops.env":       "not encrypted:\n  deployments/shop/a.sops.env",
		"echo 'colour: red' >> trust.yaml":                   "would refuse the change",
	} {
		m.Sh(edit)
		wantParts(t, m.Type(signEdits), want, "![y/N]")
		m.Sh("git checkout -q . && git clean -qfd")
	}
	if m.Node.Tip != tip {
		t.Error("the branch has moved")
	}
}

func TestEditsInAStaleCloneAreMerged(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	pushElsewhere(m, "bob", "sed -i s/b0/b1/ "+clitest.ShopFile)
	m.Sh(editA)
	wantParts(t, m.Type(signEdits), "+      A: a1", "!+      B: b1", "Pushed", "!error")
	wantParts(t, onOrigin(m, clitest.ShopFile), "a1", "b1")
	m.WantClean()

	pushElsewhere(m, "bob", "sed -i s/a1/bob/ "+clitest.ShopFile)
	m.Sh("sed -i s/a1/alice/ " + clitest.ShopFile)
	m.Obey(m.Type(signEdits))
	wantParts(t, m.Type(signEdits), "unresolved conflict")
	wantParts(t, m.Sh("cat "+clitest.ShopFile), "alice", "bob")
}

func TestUnpushedCommitsBecomeEdits(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	m.Edit(clitest.ShopFile, "s/a0/a1/")
	m.Obey(m.Type(signEdits))
	wantParts(t, m.Type(signEdits), "+      A: a1", "Pushed", "!error")
}

func TestOnlyWhatWasShownIsSigned(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	m.Sh(editA)
	out := m.AtTerminal(t.Context(), whileAsked(func() {
		m.Sh("sed -i s/b0/later/ " + clitest.ShopFile)
		pushElsewhere(m, "bot", "echo TAG=2 > "+clitest.ShopImages)
	}), strings.Fields(signEdits)...)
	wantParts(t, out, "Pushed", "!error")
	wantParts(t, onOrigin(m, clitest.ShopFile)+onOrigin(m, clitest.ShopImages), "a1", "!later", "TAG=2")
	wantParts(t, m.Sh("git diff --stat && git diff"), "1 file changed", "+      B: later")

	out = m.AtTerminal(t.Context(), whileAsked(func() {
		pushElsewhere(m, "bob", "sed -i s/a1/a2/ "+clitest.ShopFile)
	}), strings.Fields(signEdits)...)
	wantParts(t, out, "main has changed during the review", "!Pushed")
	wantParts(t, m.Type(signEdits), "+      B: later", "Pushed")
}

func TestEditsOnAProtectedBranch(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	unprotect := protectMain(m)
	m.Sh(editA)
	out := m.Type(signEdits)
	wantParts(t, out, "refuses a push to main", "to the branch jaco/", "Pushed the tag", "bob or carol runs", "!\nerror")
	m.WantClean()

	branch := strings.TrimSpace(m.Sh("git branch --list 'jaco/*'"))
	m.Sh("git update-ref -d refs/remotes/origin/" + branch) // as in the reviewer's clone
	wantParts(t, m.As("bob").Obey(out), "shop starts with 2 approvals", "Pushed the tag")
	unprotect()
	m.Sh("git branch pr " + branch)
	m.Squash()
	m.WantWaiting()
	wantParts(t, onOrigin(m, clitest.ShopFile), "a1")
}

func TestEditsOnAFeatureBranch(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	m.Sh("git switch -qc fix && " + editA)
	wantParts(t, m.Type(signEdits), "to the branch fix", "jaco audit review --head origin/fix --sign", "!error")
	wantParts(t, onOrigin(m, clitest.ShopFile), "a0")
	wantParts(t, m.Sh("git show HEAD"), "+      A: a1")
	m.WantClean()

	m.Sh("sed -i s/b0/b1/ " + clitest.ShopFile)
	refusal := m.Type(signEdits)
	m.Sh("git commit -qam More && git push -q origin fix")
	wantParts(t, m.Obey(refusal), "+      B: b1", "Pushed the tag")
}

func TestRevertIsSignedLikeOtherEdits(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	m.Edit(clitest.ShopFile, "s/a0/a1/").Push()
	m.Sh("git revert --no-commit HEAD")
	wantParts(t, m.Type(signEdits), "+      A: a0", "Pushed")
	wantParts(t, m.Sh("git status"), "!reverting", "nothing to commit")
}

func TestPolicyGetsItsVersionAndItsOwnCommit(t *testing.T) {
	m := newEditingTeam(t, "rules: [{paths: ['deployments/**']}]\n")
	m.As("root").Sh(
		"echo '    privileged: true' >> " + clitest.ShopFile + " && echo 'allow: [{deployment: shop, privileges: [privileged]}]' >> trust.yaml",
	)
	defer m.Deploy()()
	out := m.Run("y\n", signEdits) // one piped answer applies to both commits
	wantParts(t, out, "+version: 2", "Version 2 of the trust policy is in force", "shop  Synced  Healthy", "!error")
	wantParts(t, m.Sh("git show --stat HEAD~"), "trust.yaml", "!compose.yaml")
	m.WantClean()
}

// Anyone who can push can leave a change in trust.yaml for a root signer's next edit.
func TestPolicyEditDoesNotApproveAnEarlierChange(t *testing.T) {
	for name, version := range map[string]string{"valid": "2", "invalid": "1"} {
		t.Run(name, func(t *testing.T) {
			m := newEditingTeam(t, clitest.TeamRules(2))
			pushElsewhere(m, "erin", "sed -i 's/^version: 1/version: "+version+"/; s/alice, bob, carol/erin, alice/' trust.yaml")
			m.As("root").Sh("git pull -q && echo '# comment' >> trust.yaml")
			wantParts(t, m.Type(signEdits), "Pushed", "Next, root runs", "!is in force")
			m.WantWaiting("trust")

			m.Sh("git checkout -q HEAD~2 -- trust.yaml")
			wantParts(t, m.Type(signEdits), "Pushed", "Version 1 of the trust policy is in force")
			m.WantWaiting()
		})
	}
}

func TestSecretsWaitForThePolicy(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice, bob], threshold: 2}")
	const file = "deployments/shop/app.sops.env"
	dave := clitest.SSHRecipient(m.Keys["dave"].Public)
	out := m.Type("bootstrap signer add dave " + m.PublicKeyFile("dave") + " --sign")
	wantParts(t, out, "Next, bob runs: jaco audit review --sign", "Your other edits stay in this clone", "!error")
	wantParts(t, m.Type(signEdits), "has readers who may not approve it under the trust policy in force: dave", "!Pushed")
	wantParts(t, onOrigin(m, file), "!"+dave)

	wantParts(t, m.As("bob").Type("audit review --sign"), "Pushed the tag")
	wantParts(t, m.As("alice").SignPrinted(out), "File .sops.yaml", "Pushed")
	wantParts(t, onOrigin(m, file), dave)
	m.WantClean()
}

func TestSecretForAStrangerIsNotPushed(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	guest := clitest.SSHRecipient(m.Keys["guest"].Public)
	args := []string{"bootstrap", "secret", clitest.ProdFolder + "a.sops.txt", "--age", guest, "--sign", "--yes"}
	wantParts(
		t,
		m.JacoReading(t, strings.NewReader("value"), args),
		"has readers who may not approve it under the trust policy in force",
		"!Pushed",
	)
}

func TestRemovalAsksForTheValuesThatThePersonKnows(t *testing.T) {
	m := clitest.NewSecretsTeam(t, "{signers: [alice]}")
	m.Type("bootstrap signer add dave " + m.PublicKeyFile("dave") + " --sign")
	m.Sh("git rm -q deployments/shop/extra.sops.yaml")
	m.Type(signEdits)
	person := clitest.Person{Secret: func(prompt string) string {
		if strings.Contains(prompt, " OTHER ") {
			return "changed"
		}
		return ""
	}}
	out := m.AtTerminal(t.Context(), person, strings.Fields("bootstrap signer remove dave --sign")...)
	before, _, _ := strings.Cut(out, "New value of shop/app.sops.env DB")
	wantParts(t, before, "password of shop/db", "first change the password in the database")
	wantParts(t, out, "jaco bootstrap secret deployments/shop/root.sops.txt\n", "!app.sops.env OTHER\n", "!error")
	m.WantClean()
	wantParts(t, m.SOPSDecrypt("alice", "deployments/shop/app.sops.env"), "DB=s3cr3t", "OTHER=changed")
	wantParts(t, m.ReadableBy("dave"), "!shop")
}

func TestNewEnvironmentsGetTheirSecretsAndTheAuthorsApproval(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.Sh("sed -i 's|\\[\"deployments/\\*\\*\"\\]|&, approvals: 2|' trust.yaml")
	wantParts(t, m.Type(signEdits), "To approve shop again, a signer runs: jaco audit review --sign")
	m.As("bob").Type("audit review --sign")

	out := m.As("root").Type("bootstrap environment add shop staging --sign")
	wantParts(t, out, "Value of shop/env/staging/app.sops.env DB", "Value of shop/env/staging/users.sops.txt",
		"All files of shop@staging", "!no longer backed up", "Pushed the tag", "Next, ", "!error")
	wantParts(t, m.As("root").Type("audit review --sign"), "You have signed", "![y/N]", "!error")
	wantParts(t, m.As("bob").Type("audit review --sign"), "shop@staging  Synced  Healthy", "!error")
	m.WantWaiting()

	var prompts []string
	person := clitest.Person{Secret: func(prompt string) string {
		prompts = append(prompts, prompt)
		return ""
	}}
	out = m.As("root").AtTerminal(
		t.Context(),
		person,
		strings.Fields("bootstrap environment add shop a b --preview --share-cookies --sign")...)
	wantParts(t, out, "Next, ", "!error")
	if len(prompts) != 2 ||
		slices.ContainsFunc(prompts, func(p string) bool { return !strings.Contains(p, "@previews") }) {
		t.Errorf("the prompts are %q", prompts)
	}
	value := func(preview string) string {
		return clitest.OpenAs(t, "shop--"+preview, m.ParseSecret("deployments/shop/env/"+preview+"/app.sops.env")).Strings()["DB"]
	}
	if value("a") == value("b") {
		t.Error("the previews share a generated value")
	}
}

func TestScriptGetsTheCommandsForMissingSecrets(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	defer m.Deploy()()
	for line := range strings.Lines(m.Run("", "bootstrap environment add shop staging --sign --yes")) {
		if arguments, found := strings.CutPrefix(strings.TrimSpace(line), "jaco bootstrap secret "); found {
			m.SetSecret("value", arguments)
		}
	}
	wantParts(t, m.Run("", signEdits+" --yes"), "shop@staging  Synced  Healthy", "!error")
}

func TestSecretInAStaleClone(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	const file = clitest.ProdFolder + "key.sops.txt"
	m.SetSecret("first", file)
	m.PushAll("bob")
	m.Sh("git reset -q --hard HEAD~")
	wantParts(t, m.Run("second", "bootstrap secret "+file), "a newer commit has changed")
	defer m.Deploy()()
	wantParts(t, m.Run("second", "bootstrap secret "+file+" --sign --yes"), "Pushed", "!error")
	m.WantClean()
	if got := rig.Must[[]byte](t)(clitest.OpenAs(t, "shop", m.ParseSecret(file)).Bytes()); string(got) != "second" {
		t.Errorf("the secret is %q", got)
	}
}

func TestEditsWithoutANode(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.As("alice").Sh(editA)
	wantParts(t, m.Type(signEdits), "shop starts", "Pushed", "error: the commit is pushed, but no node answers")
	m.WantWaiting()
}

func TestUnusedKeyFileChangesTheVersion(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	m.As("root").Sh("mkdir keys && cp " + m.PublicKeyFile("bob") + " keys/spare.pub")
	wantParts(t, m.Type(signEdits), "+version: 2", "is in force", "!error")
}

func TestConflictInASecretDoesNotDelayThePolicy(t *testing.T) {
	m := newEditingTeam(t, "rules: [{paths: ['deployments/**']}]\n")
	const file = "deployments/shop/key.sops.txt"
	m.As("root").SetSecret("first", file)
	m.PushAll("root")
	m.As("root").Run("", "bootstrap signer remove erin")
	pushElsewhere(m, "bob", "git rm -q "+file)
	wantParts(t, m.Type(signEdits), "Version 2 of the trust policy is in force", "git checkout HEAD -- FILE")
	m.Sh("git checkout HEAD -- " + file)
	wantParts(t, m.Type(signEdits), "Nothing to sign")
	m.WantClean()
}

func TestNewSignerGetsNoSecretThatAnEditedRuleWithholds(t *testing.T) {
	const addRule = `sed -i '/^  - {paths:/a\  - {paths: ["deployments/**"], environments: [prod], signers: [root, alice]}' trust.yaml`
	for _, order := range []string{"rule first", "signer first"} {
		t.Run(order, func(t *testing.T) {
			m := newEditingTeam(t, "rules:\n  - {paths: ['deployments/**']}\n", "prod", "staging")
			const file = clitest.ProdFolder + "key.sops.txt"
			m.As("root").SetSecret("value", file)
			m.PushAll("root")
			if order == "rule first" {
				m.Sh(addRule)
			}
			m.AddSigner("dave", "")
			if order == "signer first" {
				m.Sh(addRule)
			}
			wantParts(t, m.Type(signEdits), "trust policy is in force")
			wantParts(t, onOrigin(m, file), "!"+clitest.SSHRecipient(m.Keys["dave"].Public))
		})
	}
}

func TestScriptDoesNotPushAnUntrackedFile(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	defer m.Deploy()()
	const command = "bootstrap secret " + clitest.ProdFolder + "key.sops.txt --sign --yes"
	m.Sh("echo plaintext > " + clitest.ProdFolder + "key")
	wantParts(t, m.Run("plaintext", command), "would also push the untracked file "+clitest.ProdFolder+"key", "!Pushed")
	m.Sh("rm " + clitest.ProdFolder + "key")
	wantParts(t, m.Run("plaintext", command), "Pushed", "!error")
}

func TestEditsBesideAnIgnoredFolder(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	m.AddSigner("dave", "")
	m.Type(signEdits)
	m.As("alice").Sh("echo keys >> .git/info/exclude && " + editA)
	wantParts(t, m.Type(signEdits), "Pushed", "!error")
}

func TestRevertKeepsLocalEdits(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	revert := status.Revert{Folder: "shop", To: m.Node.Tip}
	m.Edit(clitest.ShopFile, "s/a0/a1/").Push()
	m.Sh("sed -i s/b0/draft/ " + clitest.ShopFile + " && echo draft > deployments/shop/new.conf")
	gitCommands, review, _ := strings.Cut(revert.Command(), " && jaco ")
	m.Sh(gitCommands)
	wantParts(t, m.Type(review), "+      A: a0", "!draft", "Pushed")
	wantParts(t, m.Sh("git stash pop -q && cat deployments/shop/new.conf "+clitest.ShopFile), "draft\n", "B: draft")
}

func TestInterruptEndsAQuestion(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	m.Sh(editA)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	_, input := clitest.OpenTerminal(t)
	screen := writerFunc(func(text []byte) {
		if strings.HasSuffix(string(text), "[y/N] ") {
			interrupt()
		}
	})
	if err := m.ExecuteContext(ctx, t, input, screen, strings.Fields(signEdits)); !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(text []byte) (int, error) {
	f(text)
	return len(text), nil
}

func TestReviewShowsAReplacedDataKey(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	const file = clitest.ProdFolder + "key.sops.txt"
	m.SetSecret("value", file)
	m.PushAll("alice")
	entries := m.ParseSecret(file).WrappedKeys()
	quoted := func(text string) string { return string(rig.Must[[]byte](t)(json.Marshal(text))) }
	text := strings.Replace(m.Sh("cat "+file), quoted(entries[0].Armored), quoted(entries[1].Armored), 1)
	text = strings.Replace(text, entries[len(entries)-1].Recipient, clitest.SSHRecipient(m.Keys["erin"].Public), 1)
	check(t, m.Write(map[string]string{file: strings.TrimSpace(text) + "\n"}))
	m.PushAll("erin")
	wantParts(t, m.Run("", "audit review shop@prod"), "(data key)")
}
