package signing

import "testing"

func TestApprovedRevertReleasesLaterChanges(t *testing.T) {
	for name, c := range map[string]struct {
		later, reverter, reverted string
		rules                     Rules
		runs                      bool
	}{
		"by the later author": {"alice", "alice", "abcdEfg", RulesRelease5, true},
		"by another signer":   {"alice", "bob", "abcdEfg", RulesRelease5, true},
		"without approval":    {"alice", "hub", "abcdEfg", RulesRelease5, false},
		"in part":             {"alice", "alice", "abCdEfg", RulesRelease5, false},
		"later unapproved":    {"hub", "alice", "abcdEfg", RulesRelease5, false},
		"under earlier rules": {"alice", "alice", "abcdEfg", RulesChanges, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := withLines(newBranch(t))
			b.rules = c.rules
			b.add("hub", edits{blogFile: lines("Abcdefg")})
			b.add("hub", edits{blogFile: lines("AbCdefg")})
			b.add(c.later, edits{blogFile: lines("AbCdEfg")})
			b.wantLines("blog", "abcdefg", true)
			b.add(c.reverter, edits{blogFile: lines(c.reverted)})
			b.wantLines("blog", map[bool]string{true: "abcdEfg", false: "abcdefg"}[c.runs], !c.runs)
		})
	}
}

func TestRevertDoesNotReleaseChangeOfBot(t *testing.T) {
	b := withLines(newBranch(t))
	b.add("hub", edits{blogFile: lines("Abcdefg")})
	b.add("ci", edits{"deployments/blog/images.env": "1"})
	b.add("alice", edits{blogFile: lines("abcdefg")})
	b.wantLines("blog", "abcdefg", true)
	b.runCommand("ci", b.last.Pending[0])
	b.wantLines("blog", "abcdefg1", false)
}

func TestTagJoinsRevertedChange(t *testing.T) {
	b := withLines(newBranch(t))
	b.add("hub", edits{shopFile: lines("abcdefG")})
	reverted := b.add("hub", edits{shopFile: lines("AbcdefG")})
	for _, text := range []string{"AbcdEfG", "abcdEfG"} {
		base := b.tip
		b.approve("bob", "shop", b.add("alice", edits{shopFile: lines(text)}), "Base: "+base.String())
	}
	b.wantLines("shop", "abcdefg", true)
	b.approve("bob", "shop", reverted) // the joined change has a line that was not reverted
	b.wantLines("shop", "abcdefg", true)
}
