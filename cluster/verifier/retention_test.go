package verifier

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

var manyImages = []string{"web:2", "web:3", "web:4", "web:5", "web:6", "web:7"}

func TestRevertToRetiredContent(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1")
	tree := leader.Record().Units["shop"].Active.Tree
	leader.release(manyImages...)
	if stored := rig.Must[bool](t)(leader.objects.Has(tree)); stored || leader.state.Read().HasObject(tree) {
		t.Fatal("the first revision was not retired and deleted")
	}
	node := leader.join(t, leader.checkpoint())
	node.install(leader)
	leader.release("web:1")
	node.catchUp(leader) // without the segment that holds the first revision
	node.mustAgree("the node", leader)
	if node.image("shop") != "web:1" || !leader.state.Read().HasObject(tree) {
		t.Errorf("shop runs %s", node.image("shop"))
	}
}

// The sync found an object in the state, and the leader retired it before the claim was appended.
func TestRetirementOvertakesAClaim(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1")
	node := leader.follower(t)
	last := leader.deploy(leader.alice, "news", "web:9")
	leader.load()
	e := rig.Must[*Evaluation](t)(leader.Evaluate(leader.objects, last, nil))
	tree := e.Verdict.Position.Units["news"].Tree
	leader.apply(leader.now, &cluster.RetireEvidence{Objects: []signing.Hash{tree}})
	leader.verifyAll()
	node.catchUp(leader)
	if stored := rig.Must[bool](t)(node.objects.Has(tree)); stored {
		t.Fatal("the retired tree is still in the store")
	}
	leader.applyClaim(last, func(c *cluster.Claim) { c.Digest = e.Digest })
	leader.verifyAll()
	node.catchUp(leader)
	node.reopen() // the view needs no state and no segment
	if node.image("news") != "web:9" {
		t.Errorf("news runs %q, refusal %+v", node.image("news"), node.View().Refusal)
	}
}

func TestLeaderRetiresContentInUse(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1", "web:2", "web:3")
	node, checkpoint := leader.follower(t), leader.checkpoint()
	leader.retireEverything()
	leader.verifyAll()
	node.catchUp(leader)
	node.audit = cluster.NewMemorySegments() // the node's own store must suffice
	node.reopen()
	node.mustHaveRevisions("web:3", "web:2", "web:1")
	node.install(leader)
	node.mustAgree("the node", leader)

	joined := leader.join(t, checkpoint)
	joined.fetchFrom(leader)
	joined.install(leader)
	joined.mustAgree("the node that joins", leader)

	leader.push(leader.deploy(leader.alice, "blog", "blog:1"))
	node.catchUp(leader)
	node.mustAgree("the node, after the next push", leader)
}

func (b *bench) mustHaveRevisions(images ...string) {
	b.t.Helper()
	var have []string
	for a := b.View().Deployments["shop"]; a != nil && a.Desired != nil; a = a.Previous {
		have = append(have, a.Desired.Service("web").Container.Image)
	}
	if !slices.Equal(have, images) {
		b.t.Errorf("shop has the revisions %v, want %v", have, images)
	}
}

// A backup holds the trust store, a snapshot and the segments, but not the node's object store.
func TestRestoreWithRetiredContent(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1", "web:2")
	leader.retireEverything()
	restored := leader.node(t)
	restored.dir, restored.audit = leader.dir, leader.audit
	restored.state = cluster.NewState(restored.objects, restored.audit)
	restored.open()
	restored.install(leader)
	restored.mustHaveRevisions("web:2", "web:1")
	rig.Must[*signing.Trust](t)(signing.LoadTrust(restored.objects, restored.View().Commit))
}

func TestNodeWaitsForSegments(t *testing.T) {
	for name, start := range map[string]func(leader *bench) *bench{
		"after downtime":    func(leader *bench) *bench { return leader.follower(t) },
		"with an old token": func(leader *bench) *bench { return leader.join(t, leader.checkpoint()) },
	} {
		t.Run(name, func(t *testing.T) {
			leader := newBench(t)
			leader.release("old:1", "old:2", "old:3", "web:1")
			node, before := start(leader), leader.state.Read().LastSegment(cluster.EvidenceSegment).Last
			leader.release(manyImages...)
			source := node.fetchFrom(leader)
			source.down = true
			node.receive(leader)
			if err := node.step(); !errors.Is(err, errNoSegment) || !errors.Is(node.Problem(), ErrWaiting) || node.Record().Claim != 4 {
				t.Fatalf("error %v, problem %v, claim %d", err, node.Problem(), node.Record().Claim)
			}
			source.down = false
			node.verifyAll()
			node.mustAgree("the node", leader)
			if since := leader.state.Read().LastSegment(cluster.EvidenceSegment).Last - before; uint64(source.fetched) > since {
				t.Errorf("fetched %d segments, but only %d are new", source.fetched, since)
			}
		})
	}
}

