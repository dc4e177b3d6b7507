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

// repairCases returns histories that make "jaco status sync" print a repair. Each gets a branch
// whose tip has someone else's unapproved change of vault.
func repairCases() map[string]func(b *branch) {
	rewrite := func(b *branch) {
		b.tip = b.commit("bob", "Rewritten", edits{shopFile: "1", blogFile: "1", vaultFile: "evil"}, b.parent(b.at.Commit))
	}
	return map[string]func(b *branch){
		"unsigned":         func(b *branch) { b.add("", edits{vaultEnv: "evil"}) },
		"unknown signer":   func(b *branch) { b.add("mallory", edits{vaultEnv: "evil"}); b.add("bob", edits{blogFile: "2"}) },
		"unsigned, merged": func(b *branch) { b.mergeIn("hub", b.tip, b.commit("", "Side", edits{vaultEnv: "evil"}, b.tip), nil) },
		"unsigned policy":  func(b *branch) { b.add("", edits{trustFile: b.policy(2), "keys/new.pub": "1"}) },
		"forgotten version": func(b *branch) {
			b.add("alice", edits{trustFile: b.policy(1) + "# note\n"})
			b.add("", edits{vaultEnv: "evil"})
		},
		"invalid policy":   func(b *branch) { b.add("alice", edits{trustFile: b.policy(2) + "[", "keys/new.pub": "1"}) },
		"missing policy":   func(b *branch) { b.add("carol", edits{trustFile: gone}) },
		"no target":        func(b *branch) { b.add("bob", edits{blogFile: "2"}, "Deploy-Target: other") },
		"rewritten":        rewrite,
		"rewritten policy": func(b *branch) { rewrite(b); b.add("bob", edits{trustFile: b.policy(2)}) },
		"unrelated":        func(b *branch) { b.tip = b.commit("", "Other", edits{trustFile: b.policy(2), vaultFile: "evil"}) },
		"too large": func(b *branch) {
			side := b.tip
			for i := range 12 {
				side = b.commit("hub", "Side", edits{vaultEnv: fmt.Sprint("evil", i)}, side)
			}
			b.mergeIn("hub", b.tip, side, nil)
		},
	}
}

func (r *testRepo) parent(id Hash) Hash {
	c, err := ReadCommit(r, id)
	if err != nil {
		r.tb.Fatal(err)
	}
	return c.Parents[0]
}

// repairs returns the commands that status prints for a verdict, except those that offer to approve
// a change.
func repairs(v *Verdict) []string {
	for _, p := range v.Pending {
		if p.Unit == ReanchorUnit || p.Invalid && v.Refusal == nil {
			return []string{p.Command}
		}
	}
	if v.Refusal == nil {
		return nil
	}
	return commandLines(v.Refusal.Advice)
}

// TestRepairsApproveNothing runs each printed repair with the real git on a protected branch, and
// the repairs that are printed after it, until the tip is accepted. Someone else's change of vault
// or of the policy must never take effect.
func TestRepairsApproveNothing(t *testing.T) {
	for _, setting := range []string{"", waitLine, "history: first-parent", "merges_approve: true", "require_target: true"} {
		for name, build := range repairCases() {
			t.Run(name+"/"+setting, func(t *testing.T) {
				t.Parallel()
				for choice, choices := 0, 1; choice < choices; choice++ {
					b := newBranch(t, setting)
					clone := b.tip
					b.add("bob", edits{vaultFile: "evil"})
					b.want("vault=1 vault?")
					build(b)
					commands := repairs(b.sync())
					if choices = len(commands); choices > 0 {
						b.repair(clone, commands[choice])
					}
					b.want("vault=1 v1 " + b.waiting())
				}
			})
		}
	}
}

