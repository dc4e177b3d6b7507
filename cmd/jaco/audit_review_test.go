package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// pullRequest is a clone whose branch main is on origin, with one further unsigned commit.
type pullRequest struct {
	*rig.Repo
	alice  *rig.Key
	git    *rig.Git
	anchor signing.Hash
	socket string // nothing listens there unless a test starts a node
}

func newPullRequest(t *testing.T, files map[string]string) *pullRequest {
	t.Helper()
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	bare := t.TempDir()
	check(t, git.InitBare(t.Context(), bare))
	p := &pullRequest{Repo: rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, "")), git: git, socket: filepath.Join(git.Dir, "jaco.sock")}
	p.alice = alice
	check(t, p.SignWith(t.Context(), alice))
	policy := strings.Replace(trustText, "\nsigners:\n", "\nenvironments: [prod, staging]\nunsigned_commits: wait\nsigners:\n", 1)
	p.anchor = p.commit(t, alice, map[string]string{"trust.yaml": policy, "keys/alice.pub": alice.Public})
	p.commit(t, alice, map[string]string{
		"deployments/shop/compose.yaml":    "services:\n  api:\n    image: shop:1.4\n    environment: {SITE: '${SITE}', DB_PASSWORD: hunter2}\n",
		"deployments/shop/docs/extra.yaml": "services:\n  extra: {image: extra:1, command: [planted]}\n",
		"deployments/shop/env/prod/.env":   "SITE=live\n", "deployments/shop/env/staging/.env": "SITE=test\n",
	})
	check(t, p.Push(t.Context(), "HEAD:refs/heads/main"))
	p.commit(t, nil, files)
	return p
}

func (p *pullRequest) commit(t *testing.T, key *rig.Key, files map[string]string) signing.Hash {
	t.Helper()
	return rig.Must[signing.Hash](t)(signing.ParseHash(rig.Must[string](t)(p.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "change", Key: key}))))
}

// jaco runs a command line in the clone, and returns its output followed by its error.
func (p *pullRequest) jaco(t *testing.T, input, line string) string {
	t.Helper()
	return p.jacoReading(t, strings.NewReader(input), strings.Fields(line))
}

// jacoReading is like jaco, for any standard input and for arguments that contain spaces.
func (p *pullRequest) jacoReading(t *testing.T, input io.Reader, args []string) string {
	t.Helper()
	var out strings.Builder
	if err := p.execute(t, input, &out, args); err != nil {
		out.WriteString("error: " + err.Error())
	}
	return out.String()
}

// execute runs jaco in the clone.
func (p *pullRequest) execute(t *testing.T, input io.Reader, out io.Writer, args []string) error {
	t.Helper()
	for _, variable := range p.git.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	t.Chdir(p.Dir)
	root := newRoot()
	if !slices.Contains(args, "--server") { // never the machine's own daemon
		args = append([]string{"--socket", p.socket}, args...)
	}
	root.SetArgs(args)
	root.SetIn(input)
	root.SetOut(out)
	root.SetErr(os.Stderr)
	return root.ExecuteContext(t.Context())
}

// wantParts checks that the text has each part. A part that starts with "!" must be absent.
func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if absent, found := strings.CutPrefix(part, "!"); found == strings.Contains(text, absent) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

var newRelease = map[string]string{
	"deployments/shop/compose.yaml": "services:\n  api:\n    image: shop:1.5\n    ports: ['5432:5432']\n    command: [serve, --password, hunter4]\n    environment: {SITE: '${SITE}', DB_PASSWORD: hunter3}\n",
	"deployments/shop/notes":        "first\x1b[8mconcealed\rthird\n", ".gitattributes": "* -diff\n",
}

func TestReviewOfPullRequest(t *testing.T) {
	p := newPullRequest(t, newRelease)
	wantParts(t, p.jaco(t, "n\n", "audit review --head HEAD --sign"), "Change of shop@prod, shop@staging from", "publishes its port 5432/tcp",
		"NOT SIGNED", "api  image: shop:1.4 → 1.5", `+first\x1b[8mconcealed\rthird`, "!\x1b", "error: nothing was signed")
	wantParts(t, p.jaco(t, "y\n", "audit review shop@staging --head HEAD --sign"), "Pushed the tag approve/shop@staging/", "!shop@prod")

	head := rig.Must[*localgit.Head](t)(localgit.OpenHead(t.Context(), p.Dir))
	defer head.Close()
	tag := rig.Must[signing.Hash](t)(signing.ParseHash(strings.Fields(rig.Must[string](t)(p.Git(t.Context(), "ls-remote", "--refs", "--tags", "origin")))[0]))
	from, _, err := signing.Anchor(head, p.anchor)
	check(t, err)
	from.Environments = []string{"prod", "staging"}
	options := cluster.VerifyOptions(signing.RulesChanges, time.Now(), "main", []signing.Hash{tag})
	if verdict := rig.Must[*signing.Verdict](t)(signing.Verify(head, from, head.Commit, options)); len(verdict.Pending) != 1 || verdict.Pending[0].Unit != "shop" {
		t.Errorf("only production should wait: %+v", verdict.Pending)
	}
}

