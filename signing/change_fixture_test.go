package signing

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

// branch is a repository that one node follows under the newest rules. The root signers are alice and
// bob, with a threshold of 2. The deployment shop needs two persons, vault needs alice, images.env
// needs ci, and all other files need one person. The forge hub may propose changes.
type branch struct {
	tagCache TagCache
	*testRepo
	t     *testing.T
	at    Position
	tip   Hash
	tags  []Hash
	last  *Verdict
	extra []string
	rules Rules
}

const (
	vaultFile = "deployments/vault/compose.yaml"
	vaultEnv  = "deployments/vault/app.env"
	blogEnv   = "deployments/blog/app.env"
	waitLine  = "unsigned_commits: wait"
)

// newBranch returns a branch on which shop, blog and vault run "1". Extra lines are appended to
// trust.yaml.
func newBranch(t *testing.T, extra ...string) *branch {
	t.Helper()
	b := &branch{testRepo: newTestRepo(t), t: t, extra: extra, rules: RulesNewest}
	b.tip = b.commit("", "Anchor", edits{trustFile: b.policy(1)})
	b.at = Position{Commit: b.tip, Anchor: true}
	b.add("alice", edits{shopFile: "1", blogFile: "1", vaultFile: "1"}, "Deploy-Target: main")
	b.approve("bob", "shop", b.tip)
	b.want("shop=1 blog=1 vault=1")
	return b
}

func (b *branch) policy(version int) string {
	text := strings.Replace(b.rootText(version, 2, "alice", "bob"), "class: forge,", "class: forge, commits: propose,", 1)
	return text + `  - {paths: ["deployments/vault*/**"], signers: [alice]}` + "\n" + strings.Join(append(b.extra, ""), "\n")
}

// add appends a commit to the branch.
func (b *branch) add(by string, change edits, trailers ...string) Hash {
	b.tip = b.commit(by, "Change\n\n"+strings.Join(trailers, "\n"), change, b.tip)
	return b.tip
}

// mergeIn merges a commit that forked at base into the branch.
func (b *branch) mergeIn(by string, base, side Hash, change edits) Hash {
	b.tip = b.merge(by, "Merge", change, base, b.tip, side)
	return b.tip
}

// approve adds an approval tag. Further arguments are paragraphs of its message.
func (b *branch) approve(by, scope string, commit Hash, paragraphs ...string) {
	name := fmt.Sprintf("approve/%s/%d", scope, len(b.tags))
	b.tags = append(b.tags, b.tag(by, name, commit, strings.Join(append([]string{"Approve"}, paragraphs...), "\n\n")))
}

func changeOptions(tags []Hash) Options {
	return Options{Now: testNow, MaxStep: 8, Tags: tags, Rules: RulesNewest, Sections: desired.ClusterSections}
}

// sync verifies the tip as the leader does. It checks that a follower reaches the same position from
// its stored position, with only the counted tags and the recorded objects.
func (b *branch) sync() *Verdict {
	b.t.Helper()
	verify := func(src Source, tip Hash, tags []Hash) *Verdict {
		b.t.Helper()
		opts := changeOptions(tags)
		opts.Rules = b.rules
		v, err := Verify(src, b.at, tip, opts)
		if err != nil {
			b.t.Fatal(err)
		}
		return v
	}
	b.last = verify(b, b.tip, b.tags)
	b.checkTagCache()
	recorder, evidence := NewRecorder(b), fixtureSource{}
	verify(recorder, b.last.Position.Commit, b.last.Tags)
	for _, id := range recorder.IDs() {
		evidence[id] = b.objects[id]
	}
	follower := verify(evidence, b.last.Position.Commit, b.last.Tags)
	if diff := cmp.Diff(b.stored(b.last.Position), b.stored(follower.Position)); diff != "" {
		b.t.Fatalf("a follower reaches another position:\n%s", diff)
	}
	maps.Copy(b.objects, b.last.Computed)
	b.at = b.stored(b.last.Position)
	return b.last
}

func (b *branch) stored(p Position) (decoded Position) {
	data, err := json.Marshal(p)
	if err == nil {
		err = json.Unmarshal(data, &decoded)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return decoded
}

// runs returns the approved files of a deployment, joined with "+" in the order of their names.
func (b *branch) runs(unit string) string {
	files, contents := NewTreeFS(b, b.at.Units[unit].Tree), []string{}
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			var data []byte
			data, err = fs.ReadFile(files, path)
			contents = append(contents, string(data))
		}
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return strings.Join(contents, "+")
}

// want syncs, and checks words such as "shop=1" for the approved files, "shop?" for a unit that
// waits, and "v2" for the policy in force. No other unit may wait.
func (b *branch) want(words string) {
	b.t.Helper()
	v := b.sync()
	if v.Refusal != nil {
		b.t.Fatalf("refused: %+v", v.Refusal)
	}
	var waiting, wantWaiting []string
	for _, p := range v.Pending {
		waiting = append(waiting, p.Unit)
	}
	for word := range strings.FieldsSeq(words) {
		unit, content, isContent := strings.Cut(word, "=")
		switch {
		case isContent && b.runs(unit) != content:
			b.t.Fatalf("%s runs %q, want %q\n%s", unit, b.runs(unit), content, b.show(v))
		case strings.HasSuffix(word, "?"):
			wantWaiting = append(wantWaiting, strings.TrimSuffix(word, "?"))
		case !isContent:
			if trust, err := b.at.Trust(b); err != nil || fmt.Sprint("v", trust.Version) != word {
				b.t.Fatalf("policy in force: %+v, %v; want %s", b.at.Policy, err, word)
			}
		}
	}
	if !cmp.Equal(waiting, wantWaiting) {
		b.t.Fatalf("%v wait, want %v: %+v", waiting, wantWaiting, v.Pending)
	}
}

// wantReason checks the reason of the first pending unit.
func (b *branch) wantReason(parts ...string) {
	b.t.Helper()
	for _, part := range parts {
		if reason := b.last.Pending[0].Reason; !strings.Contains(reason, part) {
			b.t.Errorf("reason %q lacks %q", reason, part)
		}
	}
}
