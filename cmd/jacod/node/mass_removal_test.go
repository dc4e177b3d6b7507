package node

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// previewFleet runs shop in production, and the named deployments in staging.
func previewFleet(t *testing.T, previews ...string) *signedFleet {
	t.Helper()
	f := newSignedFleet(t, twoEnvironments, "prod", "staging")
	f.commit("alice", files{shopFile: webCompose("web:1"), shopProd + ".env": "A=1\n"})
	for _, name := range previews {
		f.commit("erin", previewFiles(name, "web:1"))
	}
	f.push()
	return f
}

func previewFiles(name, image string) files {
	return files{
		"deployments/" + name + "/compose.yaml":     webCompose(image, "volumes: [data:/data]") + "volumes: {data: {x-jaco-prune: true}}\n",
		"deployments/" + name + "/env/staging/.env": "A=1\n",
	}
}

func (f *signedFleet) removeFolders(by string, names ...string) string {
	f.t.Helper()
	for _, name := range names {
		f.git("rm", "-q", "-r", "deployments/"+name)
	}
	return f.commit(by, nil)
}

// wantStaging checks which folders run in staging, and which of them wait. It also checks that the
// volumes of the running deployments are kept, and that the audit log verifies.
func (f *signedFleet) wantStaging(st *status.Status, running, waiting string) {
	f.t.Helper()
	var runs, waits []string
	for _, d := range st.Deployments {
		if folder, found := strings.CutSuffix(d.Name, "--staging"); found && f.accepted(d.Name) != nil {
			if runs = append(runs, folder); d.Sync == status.AxisAwaitingApproval {
				waits = append(waits, folder)
			}
		}
	}
	if strings.Join(runs, " ") != running || strings.Join(waits, " ") != waiting || st.Sync.Accepted != f.git("rev-parse", "HEAD") {
		f.t.Fatalf("%v run and %v wait, want [%s] and [%s]: %+v", runs, waits, running, waiting, st.Sync)
	}
	view := f.member().verifier.View()
	if slices.ContainsFunc(view.Prune, func(v verified.PrunedVolume) bool { return f.accepted(v.Deployment) != nil }) {
		f.t.Errorf("the volume of a running deployment may be deleted: %+v", view.Prune)
	}
	if report, err := f.verifyAudit(); err != nil || report.Accepted != view.Commit {
		f.t.Errorf("audit verify: %+v, %v", report, err)
	}
}

