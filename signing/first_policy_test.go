package signing

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/forgesig"
)

// testdata/first holds the policies that `jaco bootstrap init` writes, one for each git workflow.
// Tests in cmd/jacod check that its output matches these files.

// newFirstClone creates a repository whose first commit has one of these policies, and clones it
// with the real git.
func newFirstClone(t *testing.T, policy, forgeKey string) (*gitClone, Position) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata/first", policy+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	r := newTestRepo(t)
	files := edits{"trust.yaml": string(text), "keys/alice.pub": r.public("alice") + "\n", "keys/bob.pub": r.public("bob") + "\n"}
	if strings.HasPrefix(forgeKey, pgpKeyBegin) {
		files["keys/forge.asc"] = forgeKey
	} else if forgeKey != "" {
		files["keys/forge.pub"] = forgeKey
		files["trust.yaml"] = strings.ReplaceAll(files["trust.yaml"], "forge.asc", "forge.pub")
	}
	anchor := r.commit("", "Pin who may sign", files)
	return newGitClone(t, r, anchor), Position{Commit: anchor, Anchor: true}
}

// mergeButton returns a function that replaces the clone's HEAD with a copy signed by press, as a
// forge would sign it.
func mergeButton(press func(payload []byte) (signature []byte)) func(g *gitClone) {
	return func(g *gitClone) {
		g.tb.Helper()
		payload := []byte(g.run(g.dir, nil, "git", "cat-file", "commit", "HEAD") + "\n")
		header, message, _ := bytes.Cut(payload, []byte("\n\n"))
		signed := string(header) + "\n" + fold("gpgsig", press(payload)) + "\n" + string(message)
		id := g.run(g.dir, []byte(signed), "git", "hash-object", "-w", "-t", "commit", "--stdin")
		g.run(g.dir, nil, "git", "reset", "-q", "--hard", id)
	}
}

// workflow is a way to get a change onto the branch, as shell commands. If button is set, the forge
// signs the last commit.
type workflow struct {
	name   string
	lines  string
	button bool
	waits  bool // the change needs an approval tag
}

// commitOnSide returns commands that commit a change on a side branch, with the given signing flag,
// and switch back to main.
func commitOnSide(sign string) string {
	return "git switch -q -C side && " + deploy + sign + " -m Side && git switch -q main && "
}

// deploy is a command that commits a change to a deployment. Callers append the flags for the
// signature and the message.
const deploy = "mkdir -p deployments/blog && echo 2 > deployments/blog/compose.yaml && git add -A && git commit -q "

// try runs the workflow and checks the verdict.
func (w *workflow) try(t *testing.T, g *gitClone, from Position, press func(g *gitClone)) {
	t.Helper()
	g.signAs("bob")
	g.run(g.dir, nil, "sh", "-c", "git switch -q main && git reset -q --hard "+from.Commit.String()+" && "+w.lines)
	if w.button {
		press(g)
	}
	tip, err := ParseHash(g.run(g.dir, nil, "git", "rev-parse", "HEAD"))
	if err != nil {
		t.Fatal(err)
	}
	v, err := Verify(g.objects(), from, tip, changeOptions(nil))
	if err != nil {
		t.Fatal(err)
	}
	pending := v.Pending
	if v.Unsigned != nil {
		pending = v.Unsigned.Pending
	}
	if v.Refusal != nil || len(pending) != count(w.waits) || len(v.Approved) != count(!w.waits) {
		t.Errorf("approved %q, pending %+v, refusal %+v; want the change to wait: %t", v.Approved, pending, v.Refusal, w.waits)
	}
}

// objects returns all objects of the clone.
func (g *gitClone) objects() fixtureSource {
	g.tb.Helper()
	kinds := map[string]ObjectType{"commit": CommitObject, "tree": TreeObject, "blob": BlobObject, "tag": TagObject}
	cmd := exec.CommandContext(g.tb.Context(), "git", "cat-file", "--batch-all-objects", "--batch")
	cmd.Dir, cmd.Env = g.dir, g.env
	rest, err := cmd.Output()
	if err != nil {
		g.tb.Fatal(err)
	}
	source := fixtureSource{}
	for len(rest) > 0 {
		var line []byte
		line, rest, _ = bytes.Cut(rest, []byte("\n"))
		var name, kind string
		var size int
		if _, err := fmt.Sscan(string(line), &name, &kind, &size); err != nil {
			g.tb.Fatal(err)
		}
		id, err := ParseHash(name)
		if err != nil {
			g.tb.Fatal(err)
		}
		source[id] = Object{Type: kinds[kind], Data: rest[:size]}
		rest = rest[size+1:]
	}
	return source
}

// commonWorkflows have the same result under every policy: commits signed by a person are accepted,
// and unsigned commits wait.
var commonWorkflows = []workflow{
	{"signed and pushed", deploy + "-S -m Two", false, false},
	{"signed and merged by signature", commitOnSide("-S") + "git merge -q -S --no-ff -m Merge side", false, false},
	{"squashed and signed by a person", commitOnSide("--no-gpg-sign") + "git merge -q --squash side && git commit -q -S -m Squash", false, false},
	{"pushed without signature", deploy + "-m Two", false, true},
	{"merged without signature", commitOnSide("-S") + "git merge -q --no-ff -m Merge side", false, true},
	{"rebased without signature", commitOnSide("-S") + "git cherry-pick side", false, true},
}

func TestFirstPolicies(t *testing.T) {
	vouched := workflow{"unsigned, and merged by signature", commitOnSide("--no-gpg-sign") + "git merge -q -S --no-ff -m Merge side", false, false}
	strict := vouched
	strict.waits = true
	for policy, more := range map[string]workflow{"signed-commits": strict, "signed-merges": vouched, "merge-button": strict} {
		key := ""
		if policy == "merge-button" {
			key = newTestRepo(t).public("hub") + "\n"
		}
		g, from := newFirstClone(t, policy, key)
		for _, way := range append([]workflow{more}, commonWorkflows...) {
			t.Run(policy+"/"+way.name, func(t *testing.T) { way.try(t, g, from, nil) })
		}
	}
}

// TestFirstPolicyWithForges simulates each forge's merge button, using git and that forge's
// signature format.
func TestFirstPolicyWithForges(t *testing.T) {
	ways := []workflow{
		{"merged", commitOnSide("-S") + "git merge -q --no-ff -m Merge side", true, false},
		{"unsigned, and merged", commitOnSide("--no-gpg-sign") + "git merge -q --no-ff -m Merge side", true, true},
		{"squashed", commitOnSide("-S") + "git merge -q --squash side && git commit -q -m Squash", true, true},
		{"rebased", commitOnSide("-S") + "git cherry-pick side", true, true},
		{"merged with a change of its own", commitOnSide("-S") + "git merge -q --no-ff --no-commit side && echo 9 > deployments/blog/compose.yaml && git add -A && git commit -q -m Merge", true, true},
	}
	hubs := forgesig.All(t, fixtureNow)
	// Forgejo and Gitea sign with git.
	hubs["forgejo"] = forgesig.Forge{Key: newTestRepo(t).public("hub") + "\n"}
	for name, hub := range hubs {
		press := mergeButton(hub.Sign)
		if hub.Sign == nil {
			press = func(g *gitClone) {
				g.signAs("hub")
				g.run(g.dir, nil, "git", "commit", "-q", "--amend", "--no-edit", "-S")
			}
		}
		g, from := newFirstClone(t, "merge-button", hub.Key)
		for _, way := range ways {
			t.Run(name+"/"+way.name, func(t *testing.T) { way.try(t, g, from, press) })
		}
	}
}
