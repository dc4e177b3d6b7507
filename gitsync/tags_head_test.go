package gitsync

import (
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

// TestTagOfDeletedBranch checks that the head of a pull request is fetched through its approval tag,
// although no branch contains it, and again when the mirror is rebuilt.
func TestTagOfDeletedBranch(t *testing.T) {
	p := newPeer(t)
	base := p.push("base")
	m := openTestMirror(t, httpConfig(t, p.serve()))
	wantTags(t, m)
	p.commit("draft")
	head := p.commit("head")
	tag := p.tag("approve/shop/pr-1", head.String())
	for range 2 {
		wantTags(t, m, tag)
		wantFetch(t, m, base)
		if commits := wantHistory(t, m, head); commits != wantHistory(t, m, base)+2 {
			t.Errorf("the tagged head has %d commits", commits)
		}
		if _, err := signing.ReadCommit(m, head); err != nil {
			t.Error(err)
		}
		m.markBroken()
	}
}