// runAsRoot runs a printed command in the fleet's clone, with the root signer's key.
func (f *signedFleet) runAsRoot(command string) *status.Status {
	f.t.Helper()
	f.git("branch", "-q", "--set-upstream-to", "origin/main")
	shell := exec.CommandContext(f.t.Context(), "sh", "-c", command)
	shell.Dir = f.repo.Dir
	shell.Env = append(shell.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1",
		"GIT_CONFIG_PARAMETERS='user.name=root' 'user.email=root@example.com' 'gpg.format=ssh' 'user.signingkey="+f.keys["root"].Private+"'")
	if out, err := shell.CombinedOutput(); err != nil {
		f.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return f.sync()
}

func TestMassRemovalInStagingDoesNotDelayProduction(t *testing.T) {
	f := previewFleet(t, "a", "b")
	f.removeFolders("erin", "a", "b")
	f.commit("alice", files{shopFile: webCompose("web:hotfix")})
	st := f.push()
	f.wantImage("shop", "web:hotfix")
	f.wantStaging(st, "a b", "a b")

	claim := f.member().verifier.View().Claim
	if f.sync(); f.member().verifier.View().Claim != claim {
		t.Error("a poll without changes wrote a claim")
	}
	f.commit("erin", nil, "Allow-Prune: 2\nAllow-Prune: a@staging, b@staging")
	f.wantStaging(f.push(), "a b", "a b")

	f.wantStaging(f.runAsRoot(st.Sync.Pending[0].Command), "", "")
	if pruned := f.member().verifier.View().Prune; len(pruned) != 2 {
		t.Errorf("volumes to delete: %+v, want both", pruned)
	}
}

func TestPrintedCommandConfirmsOnlyListedRemovals(t *testing.T) {
	f := previewFleet(t, "a", "b", "c")
	f.removeFolders("erin", "a", "b")
	command := f.push().Sync.Pending[0].Command

	f.commit("erin", previewFiles("a", "web:1"))
	f.removeFolders("erin", "c") // two removals again, but not the listed two
	f.wantStaging(f.push(), "a b c", "b c")
	f.wantStaging(f.runAsRoot(command), "a c", "c")

	f.commit("root", nil, "Allow-Prune: c@prod")
	f.wantStaging(f.push(), "a c", "c")
	f.commit("root", nil, "Allow-Prune: 1")
	f.wantStaging(f.push(), "a", "")
}

func TestPrintedCommandConfirmsANumericName(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	f.commit("alice", files{"deployments/7/compose.yaml": webCompose("web:1")})
	f.push()
	f.removeFolders("alice", "7")
	command := f.push().Sync.Pending[0].Command
	f.commit("alice", files{shopFile: webCompose("web:1")})
	f.push()
	f.removeFolders("alice", "shop")
	f.push()
	if st := f.runAsRoot(command); f.accepted("7") != nil || f.accepted("shop") == nil {
		t.Errorf("want only the deployment 7 removed: %+v", st.Deployments)
	}
}

func TestRestoredFoldersCancelTheRemoval(t *testing.T) {
	for _, by := range []string{"erin", "hub"} {
		t.Run(by, func(t *testing.T) {
			f := previewFleet(t, "a", "b")
			before := *f.member().verifier.View().Deployments["a--staging"]
			f.removeFolders("erin", "a", "b")
			f.wantStaging(f.push(), "a b", "a b")
			f.git("checkout", "-q", "HEAD~", "--", "deployments")
			restored := f.commit(by, nil)
			f.wantStaging(f.push(), "a b", "")
			if changed := f.member().verifier.Record().Position.Units["a--staging"].Changed; changed.String() != restored {
				t.Errorf("the unit last changed at %s, want %s", changed, restored)
			}
			view := f.member().verifier.View()
			if now := view.Deployments["a--staging"]; now.Revision != before.Revision || now.Claim != before.Claim || len(view.LeftVolumes) > 0 {
				t.Errorf("revision %s of claim %d, want %s of claim %d; left volumes %+v", now.Revision, now.Claim, before.Revision, before.Claim, view.LeftVolumes)
			}
		})
	}
}

func TestFolderReturnsWithUnapprovedContent(t *testing.T) {
	f := previewFleet(t, "a", "b")
	f.removeFolders("erin", "a", "b")
	command := f.push().Sync.Pending[0].Command
	proposal := f.commit("hub", previewFiles("a", "web:2"))
	f.push()
	f.wantStaging(f.runAsRoot(command), "a", "a")
	f.wantImage("a--staging", "web:1")
	f.tag("erin", "approve/a@staging/1", proposal, "Approve")
	f.wantStaging(f.push(), "a", "")
	f.wantImage("a--staging", "web:2")
}

// TestMassRenameKeepsData checks that the rename guard compares the folders on the branch, although
// the old deployments still run.
func TestMassRenameKeepsData(t *testing.T) {
	f := previewFleet(t, "a", "b")
	f.git("mv", "deployments/a", "deployments/c")
	f.git("mv", "deployments/b", "deployments/d")
	f.commit("erin", nil)
	st := f.push()
	f.wantStaging(st, "a b c d", "a b")
	f.wantStaging(f.runAsRoot(st.Sync.Pending[0].Command), "c d", "")
	if view := f.member().verifier.View(); len(view.LeftVolumes) == 0 || len(view.Prune) > 0 {
		t.Errorf("left volumes %+v, volumes to delete %+v", view.LeftVolumes, view.Prune)
	}
}
