package signing

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/ssh"
)

// gitClone is a bare repository that rejects forced pushes, and a clone of it that is driven with
// the real git. Commits are signed with bob's key by default.
type gitClone struct {
	tb     testing.TB
	repo   *testRepo
	dir    string // of the clone
	origin string
	env    []string
}

// newGitClone writes the objects of a test repository to a bare repository, and clones it with main
// at tip.
func newGitClone(tb testing.TB, r *testRepo, tip Hash) *gitClone {
	tb.Helper()
	for _, tool := range []string{"git", "ssh-keygen"} {
		if _, err := exec.LookPath(tool); err != nil {
			tb.Skip(tool + " is not installed: the advice was not tried")
		}
	}
	home := tb.TempDir()
	g := &gitClone{tb: tb, repo: r, dir: filepath.Join(home, "clone"), origin: filepath.Join(home, "origin.git")}
	g.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + home, "LC_ALL=C", "TZ=UTC", "GIT_EDITOR=false",
		"GIT_CONFIG_GLOBAL=" + filepath.Join(home, "config"), "GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0",
	}
	g.signAs("bob")
	g.run(home, nil, "git", "init", "-q", "--bare", "-b", "main", g.origin)
	g.run(g.origin, nil, "git", "config", "receive.denyNonFastForwards", "true")
	g.move(tip)
	g.run(home, nil, "git", "clone", "-q", g.origin, g.dir)
	return g
}

// signAs switches the clone to another user and key.
func (g *gitClone) signAs(name string) {
	g.tb.Helper()
	home := filepath.Dir(g.dir)
	seed := sha256.Sum256([]byte(name))
	block, err := ssh.MarshalPrivateKey(ed25519.NewKeyFromSeed(seed[:]), name)
	if err != nil {
		g.tb.Fatal(err)
	}
	key := filepath.Join(home, name)
	if err := os.WriteFile(key, pem.EncodeToMemory(block), 0o600); err != nil {
		g.tb.Fatal(err)
	}
	config := "[user]\n\tname = " + name + "\n\temail = " + name + "@example.com\n\tsigningkey = " + key + "\n[gpg]\n\tformat = ssh\n"
	if err := os.WriteFile(filepath.Join(home, "config"), []byte(config), 0o600); err != nil {
		g.tb.Fatal(err)
	}
}

// move sets the origin's branch to a commit of the test repository.
func (g *gitClone) move(tip Hash) {
	g.tb.Helper()
	writeLoose(g.tb, filepath.Join(g.origin, "objects"), g.repo.objects)
	g.run(g.origin, nil, "git", "update-ref", "refs/heads/main", tip.String())
}

func (g *gitClone) run(dir string, stdin []byte, name string, args ...string) string {
	g.tb.Helper()
	cmd := exec.CommandContext(g.tb.Context(), name, args...)
	cmd.Dir, cmd.Env, cmd.Stdin = dir, g.env, bytes.NewReader(stdin)
	output, err := cmd.CombinedOutput()
	if err != nil {
		g.tb.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, output)
	}
	return strings.TrimSpace(string(output))
}

// shell runs a command line as a user would paste it, and returns the origin's tip.
func (g *gitClone) shell(line string) Hash {
	g.tb.Helper()
	g.run(g.dir, nil, "sh", "-c", line)
	tip, err := ParseHash(g.run(g.origin, nil, "git", "rev-parse", "main"))
	if err != nil {
		g.tb.Fatal(err)
	}
	return tip
}

// Object implements Source over the origin.
func (g *gitClone) Object(id Hash) (Object, error) {
	if o, ours := g.repo.objects[id]; ours {
		return o, nil
	}
	cmd := exec.CommandContext(g.tb.Context(), "git", "cat-file", "--batch")
	cmd.Dir, cmd.Env, cmd.Stdin = g.origin, g.env, strings.NewReader(id.String()+"\n")
	out, err := cmd.Output()
	if err != nil {
		return Object{}, err
	}
	head, data, _ := bytes.Cut(out, []byte("\n"))
	kinds := map[string]ObjectType{"commit": CommitObject, "tree": TreeObject, "blob": BlobObject, "tag": TagObject}
	fields := strings.Fields(string(head))
	if len(fields) != 3 { // "ID missing"
		return Object{}, fmt.Errorf("git says %s", head)
	}
	return Object{Type: kinds[fields[1]], Data: data[:len(data)-1]}, nil
}