// The node has the claims, and lacks only a segment with objects.
func TestMissingSegmentIsNoRefusal(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1")
	node := leader.follower(t)
	leader.push(leader.deploy(leader.alice, "shop", "web:2"))
	leader.apply(leader.now, &cluster.RetireEvidence{Objects: []signing.Hash{leader.Record().Units["shop"].Active.Tree}})
	source := node.fetchFrom(leader)
	source.down = true
	node.receive(leader)
	if err := node.step(); !errors.Is(err, errNoSegment) || node.image("shop") != "web:1" {
		t.Fatalf("error %v, shop runs %s", err, node.image("shop"))
	}
	source.down = false
	node.verifyAll()
	node.mustAgree("the node", leader)
}

func TestRetiredClaimsAreVerified(t *testing.T) {
	leader := newBench(t)
	first := leader.release("web:1")[0]
	node := leader.follower(t)
	node.fetchFrom(leader)
	evil := leader.deploy(leader.mallory, "shop", "evil:1")
	leader.load()
	leader.applyClaim(evil, nil)
	leader.applyClaim(first, func(c *cluster.Claim) { c.Digest = leader.Record().Digest })
	leader.retireEverything()
	node.install(leader)
	if entry, n := node.lastEntry(); n != 1 || entry.Commit != evil || entry.Reason == ReasonEvidence || node.image("shop") != "web:1" {
		t.Errorf("%d journal entries, the last is %+v; shop runs %s", n, entry, node.image("shop"))
	}
}

func TestRetirementHidesNoReplacedLog(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1")
	liar := leader.follower(t)
	second := leader.release("web:2")[0]
	node := leader.follower(t)
	liar.now = liar.now.Add(time.Second) // the same commit, in another claim
	liar.push(second)
	liar.release(manyImages...)
	source := node.fetchFrom(liar)
	source.down = true
	node.now = liar.now
	node.receive(liar)
	if err := node.step(); !errors.Is(err, errNoSegment) || node.Problem() == nil || node.image("shop") != "web:2" {
		t.Fatalf("without the segments: error %v, problem %v, shop runs %s", err, node.Problem(), node.image("shop"))
	}
	source.down = false
	node.verifyAll()
	entries := rig.Must[[]JournalEntry](t)(node.Refused())
	if len(entries) == 0 || entries[0].Reason != ReasonHistory || node.image("shop") != "web:7" {
		t.Errorf("journal %+v, shop runs %s", entries, node.image("shop"))
	}
}

func TestClockRecoveryReadsRetiredClaims(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1")
	node := leader.follower(t)
	leader.now = leader.now.Add(time.Hour)
	leader.release(manyImages...)
	node.catchUp(leader)
	if node.image("shop") != "web:1" {
		t.Fatalf("a node whose clock is behind runs %s", node.image("shop"))
	}
	node.now = leader.now
	node.verifyAll()
	node.mustHaveRevisions("web:7", "web:6", "web:5", "web:4")
}

func TestOnlyAnUpToDateLeaderRetires(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1", "web:2")
	leader.claim(leader.deploy(leader.mallory, "shop", "evil:1"), nil)
	if commands, err := leader.Retirements(leader.state.Read(), shortRetention); !errors.Is(err, ErrUnsettled) {
		t.Errorf("after a refused claim: %v, %v", commands, err)
	}
}

func TestRequestTagsOutliveRetirement(t *testing.T) {
	leader := newBench(t)
	leader.release("web:1")
	tagged := leader.commit(leader.alice, map[string]string{"README.md": "tagged"})
	leader.push(tagged)
	id := rig.Must[string](t)(leader.repo.Tag(t.Context(), "retry/shop/1", tagged.String(), rig.CommitOptions{Message: "retry", Key: leader.alice, Date: leader.now}))
	leader.load()
	content := rig.Must[[]byte](t)(signing.ReadObject(leader.objects, rig.Must[signing.Hash](t)(signing.ParseHash(id)), signing.TagObject))
	request, _, err := leader.VerifyTag(rig.Must[*signing.RequestTag](t)(signing.DecodeRequestTag(content)))
	if err != nil {
		t.Fatal(err)
	}
	request.Content, request.Revision = content, leader.Record().Units["shop"].Active.Revision
	leader.apply(leader.now, &cluster.RequestRun{Request: request})
	for _, image := range manyImages {
		leader.push(leader.deploy(leader.alice, "blog", image))
		leader.retire(shortRetention)
	}
	node := leader.join(t, leader.checkpoint())
	node.install(leader)
	if err := node.VerifyRequest(&request); err != nil {
		t.Error(err)
	}
}

func TestOldHistoryIsReadable(t *testing.T) {
	b := newBench(t)
	first := b.release("web:1")[0]
	b.apply(b.now, &cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventConverged, Deployment: "shop", Revision: first}}})
	b.release(manyImages...)
	if b.state.Read().HasObject(first) {
		t.Fatal("the first commit was not retired")
	}
	page := b.Revisions(t.Context(), history.Query{Deployment: "shop", Commit: first})
	if len(page.Revisions) != 1 || page.Revisions[0].Subject != "change" || !page.Revisions[0].Compared {
		t.Errorf("history: %+v", page)
	}
}
