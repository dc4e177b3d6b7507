package signing

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

const (
	blogFile = "deployments/blog/compose.yaml"
	shopFile = "deployments/shop/compose.yaml"
)

// proposing is a repository with rootText's policy, in which the forge hub may propose changes.
type proposing struct {
	*testRepo
	start Position
	base  Hash
}

func (r *testRepo) proposingText(version int, extra ...string) string {
	text := strings.Replace(r.rootText(version, 1, "alice"), "class: forge,", "class: forge, commits: propose,", 1)
	return text + strings.Join(append(extra, ""), "\n")
}

// newProposing returns a repository in which blog, shop, cluster.yaml and the given files are
// approved. Extra lines are appended to trust.yaml.
func newProposing(t *testing.T, files edits, extra ...string) *proposing {
	t.Helper()
	r := newTestRepo(t)
	anchor := r.commit("", "Anchor", edits{"trust.yaml": r.proposingText(1, extra...)})
	all := edits{shopFile: "shop 1", blogFile: "blog 1", "deployments/blog/notes": "notes", clusterFile: "sync: 1"}
	maps.Copy(all, files)
	base := r.commit("alice", "Start\n\nDeploy-Target: main", all, anchor)
	v := r.verifyTags(Position{Commit: anchor, Anchor: true}, base, r.tag("bob", "approve/all/start", base, "yes"), r.tag("ci", "approve/all/ci", base, "yes"))
	if v.Refusal != nil || len(v.Pending) != 0 {
		t.Fatalf("start:\n%s", r.show(v))
	}
	return &proposing{r, v.Position, base}
}

// check verifies up to the tip and compares the names of the pending units. It also checks that
// the result is the same if each mainline commit is verified separately, from a stored position, and
// with only the counted tags and the recorded objects.
func (p *proposing) check(tip Hash, pending string, tags ...Hash) *Verdict {
	p.tb.Helper()
	v := p.verifyTags(p.start, tip, tags...)
	var names []string
	for _, waiting := range v.Pending {
		names = append(names, waiting.Unit)
	}
	if v.Refusal != nil || strings.Join(names, " ") != pending {
		p.tb.Fatalf("want pending %q, got refusal %+v and:\n%s", pending, v.Refusal, p.show(v))
	}
	if stepwise := p.verifyStepwise(tip, tags); !reflect.DeepEqual(stepwise, p.stored(v.Position)) {
		p.tb.Fatalf("one commit at a time:\n%+v\nall at once:\n%+v", stepwise, v.Position)
	}
	return v
}

// verifyStepwise verifies each mainline commit in its own claim, as a leader and a follower would.
func (p *proposing) verifyStepwise(tip Hash, tags []Hash) Position {
	p.tb.Helper()
	line, err := newHistory(p).line(p.start.Commit, tip)
	if err != nil {
		p.tb.Fatal(err)
	}
	at := p.start
	for _, id := range line {
		opts := p.optionsWith(p.verifyTags(at, id, tags...).Tags...)
		opts.MaxStep = 8
		recorder, evidence := NewRecorder(p), fixtureSource{}
		if _, err := Verify(recorder, at, id, opts); err != nil {
			p.tb.Fatal(err)
		}
		for _, read := range recorder.IDs() {
			evidence[read] = p.objects[read]
		}
		v, err := Verify(evidence, at, id, opts)
		if err != nil {
			p.tb.Fatal(err)
		}
		maps.Copy(p.objects, v.Computed)
		at = p.stored(v.Position)
	}
	return at
}

// stored returns a position after it was saved and loaded.
func (p *proposing) stored(at Position) (loaded Position) {
	data, err := json.Marshal(at)
	if err = errors.Join(err, json.Unmarshal(data, &loaded)); err != nil {
		p.tb.Fatal(err)
	}
	return loaded
}