// commandLines extracts the commands from Refusal.Advice.
func commandLines(advice string) []string {
	var lines []string
	for line := range strings.Lines(advice) {
		if command, found := strings.CutPrefix(line, "  git "); found {
			lines = append(lines, "git "+strings.TrimSpace(command))
		}
	}
	return lines
}

// adviceCase builds a refused branch. Want is the expected content of shop after each suggested
// command.
type adviceCase struct {
	name   string
	policy []string // extra lines for trust.yaml
	by     string
	build  func(r *testRepo, base Hash) (tip Hash)
	want   []string
}

// nothing is the expected content of a deployment that does not exist.
const nothing = "-"

func adviceCases() []adviceCase {
	return []adviceCase{
		{"unsigned tip", nil, "alice", func(r *testRepo, base Hash) Hash {
			return r.commit("", "Bad", shop("2"), base)
		}, []string{"shop 1", "2", "2"}},
		{"unsigned below others", nil, "alice", func(r *testRepo, base Hash) Hash {
			bad := r.commit("", "Bad", edits{"deployments/shop/.env": "1"}, base)
			return r.commit("bob", "After", shop("3"), bad)
		}, []string{"3", "3", "3"}},
		{"unsigned side", nil, "alice", func(r *testRepo, base Hash) Hash {
			side := r.commit("", "Bad", shop("2"), base)
			merge := r.merge("bob", "Merge", nil, base, base, side)
			return r.commit("bob", "After", edits{"README.md": "2"}, merge)
		}, []string{"shop 1", "2", "2"}},
		{"several by strangers", nil, "alice", func(r *testRepo, base Hash) Hash {
			bad := r.commit("", "Bad", shop("2"), base)
			good := r.commit("bob", "Good", edits{"README.md": "2"}, bad)
			return r.commit("mallory", "Bad too", shop("3"), r.merge("dave", "Merge", nil, base, good, r.commit("", "Side", edits{"deployments/blog/.env": "1"}, base)))
		}, []string{"shop 1", "3", "3"}},
		{"unsigned where merges vouch", []string{"history: first-parent"}, "carol", func(r *testRepo, base Hash) Hash {
			return r.commit("", "Bad", shop("2"), base)
		}, []string{"shop 1", "2", "2"}},
		{"trust change", nil, "alice", func(r *testRepo, base Hash) Hash {
			bad := r.commit("bob", "Bad", edits{"trust.yaml": r.trustText(2), "keys/new.pub": "1"}, base)
			return r.commit("bob", "After", shop("2"), bad)
		}, []string{"2"}},
		{"a merge of too much", nil, "alice", func(r *testRepo, base Hash) Hash {
			side := base
			for i := range 12 {
				side = r.commit("bob", "Side", shop(strings.Repeat("2", i+1)), side)
			}
			return r.merge("bob", "Merge", nil, base, base, side)
		}, []string{"222222222222"}},
		{"amended", nil, "bob", func(r *testRepo, base Hash) Hash {
			c, _ := ReadCommit(r, base)
			return r.commit("bob", "Start", edits{"deployments/shop/compose.yaml": "shop 2"}, c.Parents[0])
		}, []string{"shop 2", "shop 1", "shop 2"}},
		{"reset to an older commit", nil, "bob", func(r *testRepo, base Hash) Hash {
			c, _ := ReadCommit(r, base)
			return c.Parents[0]
		}, []string{nothing, "shop 1", nothing}},
		{"another root", nil, "alice", func(r *testRepo, base Hash) Hash {
			return r.commit("bob", "Other", edits{"trust.yaml": r.trustText(1), "keys/bob.pub": r.public("bob") + "\n", "deployments/shop/compose.yaml": "shop 2"})
		}, []string{"shop 2"}},
	}
}