func TestRepairsDoNotPushLocalCommits(t *testing.T) {
	for _, name := range []string{"unsigned", "invalid policy", "rewritten"} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t)
			accepted := b.tip
			repairCases()[name](b)
			command := repairs(b.sync())[0]
			g := newGitClone(t, b.testRepo, accepted)
			g.move(b.tip)
			g.signAs("alice")
			g.shell("git pull -q --ff-only; echo draft > draft && git add draft && git commit -q -S -m Draft")
			g.shell(command + " || true")
			if g.run(g.origin, nil, "git", "ls-tree", "main", "draft") != "" || g.run(g.dir, nil, "git", "ls-tree", "main", "draft") == "" {
				t.Errorf("%q has pushed or dropped a local commit", command)
			}
		})
	}
}

func TestStaleDiscardRevertsNothing(t *testing.T) {
	b := newBranch(t)
	accepted := b.tip
	repairCases()["rewritten"](b)
	command, rewritten := repairs(b.sync())[0], b.tip
	b.tip = accepted
	fix := b.add("alice", edits{vaultFile: "fixed"})
	g := newGitClone(t, b.testRepo, accepted)
	for _, head := range []Hash{rewritten, fix} {
		g.move(head)
		g.shell("git fetch -q origin")
	}
	g.signAs("alice")
	if head := g.shell(command + " || true"); head != fix {
		t.Errorf("%q has moved the repaired branch", command)
	}
}

// waiting returns the argument of want that allows the pending units of the last verdict.
func (b *branch) waiting() string {
	var words []string
	for _, p := range b.last.Pending {
		words = append(words, p.Unit+"?")
	}
	return strings.Join(words, " ")
}

// repair runs a command, and then the first repair that is printed, until none is left. The root
// signers take turns. Their clone starts at the given commit, with a staged change of vault.
func (b *branch) repair(clone Hash, command string) {
	g := newGitClone(b.t, b.testRepo, clone)
	g.move(b.at.Commit)
	g.run(g.dir, nil, "git", "pull", "-q")
	g.move(b.tip)
	g.run(g.dir, nil, "sh", "-c", "echo evil > deployments/vault/staged && git add -A")
	for _, signer := range []string{"alice", "bob", "alice", "bob"} {
		g.signAs(signer)
		b.tip = g.shell(command)
		b.tags = append(b.tags, g.tags()...)
		g.load()
		commands := repairs(b.sync())
		if len(commands) == 0 {
			if b.at.Commit != b.tip && b.last.Unsigned == nil {
				b.t.Fatalf("after %q:\n%s", command, b.show(b.last))
			}
			if g.run(g.origin, nil, "git", "ls-tree", "main", "deployments/vault/staged") != "" {
				b.t.Fatalf("%q committed a staged file", command)
			}
			return
		}
		command = commands[0]
	}
	b.t.Fatalf("the repairs do not end; the next is %q", command)
}

// load copies the origin's objects into the test repository.
func (g *gitClone) load() {
	for text := range strings.FieldsSeq(g.run(g.origin, nil, "git", "cat-file", "--batch-all-objects", "--batch-check=%(objectname)")) {
		id, err := ParseHash(text)
		if err == nil {
			g.repo.objects[id], err = g.Object(id)
		}
		if err != nil {
			g.tb.Fatal(err)
		}
	}
}

func TestReanchorListsWhatWillWait(t *testing.T) {
	b := newBranch(t)
	b.tip = b.commit("bob", "Rewritten", edits{shopFile: "1", blogFile: "1", vaultFile: "2", trustFile: b.policy(2)}, b.parent(b.tip))
	const want = "this approves nothing, and these will wait for approval: trust, vault"
	if r := b.sync().Refusal; r == nil || !strings.Contains(r.Advice, want) {
		t.Fatalf("refusal %+v", r)
	}
	order := func(by string) {
		b.tags = append(b.tags, b.tag(by, "approve/reanchor/"+by, b.tip, "Reanchor: "+b.at.Commit.String()))
	}
	order("alice")
	b.sync()
	b.wantReason(want)
	order("bob")
	b.want("vault=1 v1 trust? vault?")
	b.approve("alice", "vault", b.tip)
	b.approve("alice", "trust", b.tip)
	b.approve("bob", "trust", b.tip)
	b.want("vault=2 v2")
}