// withMergetag returns a copy of a commit with the tag in a mergetag header, signed by "by".
func (p *proposing) withMergetag(by string, id, tag Hash) Hash {
	c, err := ReadCommit(p, id)
	if err != nil {
		p.tb.Fatal(err)
	}
	header, message, _ := strings.Cut(string(c.Payload), "\n\n")
	fold := func(data []byte) string {
		return strings.ReplaceAll(strings.TrimSuffix(string(data), "\n"), "\n", "\n ")
	}
	header += "\nmergetag " + fold(p.objects[tag].Data)
	signature := p.sign(by, []byte(header+"\n\n"+message))
	made := p.put(CommitObject, []byte(header+"\ngpgsig "+fold(signature)+"\n\n"+message))
	p.files[made] = p.files[id]
	return made
}

func TestProposalApprovesNothing(t *testing.T) {
	useRules(t, RulesWholeFile)
	for _, setting := range []string{"", "require_target: true", "merges_approve: true", "history: first-parent"} {
		t.Run(setting, func(t *testing.T) {
			p := newProposing(t, nil, setting)
			squash := p.commit("hub", "Squash\n\nRollback-Floor: true\nAllow-Prune: 9", edits{blogFile: "evil"}, p.base)
			trailer := p.commit("hub", "Approve\n\nApproves: "+squash.String()+" blog", nil, squash)
			other := p.commit("alice", "Wiki\n\nDeploy-Target: main", edits{"deployments/wiki/compose.yaml": "wiki"}, trailer)
			v := p.check(other, "blog", p.tag("hub", "approve/blog/1", squash, "yes"))
			if c := v.Commits[0]; !c.Proposal || c.RollbackFloor || c.AllowPrune != 0 || v.Commits[2].Proposal || !slices.Equal(v.Approved, []string{"wiki"}) {
				t.Errorf("commits %+v, approved %v", v.Commits, v.Approved)
			}
			if w := v.Pending[0]; w.ProposedBy != "hub" || !strings.HasPrefix(w.Reason, "proposed by hub in commit "+squash.Short()) || !strings.Contains(w.Command, squash.String()) {
				t.Errorf("pending: %+v", w)
			}
			tag := p.tag("bob", "approve/blog/2", squash, "yes")
			if v := p.check(other, "", tag); v.Position.Units["blog"].Proposed != nil {
				t.Errorf("the approved unit has proposals: %+v", v.Position.Units["blog"])
			}
			p.check(p.commit("bob", "Approve\n\nApproves: "+squash.String()+" blog", nil, other), "")

			merge := p.merge("hub", "Merge", nil, p.base, squash, p.commit("hub", "Side", edits{"README": "x"}, p.base))
			p.check(p.withMergetag("hub", merge, tag), "blog")
			p.check(p.withMergetag("alice", merge, tag), "")

			bot := p.commit("hub", "Renovate", edits{blogFile: "evil"}, p.base)
			p.check(p.merge("hub", "Merge", edits{shopFile: "evil"}, p.base, p.base, bot), "blog shop")
			p.check(p.commit("hub", "Delete", edits{blogFile: gone, shopFile: gone, "deployments/blog/notes": gone}, p.base), "blog shop")
		})
	}
}

func TestProposalAfterAnchor(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, nil, "require_target: true")
	p.start = Position{Commit: p.base, Anchor: true}
	squash := p.commit("hub", "Squash", edits{blogFile: "evil"}, p.base)
	p.check(squash, "blog cluster shop")
	p.check(p.merge("alice", "Merge\n\nDeploy-Target: main", nil, p.base, p.base, squash), "blog shop")
}

func TestProposalSurvivesReanchor(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, nil)
	squash := p.commit("hub", "Squash", edits{blogFile: "evil", "deployments/new/compose.yaml": "evil"}, p.base)
	unsigned := p.commit("", "Unsigned", edits{"README": "x"}, squash)
	v := p.verify(p.start, p.commit("alice", "Continue\n\nReanchor: "+squash.String(), nil, unsigned))
	if v.Reanchored == nil || len(v.Approved) != 0 || len(v.Pending) != 2 {
		t.Errorf("got:\n%s", p.show(v))
	}
}