// undoCases returns histories in which reverting the bad commit is not trivial.
func undoCases() []adviceCase {
	return []adviceCase{
		{"changed again since", nil, "alice", func(r *testRepo, base Hash) Hash {
			return r.commit("bob", "After", shop("3"), r.commit("", "Bad", shop("2"), base))
		}, []string{"3", "shop 1"}},
		{"changed elsewhere in the file", nil, "alice", func(r *testRepo, base Hash) Hash {
			start := r.commit("bob", "Lines", shop("a\nb\nc"), base)
			return r.commit("bob", "After", shop("2\nb\n3"), r.commit("", "Bad", shop("2\nb\nc"), start))
		}, []string{"a\nb\n3", "2\nb\n3", "2\nb\n3"}},
		{"gone since", nil, "alice", func(r *testRepo, base Hash) Hash {
			bad := r.commit("", "Bad", edits{"deployments/wiki/compose.yaml": "2"}, base)
			return r.commit("bob", "Moved", edits{"deployments/wiki/compose.yaml": gone, "deployments/docs/compose.yaml": "2"}, bad)
		}, []string{"shop 1", "shop 1"}},
		{"an unsigned merge with a solved conflict", nil, "alice", func(r *testRepo, base Hash) Hash {
			ours, theirs := r.commit("bob", "Ours", shop("2"), base), r.commit("bob", "Theirs", shop("3"), base)
			return r.merge("", "Merge", shop("4"), ours, ours, theirs)
		}, []string{"4", "2"}},
		{"a name that a shell would run", nil, "alice", func(r *testRepo, base Hash) Hash {
			bad := r.commit("", "Bad", edits{"deployments/shop/$(touch x)": "2", "deployments/shop/compose.yaml": "2"}, base)
			return r.commit("bob", "After", shop("3"), bad)
		}, []string{"3", "shop 1"}},
		{"an unsigned change of the policy", nil, "alice", func(r *testRepo, base Hash) Hash {
			return r.commit("bob", "After", shop("2"), r.commit("", "Bad", edits{"trust.yaml": r.trustText(2)}, base))
		}, []string{"2", "shop 1"}},
	}
}

// TestAdviceWorks runs each suggested command with the real git on a protected branch. Afterwards
// the branch must be accepted up to its tip, with the expected content.
func TestAdviceWorks(t *testing.T) {
	for _, c := range slices.Concat(adviceCases(), undoCases()) {
		t.Run(c.name, func(t *testing.T) {
			r, from := started(t, c.policy...)
			tip := c.build(r, from.Commit)
			v := r.verify(from, tip)
			if v.Refusal == nil {
				t.Fatal("accepted")
			}
			lines := commandLines(v.Refusal.Advice)
			if len(lines) != len(c.want) {
				t.Fatalf("%d commands in\n%s\nwant %d", len(lines), v.Refusal.Advice, len(c.want))
			}
			for i, line := range lines {
				// Clone at the accepted commit, before the bad push.
				g := newGitClone(t, r, from.Commit)
				g.move(tip)
				g.signAs(c.by)
				switch {
				case strings.Contains(line, "approve/reanchor"):
					g.signAs("alice")
				case strings.Contains(line, "--force-with-lease"): // this advice is for branches that can be rewritten
					g.run(g.origin, nil, "git", "config", "receive.denyNonFastForwards", "false")
				}
				next := g.shell(line)
				after, err := Verify(g, from, next, Options{Now: testNow, MaxStep: 8, Tags: g.tags()})
				if err != nil {
					t.Fatal(err)
				}
				if after.Refusal != nil || after.Position.Commit != next {
					t.Errorf("after %q: %+v", line, after.Refusal)
				}
				got := nothing
				if g.run(g.origin, nil, "git", "ls-tree", "main", "deployments/shop/") != "" {
					got = g.run(g.origin, nil, "git", "show", "main:deployments/shop/compose.yaml")
				}
				if got != c.want[i] {
					t.Errorf("after %q shop is %q, want %q", line, got, c.want[i])
				}
			}
		})
	}
}

// TestPendingCommandWorks runs Pending.Command for a deployment with the real git.
func TestPendingCommandWorks(t *testing.T) {
	r, from := started(t)
	tip := r.commit("carol", "Two", shop("2"), from.Commit)
	waiting := r.verify(from, tip)
	if len(waiting.Pending) != 1 {
		t.Fatalf("pending %+v", waiting.Pending)
	}
	g := newGitClone(t, r, tip)
	if after := g.shell(waiting.Pending[0].Command); after != tip {
		t.Errorf("the branch moved to %s", after)
	}
	v, err := Verify(g, waiting.Position, tip, Options{Now: testNow, Tags: g.tags()})
	if err != nil {
		t.Fatal(err)
	}
	if v.Refusal != nil || len(v.Pending) != 0 || !cmp.Equal(v.Approved, []string{"shop"}) || !cmp.Equal(v.Tags, g.tags()) {
		t.Errorf("after the command: %+v", v)
	}
}

