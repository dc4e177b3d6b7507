package teams

import (
	"fmt"
	"strings"
	"testing"
)

// mergeStyle is how a team's changes reach the fleet repository's branch. The values for pull requests are Gitea's.
type mergeStyle string

const (
	directPush  mergeStyle = "direct"
	mergeCommit mergeStyle = "merge"
	squash      mergeStyle = "squash"
)

// choices describes how a team works.
type choices struct {
	approvals int
	merges    mergeStyle
	// protected means that the branch takes only pull requests. If the team pushes directly, it takes only people's pushes.
	protected   bool
	imported    bool // the application ran under Docker Compose
	twoImages   bool
	botReleases bool
}

// hardest is the only team of the short form.
var hardest = choices{approvals: 2, merges: squash, protected: true, imported: true, twoImages: true}

// teams covers every pair of choices. Six teams can pair three merge styles with only four other choices, and there are five.
var teams = []choices{
	hardest,
	{approvals: 1, merges: squash},
	{approvals: 1, merges: squash, protected: true, botReleases: true},
	{approvals: 1, merges: mergeCommit, protected: true, twoImages: true},
	{approvals: 2, merges: mergeCommit, imported: true, botReleases: true},
	{approvals: 1, merges: directPush, protected: true, imported: true},
	{approvals: 2, merges: directPush, twoImages: true, botReleases: true},
}

// options lists the values of each choice, in the order of choices.values.
var options = [][]string{
	{"1approval", "2approvals"},
	{"direct", "merge", "squash"},
	{"open", "protected"},
	{"new", "imported"},
	{"1image", "2images"},
	{"person", "bot"},
}

func (c choices) values() []string {
	pick := func(choice int, isSecond bool) string {
		if isSecond {
			return options[choice][1]
		}
		return options[choice][0]
	}
	return []string{
		pick(0, c.approvals == 2),
		string(c.merges),
		pick(2, c.protected),
		pick(3, c.imported),
		pick(4, c.twoImages),
		pick(5, c.botReleases),
	}
}

// name returns the name of the team's subtest.
func (c choices) name() string { return strings.Join(c.values(), "-") }

func TestTeamsCoverEveryPair(t *testing.T) {
	covered := map[string]bool{}
	for _, team := range teams {
		for _, first := range team.values() {
			for _, second := range team.values() {
				covered[first+" with "+second] = true
			}
		}
	}
	for i, choice := range options {
		for _, other := range options[i+1:] {
			for _, first := range choice {
				for _, second := range other {
					if pair := fmt.Sprint(first, " with ", second); !covered[pair] {
						t.Errorf("no team combines %s", pair)
					}
				}
			}
		}
	}
}