func TestReviewShowsFileThatStartsToApply(t *testing.T) {
	p := newPullRequest(t, map[string]string{"deployments/shop/jaco.yaml": "files: [compose.yaml, docs/extra.yaml]\n"})
	wantParts(t, p.jaco(t, "", "audit review --head HEAD"), "docs/extra.yaml (unchanged, but used for the first time)", "planted", "!hunter2")
	p = newPullRequest(t, newRelease)
	wantParts(t, p.jaco(t, "", "audit review --head HEAD"), "!planted", "!unpinned")
}

func TestReviewShowsRollbackFloor(t *testing.T) {
	p := newPullRequest(t, newRelease)
	wantParts(t, p.jaco(t, "", "audit review --head HEAD"), "!rollback floor")
	rig.Must[string](t)(p.CommitFiles(t.Context(), map[string]string{"deployments/shop/env/prod/.env": "SITE=other\n"},
		rig.CommitOptions{Message: "Small change\n\nRollback-Floor: true"}))
	wantParts(t, p.jaco(t, "", "audit review shop@prod --head HEAD"), "is a rollback floor, so no rollback can undo this change")
}

func TestFailedPushLeavesNoTag(t *testing.T) {
	p := newPullRequest(t, newRelease)
	rig.Must[string](t)(p.Git(t.Context(), "remote", "set-url", "origin", t.TempDir()))
	wantParts(t, p.jaco(t, "y\n", "audit review --head HEAD --sign"), "error: git push")
	if tags := rig.Must[string](t)(p.Git(t.Context(), "tag")); tags != "" {
		t.Errorf("the clone has the tags %s", tags)
	}
}

func TestOfflinePlanFromBase(t *testing.T) {
	p := newPullRequest(t, newRelease)
	wantParts(t, p.jaco(t, "", "status plan --offline"), "No changes.")
	wantParts(t, p.jaco(t, "", "status plan --offline --base origin/main"), "image: shop:1.4 → 1.5", "no signature found", "!hunter", "error: the plan found 1 error")
	rig.Must[string](t)(p.Git(t.Context(), "commit", "--amend", "--no-edit", "-S"))
	wantParts(t, p.jaco(t, "", "status plan --offline --base origin/main"), "environment.DB_PASSWORD: changed", "!error")

	// Neither a change of the policy nor a tag with the branch's name hides a later unsigned commit.
	rig.Must[string](t)(p.Shell(t.Context(), "sed -i 's/^version: 1/version: 9/' trust.yaml && git commit -qam policy -S && git revert --no-edit -S HEAD"))
	p.commit(t, nil, map[string]string{"deployments/shop/notes": "unsigned\n"})
	rig.Must[string](t)(p.Git(t.Context(), "update-ref", "refs/tags/origin/main", "HEAD"))
	wantParts(t, p.jaco(t, "", "status plan --offline --base origin/main"), "no signature found", "error: ")
}

func TestMergedConfig(t *testing.T) {
	p := newPullRequest(t, newRelease)
	wantParts(t, p.jaco(t, "", "status plan --config shop@staging"), "image: shop:1.5", "SITE: test", "DB_PASSWORD: (hidden)", "!hunter")
	wantParts(t, p.jaco(t, "", "status plan --config shop"), "write DEPLOYMENT@ENVIRONMENT")
}

func TestGuessesNameRealCommands(t *testing.T) {
	for guess, hint := range guesses {
		if err := explainGuess(newRoot(), []string{"--context", "up", guess, "--tail", "5"}); err == nil || !strings.Contains(err.Error(), hint) {
			t.Errorf("jaco %s: %v", guess, err)
		}
		for _, command := range regexp.MustCompile("`jaco ([a-z ]+)").FindAllStringSubmatch(hint, -1) {
			if found, rest, err := newRoot().Find(strings.Fields(command[1])); err != nil || len(rest) > 0 || !found.HasParent() {
				t.Errorf("the hint for %s names the unknown command %s", guess, command[1])
			}
		}
	}
	check(t, explainGuess(newRoot(), []string{"status", "logs", "up"}))
}