func TestProposalCannotChangeTrust(t *testing.T) {
	useRules(t, RulesWholeFile)
	for _, setting := range []string{"", "history: first-parent"} {
		p := newProposing(t, nil, setting)
		for _, change := range []edits{{"trust.yaml": p.proposingText(2)}, {"keys/x.pub": p.public("x")}} {
			direct := p.commit("hub", "Edit", change, p.base)
			side := p.commit("alice", "Side", edits{"README": "x"}, p.base)
			for _, tip := range []Hash{direct, p.merge("hub", "Merge", nil, p.base, p.base, direct), p.merge("hub", "Merge", change, p.base, p.base, side)} {
				if v := p.verify(p.start, tip); v.Refusal == nil || v.Refusal.Reason != ReasonTrust || v.Position.Commit != p.base {
					t.Errorf("%s: got:\n%s", setting, p.show(v))
				}
			}
		}
	}
}

func TestProposalMergetagDoesNotApproveTrust(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, nil)
	text := strings.Replace(p.proposingText(2), "threshold: 1, signers: [alice]", "threshold: 2, signers: [alice, bob]", 1)
	change := p.commit("alice", "Trust", edits{"trust.yaml": text}, p.base)
	merge := p.merge("hub", "Merge", nil, change, change, p.commit("hub", "Side", edits{"README": "x"}, change))
	tag := p.tag("bob", "approve/trust/1", change, "yes")
	for by, accepted := range map[string]bool{"hub": false, "carol": true} {
		if v := p.verify(p.start, p.withMergetag(by, merge, tag)); (v.Refusal == nil) != accepted {
			t.Errorf("merged by %s: refusal %+v", by, v.Refusal)
		}
	}
}

func TestLaterCommitsDoNotApproveProposal(t *testing.T) {
	useRules(t, RulesWholeFile)
	const (
		notes = "deployments/blog/notes"
		news  = "deployments/news/compose.yaml"
	)
	renamed := edits{blogFile: gone, notes: gone, news: "evil, edited", "deployments/news/notes": "notes"}
	for name, c := range map[string]struct {
		pending string
		history func(p *proposing, proposal Hash) Hash
	}{
		"edit": {"blog", func(p *proposing, at Hash) Hash {
			return p.commit("alice", "Edit", edits{blogFile: "evil, edited"}, at)
		}},
		"other file": {"blog", func(p *proposing, at Hash) Hash {
			return p.commit("ci", "Update", edits{"deployments/blog/images.env": "TAG=2"}, at)
		}},
		"rename file": {"blog", func(p *proposing, at Hash) Hash {
			moved := p.commit("alice", "Rename", edits{blogFile: gone, "deployments/blog/compose.yml": "evil, edited"}, at)
			return p.commit("alice", "Restore", edits{blogFile: "blog 1"}, moved)
		}},
		"rename folder": {"blog news", func(p *proposing, at Hash) Hash { return p.commit("alice", "Rename", renamed, at) }},
		"copy of an edit": {"news", func(p *proposing, at Hash) Hash {
			at = p.commit("alice", "Edit", edits{blogFile: "evil, edited"}, at)
			at = p.commit("alice", "Copy", edits{news: "evil, edited"}, at)
			return p.commit("alice", "Revert", edits{blogFile: "blog 1"}, at)
		}},
		"merge of the proposal": {"blog", func(p *proposing, at Hash) Hash { return p.merge("alice", "Merge", nil, p.base, p.base, at) }},
		"pull with a conflict": {"blog", func(p *proposing, at Hash) Hash {
			local := p.commit("alice", "Local", edits{blogFile: "blog 2"}, p.base)
			return p.merge("alice", "Pull", edits{blogFile: "blog 2, evil"}, p.base, local, at)
		}},
		"merge of an edit": {"blog", func(p *proposing, at Hash) Hash {
			return p.merge("bob", "Merge", nil, at, at, p.commit("alice", "Edit", edits{blogFile: "evil, edited"}, at))
		}},
		"copy on a side branch while the forge reverts": {"news", func(p *proposing, at Hash) Hash {
			side := p.commit("alice", "Copy", edits{news: "evil"}, at)
			return p.merge("hub", "Merge", nil, at, p.commit("hub", "Revert", edits{blogFile: "blog 1"}, at), side)
		}},
		"rename on a side branch while the forge reverts": {"blog news", func(p *proposing, at Hash) Hash {
			side := p.commit("alice", "Rename", renamed, at)
			return p.merge("hub", "Merge", nil, at, p.commit("hub", "Revert", edits{blogFile: "blog 1"}, at), side)
		}},
		"octopus merge by the forge": {"blog", func(p *proposing, at Hash) Hash {
			one, two := p.commit("hub", "One", edits{"a": "1"}, p.base), p.commit("hub", "Two", edits{"b": "1"}, p.base)
			return p.commit("alice", "Edit", edits{blogFile: "evil, edited"}, p.commit("hub", "Merge", nil, at, one, two))
		}},
		"revert": {"", func(p *proposing, at Hash) Hash {
			return p.commit("alice", "Edit", edits{blogFile: "blog 2"}, p.commit("hub", "Revert", edits{blogFile: "blog 1"}, at))
		}},
		"revert and another edit": {"", func(p *proposing, at Hash) Hash {
			return p.commit("alice", "Revert", edits{blogFile: "blog 1", notes: "more"}, at)
		}},
		"other deployment": {"blog", func(p *proposing, at Hash) Hash { return p.commit("alice", "Add", edits{news: "news"}, at) }},
	} {
		for _, setting := range []string{"", "merges_approve: true", "history: first-parent"} {
			t.Run(name+" "+setting, func(t *testing.T) {
				p := newProposing(t, nil, setting)
				tip := c.history(p, p.commit("hub", "Squash", edits{blogFile: "evil"}, p.base))
				p.check(tip, c.pending)
				p.check(tip, "", p.tag("bob", "approve/all/1", tip, "yes"))
			})
		}
	}
}