func TestAdmittedCommitsWait(t *testing.T) {
	b := newBranch(t)
	b.add("", edits{vaultFile: "2"})
	b.add("bob", edits{blogFile: "2"})
	b.add("carol", nil, admitTrailer+": true")
	if r := b.sync().Refusal; r == nil || r.Reason != ReasonUnsigned {
		t.Fatalf("the trailer counts without a root signer: %+v", r)
	}
	b.add("alice", nil, admitTrailer+": true")
	b.want("blog=2 vault=1 vault?")
	vouched := b.add("", edits{blogFile: "3"})
	b.add("alice", nil, vouchTrailer+": "+vouched.String())
	b.want("blog=3 vault=1 vault?")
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
	v, err := Verify(g, waiting.Position, tip, r.optionsWith(g.tags()...))
	if err != nil {
		t.Fatal(err)
	}
	if v.Refusal != nil || len(v.Pending) != 0 || !cmp.Equal(v.Approved, []string{"shop"}) || !cmp.Equal(v.Tags, g.tags()) {
		t.Errorf("after the command: %+v", v)
	}
}

// TestTrustCommandWorks runs Pending.Command for a trust change with the real git.
func TestTrustCommandWorks(t *testing.T) {
	useRules(t, RulesWholeFile)
	r, from := rooted(t)
	tip := r.commit("alice", "Policy", edits{"trust.yaml": r.rootText(2, 2, "alice", "bob", "carol")}, from.Commit)
	waiting := r.verify(from, tip)
	if waiting.Refusal == nil || waiting.Refusal.Reason != ReasonTrustPending || len(waiting.Pending) != 1 {
		t.Fatalf("verdict %s", r.show(waiting))
	}
	g := newGitClone(t, r, tip)
	g.shell(waiting.Pending[0].Command)
	v, err := Verify(g, waiting.Position, tip, r.optionsWith(g.tags()...))
	if err != nil {
		t.Fatal(err)
	}
	if v.Refusal != nil || v.Position.Commit != tip || !cmp.Equal(v.Tags, g.tags()) {
		t.Errorf("after the command: %+v", v)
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
	line := regexp.MustCompile(`git fetch origin && git tag .*`).FindString(refused.Refusal.Advice)
	g := newGitClone(t, r, tip)
	g.shell(line)
	one, err := Verify(g, from, tip, r.optionsWith(g.tags()...))
	if err != nil {
		t.Fatal(err)
	}
	if one.Refusal == nil || len(one.Pending) != 1 || one.Pending[0].Unit != ReanchorUnit || !cmp.Equal(one.Pending[0].Have, []string{"bob"}) {
		t.Fatalf("after one of two: %+v", one)
	}
	id := r.tag("alice", "approve/reanchor/yes", tip, "Reanchor: "+from.Commit.String())
	g.move(tip)
	v, err := Verify(g, from, tip, r.optionsWith(append(g.tags(), id)...))
	if err != nil {
		t.Fatal(err)
	}
	isReanchor := func(p Pending) bool { return p.Unit == ReanchorUnit }
	isDone := v.Reanchored != nil && !slices.ContainsFunc(v.Pending, isReanchor)
	if v.Refusal != nil || v.Position.Commit != tip || !isDone {
		t.Errorf("after both: %+v", v)
	}
}

// tags returns the ids of the annotated tags at the origin.
func (g *gitClone) tags() []Hash {
	g.tb.Helper()
	var ids []Hash
	for text := range strings.FieldsSeq(g.run(g.origin, nil, "git", "for-each-ref", "--format=%(objectname)", "refs/tags/approve")) {
		id, err := ParseHash(text)
		if err != nil {
			g.tb.Fatal(err)
		}
		ids = append(ids, id)
	}
	return ids
}
