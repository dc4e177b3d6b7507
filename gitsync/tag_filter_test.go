package gitsync

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestSyncerWarnsAboutManyTags(t *testing.T) {
	p := newPeer(t)
	one := p.push("one")
	c := testConfig(t, p.bare)
	c.Limits.Tags, c.PollOnly, c.Interval = 5, true, func() time.Duration { return time.Hour }
	judge, log := newFakes()
	s := start(t, c, judge, log)
	for i := range 4 {
		if wantRefresh(t, s, one); len(s.Status().NearLimits) > 0 {
			t.Errorf("warnings with %d tags of each kind: %v", i, s.Status().NearLimits)
		}
		p.tag(fmt.Sprint("approve/shop/", i), one.String())
		p.tag(fmt.Sprint("run/shop/report/", i), one.String())
	}
	wantRefresh(t, s, one)
	if got := s.Status().NearLimits; len(got) != 2 || got[0].Limit.Of != "tags below approve/" || got[1].Limit.Of != "tags below run/" {
		t.Errorf("warnings with 4 tags of each kind: %v", got)
	}
}

// TestTagLimitIsPerSigner checks that neither unsigned tags nor another signer's tags count toward
// a signer's limit.
func TestTagLimitIsPerSigner(t *testing.T) {
	p := newPeer(t)
	one := p.push("one")
	for i := range 3 {
		for _, prefix := range []string{"approve/shop/", "backup/shop/"} {
			p.tagBy("stranger", fmt.Sprint(prefix, "stranger", i), one.String())
			p.tagBy("bob", fmt.Sprint(prefix, "bob", i), one.String())
		}
	}
	p.run("tag", "backup/shop/light", one.String())
	good := p.tag("approve/shop/1", one.String())
	p.tag("backup/shop/1", one.String())
	p.tagBy("bob", "run/shop/report/1", one.String())
	for name, c := range map[string]Config{"http": httpConfig(t, p.serve()), "local": testConfig(t, p.bare)} {
		c.Limits.Tags, c.PollOnly, c.Interval = 2, true, func() time.Duration { return time.Hour }
		j, l := newFakes()
		j.keys = map[signing.Hash]string{{}: "bob", one: "bob"}
		l.name(one, "one")
		s := start(t, c, j, l)
		wantRefresh(t, s, one)
		wantTranscript(t, l, `
advance - to one with 2 objects
Synced at one
backup/shop/1: signed, from before
run/shop/report/1: signed, from before`)
		soft := s.Status()
		if !slices.Equal(j.offered, []signing.Hash{good}) || len(soft.IgnoredTags) != 7 || len(soft.NearLimits) != 2 {
			t.Errorf("%s: offered %v, ignored %v, warnings %v", name, j.offered, soft.IgnoredTags, soft.NearLimits)
		}
	}
}

// TestTagOfNewSigner checks that a request counts if the same push lists its key, and is marked if
// its key is listed only later.
func TestTagOfNewSigner(t *testing.T) {
	p := newPeer(t)
	c := testConfig(t, p.bare)
	c.PollOnly, c.Interval = true, func() time.Duration { return time.Hour }
	one := p.push("one")
	two := p.commit("two")
	j, l := newFakes()
	j.keys = map[signing.Hash]string{two: "bob"}
	l.name(one, "one")
	l.name(two, "two")
	s := start(t, c, j, l)
	wantRefresh(t, s, one)
	p.tagBy("bob", "run/shop/report/early", one.String())
	wantRefresh(t, s, one)
	l.take()
	p.hash(p.clone.Tag(t.Context(), "run/shop/report/together", one.String(), rig.CommitOptions{Message: "bob"}))
	p.must(p.clone.Push(t.Context(), "HEAD:refs/heads/main", "refs/tags/run/shop/report/together"))
	wantRefresh(t, s, two)
	wantTranscript(t, l, `
advance one to two with 1 objects
Synced at two
run/shop/report/early: signed, ignored before
run/shop/report/together: signed`)
	if tags := s.Status().IgnoredTags; len(tags) > 0 {
		t.Errorf("still ignored: %v", tags)
	}
}

// stalledJudge accepts nothing without a tag, and then waits for approvals of an earlier commit.
type stalledJudge struct {
	*fakeJudge
	change signing.Hash
}

func (j stalledJudge) Evaluate(ctx context.Context, src signing.Source, tip signing.Hash, tags []signing.Hash) (*Evaluation, error) {
	if len(tags) > 0 {
		return j.fakeJudge.Evaluate(ctx, src, tip, tags)
	}
	return &Evaluation{Refusal: &signing.Refusal{Reason: signing.ReasonTrustPending}, WaitsFor: &signing.Pending{Revision: j.change}}, nil
}

func TestTagOfKeyInWaitingChange(t *testing.T) {
	p := newPeer(t)
	change, head := p.push("change"), p.push("head")
	tag := p.tagBy("carol", "approve/trust/1", change.String())
	j, l := newFakes()
	j.keys = map[signing.Hash]string{change: "carol"}
	wantRefresh(t, start(t, testConfig(t, p.bare), stalledJudge{j, change}, l), head)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.objects[tag] {
		t.Error("the tag did not reach the judge")
	}
}