func TestProposalOutlastsPolicy(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, nil)
	squash := p.commit("hub", "Squash", edits{blogFile: "evil"}, p.base)
	off := p.commit("alice", "No proposals", edits{"trust.yaml": p.rootText(2, 1, "alice")}, squash)
	p.check(p.commit("alice", "Edit and copy", edits{blogFile: "evil, edited", "deployments/news/compose.yaml": "evil"}, off), "blog news")
	v := p.verify(p.start, p.commit("hub", "Squash", edits{shopFile: "evil"}, off))
	if v.Refusal == nil || v.Refusal.Reason != ReasonMerge {
		t.Errorf("refusal: %+v", v.Refusal)
	}
}

func TestProposalInBlockedFolder(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, nil)
	invalid := p.commit("hub", "Squash", edits{"deployments/News/compose.yaml": "evil"}, p.base)
	edited := p.commit("alice", "Edit", edits{"deployments/News/compose.yaml": "evil, edited"}, invalid)
	p.check(p.commit("alice", "Fix the name", edits{"deployments/News/compose.yaml": gone, "deployments/news/compose.yaml": "evil, fixed"}, edited), "news")

	// A path that is too long ends the comparison of the folder.
	long := "deployments/blog/" + strings.Repeat("a", maxPath)
	hidden := p.commit("hub", "Squash", edits{long: "x", blogFile: "evil"}, p.base)
	p.check(p.commit("alice", "Fix", edits{long: gone, blogFile: "evil, edited"}, hidden), "blog")
}

