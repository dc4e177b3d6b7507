package signing

import "testing"

// A merge that drops a pull request's edits cancels its tags.
func TestTagOfMergedPullRequestDoesNotCombineLater(t *testing.T) {
	b := newCombining(t)
	base := b.tip
	head := b.commit("hub", "Head", edits{blogFile: lines("Abcdefg")}, base)
	b.review("alice", "blog", base, head)
	b.mergeIn("bob", base, head, edits{blogFile: lines("abcdefG")})
	b.approve("bob", "blog", b.tip)
	b.wantLines("blog", "abcdefG", false)
	b.add("hub", edits{blogFile: lines("AbcdefG")})
	b.wantLines("blog", "abcdefG", true)
}

// A pull request that forks from waiting content combines, if other lines of the file change before that content runs.
func TestForkFromWaitingContentCombinesAfterOtherEdits(t *testing.T) {
	b := newCombining(t)
	base := b.add("hub", edits{blogFile: lines("Abcdefg")})
	head := b.commit("hub", "Head", edits{blogFile: lines("AbcDefg")}, base)
	b.review("alice", "blog", base, head)
	b.add("bob", edits{blogFile: lines("AbcdefG")})
	b.wantLines("blog", "abcdefg", true)
	b.approve("alice", "blog", base)
	b.wantLines("blog", "AbcdefG", false)
	b.add("hub", edits{blogFile: lines("AbcDefG")})
	b.wantLines("blog", "AbcDefG", false)
}

// A tag without a Base trailer does not cover commits below its pull request that a merge brings in with the squash.
func TestTagDoesNotCombineMergedCommitsBelowItsFork(t *testing.T) {
	b := newCombining(t)
	base := b.tip
	waiting := b.commit("hub", "Unapproved", edits{blogFile: lines("Abcdefg")}, base)
	b.approve("alice", "blog", b.commit("hub", "Head", edits{blogFile: lines("AbcdefG")}, waiting))
	b.mergeIn("hub", base, b.commit("hub", "Squash", edits{blogFile: lines("AbcdefG")}, waiting), nil)
	b.wantLines("blog", "abcdefg", true)
}

func TestFutureDatedTagsDisplaceNoReview(t *testing.T) {
	b := newCombining(t)
	base, now := b.tip, b.clock
	junk := b.commit("alice", "Junk", edits{shopFile: lines("junk")}, base)
	b.clock = testNow.AddDate(1, 0, 0).Unix()
	for range maxCombinedHeadTags {
		b.approve("alice", "shop", junk)
	}
	b.clock = now
	b.review("bob", "shop", base, b.commit("alice", "Change", edits{shopFile: lines("Abcdefg")}, base))
	b.add("hub", edits{shopFile: lines("Abcdefg")})
	b.wantLines("shop", "Abcdefg", false)
}
