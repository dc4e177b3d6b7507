package reposync

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// rootOfThree returns a trust policy that all three signers must approve changes to.
func rootOfThree(version int) string {
	return fmt.Sprintf(`version: %d
root: {threshold: 3, signers: [alice, bob, carol]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
  carol: {keys: [keys/carol.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 2}
`, version)
}

// evaluatorRig is a local repository with three signers, and an evaluator for it.
type evaluatorRig struct {
	t      *testing.T
	repo   *rig.Repo
	keys   map[string]*rig.Key
	mirror *gitsync.Mirror
	judge  Evaluator
}

func newEvaluatorRig(t *testing.T) *evaluatorRig {
	t.Helper()
	git, now := rig.StartGit(t), time.Now()
	bare := filepath.Join(t.TempDir(), "fleet.git")
	check(t, git.InitBare(t.Context(), bare))
	j := &evaluatorRig{t: t, repo: rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, "")), keys: map[string]*rig.Key{}}
	files := map[string]string{"trust.yaml": rootOfThree(1)}
	for _, name := range []string{"alice", "bob", "carol"} {
		j.keys[name] = rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), name, "ed25519"))
		files["keys/"+name+".pub"] = j.keys[name].Public
	}
	anchor := j.push("alice", files)
	settings := gitsync.DefaultConfig()
	settings.Repository.URL = bare
	j.mirror = rig.Must[*gitsync.Mirror](t)(gitsync.OpenMirror(settings))
	j.fetch()
	directory := filepath.Join(t.TempDir(), "trust")
	rig.Must[*signing.Trust](t)(verifier.PinAnchor(directory, "0123456789abcdef", j.mirror, anchor))
	objects := cluster.NewMemoryObjects()
	v := rig.Must[*verifier.Verifier](t)(verifier.Open(verifier.Config{
		Directory: directory, State: cluster.NewState(objects, cluster.NewMemorySegments()), Objects: objects,
		Branch: "main", Now: func() time.Time { return now }, Uptime: func() time.Duration { return 0 }, Logger: slog.New(slog.DiscardHandler),
	}))
	j.judge = Evaluator{Verifier: v}
	return j
}

func (j *evaluatorRig) push(who string, files map[string]string) signing.Hash {
	j.t.Helper()
	text := rig.Must[string](j.t)(j.repo.CommitFiles(j.t.Context(), files, rig.CommitOptions{Message: "change", Key: j.keys[who]}))
	check(j.t, j.repo.Push(j.t.Context()))
	return rig.Must[signing.Hash](j.t)(signing.ParseHash(text))
}

func (j *evaluatorRig) tag(who, name string, of signing.Hash) signing.Hash {
	j.t.Helper()
	text := rig.Must[string](j.t)(j.repo.Tag(j.t.Context(), name, of.String(), rig.CommitOptions{Message: "approve", Key: j.keys[who]}))
	check(j.t, j.repo.Push(j.t.Context(), "refs/tags/"+name))
	return rig.Must[signing.Hash](j.t)(signing.ParseHash(text))
}

// fetch fetches the repository and returns its tags.
func (j *evaluatorRig) fetch() []signing.Hash {
	j.t.Helper()
	rig.Must[signing.Hash](j.t)(j.mirror.Fetch(j.t.Context()))
	return j.mirror.Tags()
}

// evaluate evaluates a tip with all of the repository's tags.
func (j *evaluatorRig) evaluate(tip signing.Hash) *gitsync.Evaluation {
	j.t.Helper()
	return rig.Must[*gitsync.Evaluation](j.t)(j.judge.Evaluate(j.t.Context(), j.mirror, tip, j.fetch()))
}

// TestEvaluateListsPendingSigners checks that tags on a pending reanchor show who has signed,
// although they are not evidence yet.
func TestEvaluateListsPendingSigners(t *testing.T) {
	j := newEvaluatorRig(t)
	order := "Reanchor: " + j.judge.Verifier.Record().Position.Commit.String()
	change := j.push("", map[string]string{"README": "unsigned"})
	sign := func(who string) {
		name := "approve/reanchor/" + who
		rig.Must[string](t)(j.repo.Tag(t.Context(), name, change.String(), rig.CommitOptions{Message: order, Key: j.keys[who]}))
		check(t, j.repo.Push(t.Context(), "refs/tags/"+name))
	}
	for _, step := range []struct{ who, have, eligible []string }{
		{[]string{"alice"}, []string{"alice"}, []string{"bob", "carol"}},
		{[]string{"bob"}, []string{"alice", "bob"}, []string{"carol"}},
	} {
		for _, who := range step.who {
			sign(who)
		}
		e := j.evaluate(change)
		if e.Moved || e.Refusal == nil || e.Refusal.Reason != signing.ReasonUnsigned || e.WaitsFor == nil {
			t.Fatalf("moved %v, refusal %+v, awaits %+v", e.Moved, e.Refusal, e.WaitsFor)
		}
		if !cmp.Equal(e.WaitsFor.Have, step.have) || !cmp.Equal(e.WaitsFor.Eligible, step.eligible) {
			t.Errorf("have %v, eligible %v, want %v and %v", e.WaitsFor.Have, e.WaitsFor.Eligible, step.have, step.eligible)
		}
	}
	sign("carol")
	if e := j.evaluate(change); !e.Moved || e.Refusal != nil || e.WaitsFor != nil || e.To != change {
		t.Errorf("moved %v to %s, refusal %+v, awaits %+v", e.Moved, e.To, e.Refusal, e.WaitsFor)
	}
}

// TestEvaluateOmitsOldTags checks that the evidence holds only the tags that count as approvals.
func TestEvaluateOmitsOldTags(t *testing.T) {
	j := newEvaluatorRig(t)
	change := j.push("alice", map[string]string{"deployments/shop/compose.yaml": "services:\n  web:\n    image: nginx:1\n"})
	good := j.tag("bob", "approve/shop/1", change)
	old := j.tag("alice", "approve/shop/0", change)
	e := j.evaluate(change)
	if !slices.Contains(e.Evidence, good) || slices.Contains(e.Evidence, old) {
		t.Errorf("evidence %v, want %s in it and %s not", e.Evidence, good, old)
	}
	evaluation, ok := e.Token.(*verifier.Evaluation)
	if !ok || !cmp.Equal(evaluation.Tags(), []signing.Hash{good}) || !cmp.Equal(evaluation.Verdict.Approved, []string{"shop"}) {
		t.Errorf("the evaluation is %+v", e.Token)
	}
}

// TestEvaluateClaimsLastValidRevision pushes a valid revision and then invalid ones in one sync.
// The valid revision gets its own claim, so that the result does not depend on when the sync ran.
func TestEvaluateClaimsLastValidRevision(t *testing.T) {
	j := newEvaluatorRig(t)
	shop := func(text string) signing.Hash {
		id := j.push("alice", map[string]string{"deployments/shop/compose.yaml": text})
		j.tag("bob", "approve/shop/"+id.Short(), id)
		return id
	}
	shop("services: {web: {image: 'web:1'}}\n")
	good := shop("services: {web: {image: 'web:2'}}\n")
	shop("services: {web: {image: 'web:3', color: red}}\n")
	tip := shop("services: {web: {image: 'web:4', color: red}}\n")
	if e := j.evaluate(tip); !e.Moved || e.To != good || e.Refusal != nil {
		t.Errorf("the first claim goes to %s (%+v), want %s", e.To, e.Refusal, good)
	}
}