func TestProposalInGuardedSection(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, nil, "merges_approve: true")
	opts := Options{Now: testNow, Rules: RulesSections, Sections: desired.ClusterSections}
	squash := p.commit("hub", "Squash", edits{clusterFile: "sync: 1\nupgrade: evil"}, p.base)
	merge := p.merge("alice", "Merge", nil, p.base, p.base, squash)
	for _, tip := range []Hash{squash, merge, p.commit("alice", "Edit", edits{clusterFile: "sync: 2\nupgrade: evil, edited"}, merge)} {
		for _, tags := range [][]Hash{nil, {p.tag("alice", "approve/cluster/1", tip, "yes")}} {
			opts.Tags = tags
			v, err := Verify(p, p.start, tip, opts)
			if err != nil || v.Refusal != nil || len(v.Approved) != len(tags) {
				t.Fatalf("%s with %d tags: error %v, verdict %+v", p.subject(tip), len(tags), err, v)
			}
		}
	}
}

func TestHeadTag(t *testing.T) {
	useRules(t, RulesWholeFile)
	change := edits{blogFile: "blog 2"}
	setup := func(t *testing.T) (p *proposing, head, tag Hash) {
		p = newProposing(t, nil)
		head = p.commit("", "Head", change, p.commit("", "Draft", edits{blogFile: "draft"}, p.base))
		return p, head, p.tag("bob", "approve/blog/pr", head, "yes")
	}
	for name, c := range map[string]struct {
		pending string
		history func(p *proposing, head Hash) Hash
	}{
		"squash": {"", func(p *proposing, _ Hash) Hash { return p.commit("hub", "Squash", change, p.base) }},
		"other units changed": {"shop", func(p *proposing, _ Hash) Hash {
			return p.commit("hub", "Squash", change, p.commit("alice", "Shop", edits{shopFile: "shop 2"}, p.base))
		}},
		"other content": {"blog", func(p *proposing, _ Hash) Hash {
			return p.commit("hub", "Squash", edits{blogFile: "blog 2", "deployments/blog/.env": "evil"}, p.base)
		}},
		"overwrites a later change": {"blog", func(p *proposing, _ Hash) Hash {
			return p.commit("hub", "Squash", change, p.commit("alice", "Fix", edits{blogFile: "fixed"}, p.base))
		}},
		"changed and restored": {"blog", func(p *proposing, _ Hash) Hash {
			fix := p.commit("alice", "Fix", edits{blogFile: "fixed"}, p.base)
			return p.commit("hub", "Squash", change, p.commit("alice", "Revert", edits{blogFile: "blog 1"}, fix))
		}},
		"replay": {"blog", func(p *proposing, _ Hash) Hash {
			reverted := p.commit("alice", "Revert", edits{blogFile: "blog 1"}, p.commit("hub", "Squash", change, p.base))
			return p.commit("hub", "Squash again", change, reverted)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			p, head, tag := setup(t)
			p.check(c.history(p, head), c.pending, tag)
		})
	}
	t.Run("replay with the first squash on a second parent", func(t *testing.T) {
		p, _, tag := setup(t)
		reverted := p.commit("alice", "Revert", edits{blogFile: "blog 1"}, p.commit("hub", "Squash", change, p.base))
		p.start = p.check(reverted, "", tag).Position
		p.check(p.commit("hub", "Squash again", change, p.commit("hub", "Merge", nil, p.base, reverted)), "blog", tag)
	})
	t.Run("old tag on the branch", func(t *testing.T) {
		p, _, _ := setup(t)
		fix := p.commit("alice", "Fix", change, p.base)
		p.check(p.commit("hub", "Back", edits{blogFile: "blog 1"}, fix), "blog", p.tag("bob", "approve/blog/old", p.base, "yes"))
	})
	t.Run("tag on another pull request that forks after the squash", func(t *testing.T) {
		p, _, _ := setup(t)
		squash := p.commit("hub", "Squash", change, p.base)
		p.check(squash, "blog", p.tag("bob", "approve/all/other", p.commit("", "Other", edits{"README": "x"}, squash), "yes"))
	})
	t.Run("unrelated history and invalid signers", func(t *testing.T) {
		p, head, _ := setup(t)
		p.check(p.commit("hub", "Squash", change, p.base), "blog", p.tag("bob", "approve/blog/1", p.commit("", "Root", p.files[head]), "yes"),
			p.tag("hub", "approve/blog/2", head, "yes"), p.tag("ci", "approve/blog/3", head, "yes"),
			p.tag("mallory", "approve/blog/4", head, "yes"), p.tag("bob", "approve/shop/1", head, "yes"))
	})
	t.Run("two approvals, one of them late", func(t *testing.T) {
		p, _, _ := setup(t)
		head := p.commit("alice", "Head", edits{shopFile: "shop 2"}, p.base)
		tip := p.commit("alice", "Later", edits{"README": "x"}, p.commit("hub", "Squash", edits{shopFile: "shop 2"}, p.base))
		at := p.check(tip, "shop", p.tag("alice", "approve/shop/1", head, "yes")).Position
		if v := p.verifyTags(at, tip, p.tag("bob", "approve/all/1", head, "yes")); !slices.Equal(v.Approved, []string{"shop"}) {
			t.Errorf("got:\n%s", p.show(v))
		}
	})
	t.Run("a person's commit is no squash", func(t *testing.T) {
		p, _, _ := setup(t)
		head := p.commit("alice", "Head", edits{shopFile: "shop 2"}, p.base)
		p.check(p.commit("alice", "Squash", edits{shopFile: "shop 2"}, p.base), "shop", p.tag("bob", "approve/shop/1", head, "yes"))
	})
}

