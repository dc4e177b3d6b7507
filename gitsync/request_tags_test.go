package gitsync

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestRunTags checks that each run tag reaches the log once, after the commits that were pushed
// with it. An idle round must only query the refs.
func TestRunTags(t *testing.T) {
	for _, local := range []bool{false, true} {
		p := newPeer(t)
		h := p.serve()
		c := httpConfig(t, h)
		if local {
			c = testConfig(t, p.bare)
			c.PollOnly = true
		}
		c.Interval = func() time.Duration { return time.Hour }
		one := p.push("one")
		p.tag("run/shop/report/old", one.String())
		j, l := newFakes()
		l.name(one, "one")
		s := start(t, c, j, l)
		wantRefresh(t, s, one)
		wantTranscript(t, l, `
advance - to one with 1 objects
Synced at one
run/shop/report/old: signed, from before`)

		two := p.push("two")
		l.name(two, "two")
		p.tag("run/shop/report/new", two.String())
		p.run("tag", "run/shop/report/light", two.String())
		p.run("update-ref", "refs/tags/run/shop/report/replayed", "refs/tags/run/shop/report/old") // the name in the tag differs from the ref
		wantRefresh(t, s, two)
		wantTranscript(t, l, `
advance one to two with 1 objects
Synced at two
run/shop/report/new: signed`)

		const post = "POST /fleet.git/git-upload-pack"
		fetches, calls := h.Counts()[post], j.calls
		wantRefresh(t, s, two)
		if got := h.Counts()[post]; got != fetches || j.calls != calls {
			t.Errorf("nothing new cost %d fetches and %d judgements", got-fetches, j.calls-calls)
		}
		p.run("update-ref", "-d", "refs/tags/run/shop/report/new")
		wantRefresh(t, s, two)
		wantTranscript(t, l, "")
	}
}

// TestRunTagsAreAskedAgain checks that a tag is offered again if the log did not record it.
func TestRunTagsAreAskedAgain(t *testing.T) {
	p := newPeer(t)
	c := testConfig(t, p.bare)
	c.PollOnly, c.Interval = true, func() time.Duration { return time.Hour }
	one := p.push("one")
	j, l := newFakes()
	l.name(one, "one")
	s := start(t, c, j, l)
	wantRefresh(t, s, one)
	l.take()
	p.tag("run/shop/report/1", one.String())
	l.later = true
	wantRefresh(t, s, one)
	l.later = false
	wantRefresh(t, s, one)
	wantRefresh(t, s, one)
	wantTranscript(t, l, strings.Repeat("run/shop/report/1: signed\n", 2))
	l.setFail(errors.New("no leader"))
	p.tag("run/shop/report/2", one.String())
	if _, err := s.Refresh(t.Context()); err == nil {
		t.Error("a log that fails is passed over")
	}
	l.setFail(nil)
	wantRefresh(t, s, one)
	wantTranscript(t, l, "run/shop/report/2: signed")
}