// TestTrustCommandWorks runs Pending.Command for a trust change with the real git.
func TestTrustCommandWorks(t *testing.T) {
	r, from := rooted(t)
	tip := r.commit("alice", "Policy", edits{"trust.yaml": r.rootText(2, 2, "alice", "bob", "carol")}, from.Commit)
	waiting := r.verify(from, tip)
	if waiting.Refusal == nil || waiting.Refusal.Reason != ReasonTrustPending || len(waiting.Pending) != 1 {
		t.Fatalf("verdict %s", r.show(waiting))
	}
	g := newGitClone(t, r, tip)
	g.shell(waiting.Pending[0].Command)
	v, err := Verify(g, waiting.Position, tip, Options{Now: testNow, Tags: g.tags()})
	if err != nil {
		t.Fatal(err)
	}
	if v.Refusal != nil || v.Position.Commit != tip || !cmp.Equal(v.Tags, g.tags()) {
		t.Errorf("after the command: %+v", v)
	}
}

// TestTargetCommandWorks runs the advice for ReasonNoTarget with the real git.
func TestTargetCommandWorks(t *testing.T) {
	r, from := rooted(t, "require_target: true")
	tip := r.commit("alice", "Two", edits{"deployments/blog/compose.yaml": "2"}, from.Commit)
	refused := r.verify(from, tip)
	if refused.Refusal == nil || refused.Refusal.Reason != ReasonNoTarget {
		t.Fatalf("verdict %s", r.show(refused))
	}
	lines := commandLines(refused.Refusal.Advice)
	if len(lines) != 1 {
		t.Fatalf("commands %q", lines)
	}
	g := newGitClone(t, r, tip)
	g.shell(lines[0])
	v, err := Verify(g, from, tip, Options{Now: testNow, Tags: g.tags()})
	if err != nil {
		t.Fatal(err)
	}
	if v.Refusal != nil || v.Position.Commit != tip || len(v.Approved) != 1 {
		t.Errorf("after %q: %+v", lines[0], v)
	}
}

// TestReanchorCommandWorks runs the reanchor command from the advice for ReasonRewritten.
func TestReanchorCommandWorks(t *testing.T) {
	r, from := rooted(t)
	c, _ := ReadCommit(r, from.Commit)
	tip := r.commit("bob", "Other", edits{"README.md": "1"}, c.Parents[0])
	refused := r.verify(from, tip)
	if refused.Refusal == nil || refused.Refusal.Reason != ReasonRewritten {
		t.Fatalf("verdict %s", r.show(refused))
	}
	line := regexp.MustCompile(`git fetch origin .*`).FindString(refused.Refusal.Advice)
	g := newGitClone(t, r, tip)
	g.shell(line)
	one, err := Verify(g, from, tip, Options{Now: testNow, Tags: g.tags()})
	if err != nil {
		t.Fatal(err)
	}
	if one.Refusal == nil || len(one.Pending) != 1 || one.Pending[0].Unit != ReanchorUnit || !cmp.Equal(one.Pending[0].Have, []string{"bob"}) {
		t.Fatalf("after one of two: %+v", one)
	}
	id := r.tag("alice", "approve/reanchor/yes", tip, "Reanchor: "+from.Commit.String())
	g.move(tip)
	v, err := Verify(g, from, tip, Options{Now: testNow, Tags: append(g.tags(), id)})
	if err != nil {
		t.Fatal(err)
	}
	if v.Refusal != nil || v.Reanchored == nil || v.Position.Commit != tip || len(v.Pending) > 0 {
		t.Errorf("after both: %+v", v)
	}
}

// tags returns the ids of the annotated tags at the origin.
func (g *gitClone) tags() []Hash {
	g.tb.Helper()
	var ids []Hash
	for _, text := range strings.Fields(g.run(g.origin, nil, "git", "for-each-ref", "--format=%(objectname)", "refs/tags/approve")) {
		id, err := ParseHash(text)
		if err != nil {
			g.tb.Fatal(err)
		}
		ids = append(ids, id)
	}
	return ids
}