func TestHeadTagWithBadHistory(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, nil)
	change := edits{blogFile: "blog 2"}
	squash := p.commit("hub", "Squash", change, p.base)
	good := p.tag("carol", "approve/blog/good", p.commit("", "Head", change, p.base), "yes")
	chain := func(n int, message string) Hash {
		at := p.base
		for i := range n {
			at = p.commit("", fmt.Sprint(message, i), nil, at)
		}
		return p.commit("", "Head", change, at)
	}
	lost := p.commit("", "Lost", change, p.base)
	orphan := p.commit("", "Head", nil, lost)
	delete(p.objects, lost)
	garbage := p.put(CommitObject, []byte("garbage"))
	for name, c := range map[string]struct {
		head    Hash
		missing bool
	}{
		"missing commit":   {lost, true},
		"missing parent":   {orphan, true},
		"malformed commit": {garbage, false},
		"malformed parent": {p.commit("", "Head", p.files[squash], garbage), false},
		"not a commit":     {p.put(BlobObject, []byte("x")), false},
		"many commits":     {chain(maxHeadCommits+100, "Filler"), false},
		"large commits":    {chain(40, strings.Repeat("x", 500_000)), false},
	} {
		opts := Options{Now: testNow, Tags: []Hash{p.tag("bob", "approve/blog/bad", c.head, "yes")}}
		if _, err := Verify(p, p.start, squash, opts); errors.Is(err, ErrNotFound) != c.missing {
			t.Errorf("%s, in a claim: error %v", name, err)
		}
		opts.SkipUnreadableTags = true
		recorder := NewRecorder(p)
		v, err := Verify(recorder, p.start, squash, opts)
		if err != nil || v.Refusal != nil || len(v.Pending) != 1 || len(v.Tags) != 0 {
			t.Fatalf("%s: error %v, verdict %+v", name, err, v)
		}
		size := 0
		for _, read := range recorder.Reads() {
			size += read.Size
		}
		if len(recorder.Reads()) > maxHeadCommits+50 || size > maxHeadBytes+1<<20 {
			t.Errorf("%s: read %d objects and %d bytes", name, len(recorder.Reads()), size)
		}
		opts.Tags = append(opts.Tags, good)
		if v, err := Verify(p, p.start, squash, opts); err != nil || !slices.Equal(v.Tags, []Hash{good}) {
			t.Errorf("%s, with a good tag: error %v, verdict %+v", name, err, v)
		}
		// The history of a tag by an unknown signer is not read.
		p.check(squash, "blog", p.tag("mallory", "approve/blog/bad", c.head, "yes"))
	}
}
