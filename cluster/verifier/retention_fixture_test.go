package verifier

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// shortRetention retires evidence after almost every claim.
var shortRetention = cluster.Retention{Claims: 1, Bytes: 1 << 20, Commits: 1}

// step runs the verifier once.
func (b *bench) step() error { return b.Verifier.step(b.t.Context()) }

// push claims a commit as the repository sync does. Unlike claim, it stores only the evidence.
func (b *bench) push(commit signing.Hash) {
	b.t.Helper()
	repository := cluster.NewMemoryObjects()
	if err := repository.Put(allObjects(b.t.Context(), b.t, b.repo.Dir)); err != nil {
		b.t.Fatal(err)
	}
	src := b.WithComputedTrees(repository)
	tags, _, err := b.CountedTags(src, commit, b.tags)
	if err != nil {
		b.t.Fatal(err)
	}
	recorder := signing.NewRecorder(src)
	e := rig.Must[*Evaluation](b.t)(b.Evaluate(recorder, commit, tags))
	for _, id := range slices.AppendSeq(recorder.IDs(), maps.Keys(e.Verdict.Computed)) {
		if !b.state.Read().HasObject(id) {
			object := rig.Must[signing.Object](b.t)(e.Verdict.Computed.Over(src).Object(id))
			b.apply(b.now, &cluster.PutObjects{Objects: []cluster.StoredObject{{ID: id, Object: object}}})
		}
	}
	b.applyClaim(commit, func(c *cluster.Claim) { c.From, c.Digest, c.Tags = e.From.Commit, e.Digest, e.Tags() })
	b.verifyAll()
	if record := b.Record(); record.Refusal != nil || record.Position.Commit != commit {
		b.t.Fatalf("the leader is at %s instead of %s: %+v", record.Position.Commit, commit, record.Refusal)
	}
}

// retire retires evidence as an honest leader does.
func (b *bench) retire(retention cluster.Retention) {
	b.t.Helper()
	for _, command := range rig.Must[[]*cluster.RetireEvidence](b.t)(b.Retirements(b.state.Read(), retention)) {
		b.apply(b.now, command)
	}
	b.verifyAll()
}

// release pushes a revision of the deployment shop for each image, and retires evidence after each.
func (b *bench) release(images ...string) (commits []signing.Hash) {
	b.t.Helper()
	for _, image := range images {
		commits = append(commits, b.deploy(b.alice, "shop", image))
		b.push(commits[len(commits)-1])
		b.retire(shortRetention)
	}
	return commits
}

// retireEverything retires all objects and all claims but the newest, as a dishonest leader might.
func (b *bench) retireEverything() {
	b.t.Helper()
	snapshot := b.state.Read()
	last, _ := snapshot.LastClaim()
	ids := slices.DeleteFunc(rig.Must[[]signing.Hash](b.t)(b.objects.IDs()), func(id signing.Hash) bool { return !snapshot.HasObject(id) })
	b.apply(b.now, &cluster.RetireEvidence{Claim: last.Number - 1, Objects: ids})
}

// peer is a cluster.SegmentSource that copies segments from another node.
type peer struct {
	from, to *bench
	down     bool
	fetched  int
}

// fetchFrom lets b fetch segments from another node until b's state is replaced.
func (b *bench) fetchFrom(from *bench) *peer {
	p := &peer{from: from, to: b}
	b.state.SetSegmentSource(p)
	return p
}

func (p *peer) Fetch(_ context.Context, s cluster.Segment) error {
	if p.down {
		return errors.New("connection refused")
	}
	file, err := p.from.audit.Segment(s)
	if err != nil {
		return err
	}
	p.fetched++
	return p.to.audit.PutSegment(s, file)
}

func (*peer) Request(cluster.Segment) {}

// receive replaces the state with the state of another node, without verifying it.
func (b *bench) receive(from *bench) {
	b.t.Helper()
	if err := b.state.Load(bytes.NewReader(from.saved())); err != nil {
		b.t.Fatal(err)
	}
	b.index, b.log = from.index, slices.Clone(from.log)
}

// mustAgree fails the test unless b has verified the same history as the leader, and has reported
// nothing.
func (b *bench) mustAgree(role string, leader *bench) {
	b.t.Helper()
	if entry, n := b.lastEntry(); n > 0 || b.Problem() != nil {
		b.t.Fatalf("%s: problem %v, journal entry %+v", role, b.Problem(), entry)
	}
	got, want := b.Record(), leader.Record()
	got.Checkpoint, got.Branch = nil, ""
	if diff := cmp.Diff(encodedRecord(b.t, &want), encodedRecord(b.t, &got)); diff != "" {
		b.t.Fatalf("%s has another record (-leader +node):\n%s", role, diff)
	}
	if diff := cmp.Diff(specsOf(leader.View()), specsOf(b.View())); diff != "" {
		b.t.Fatalf("%s has another view (-leader +node):\n%s", role, diff)
	}
}

func encodedRecord(t *testing.T, r *Record) string {
	t.Helper()
	return string(rig.Must[[]byte](t)(json.MarshalIndent(r, "", " ")))
}

// specsOf lists the spec hashes of the revisions of each deployment that may run, newest first.
func specsOf(view *verified.View) map[string][]string {
	specs := map[string][]string{}
	for name, a := range view.Deployments {
		for ; a != nil && a.Desired != nil; a = a.Previous {
			specs[name] = append(specs[name], a.Desired.Service("web").SpecHash)
		}
	}
	return specs
}
