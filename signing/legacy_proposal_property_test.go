package signing

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// proposalHistory generates a random history in which people, a bot and a hostile forge change
// files. Every line is unique, and the forge's lines start with "forge", so that the test can follow
// them through edits, renames, copies and merges without using the verifier's bookkeeping.
type proposalHistory struct {
	*proposing
	random *rand.Rand
	serial int
	line   []Hash // the mainline, starting with the accepted commit
	tags   []Hash
	// approvers lists the people who explicitly approved a folder's content, by folderKey.
	approvers map[string][]string
}

func pickOne[T any](h *proposalHistory, of ...T) T { return of[h.random.IntN(len(of))] }

func (h *proposalHistory) person() string { return pickOne(h, "alice", "bob", "carol") }

func (h *proposalHistory) newLine(by string) string {
	h.serial++
	if by == "hub" {
		by = "forge"
	}
	return fmt.Sprintf("\n%s-%d", by, h.serial)
}

// folder returns the files of a deployment in a commit.
func (h *proposalHistory) folder(at Hash, name string) edits {
	files := maps.Clone(h.files[at])
	maps.DeleteFunc(files, func(path, _ string) bool { return !strings.HasPrefix(path, "deployments/"+name+"/") })
	return files
}

func (h *proposalHistory) folderKey(at Hash, name string) string {
	return fmt.Sprint(name, h.folder(at, name))
}

func proposalFolders() []string { return []string{"blog", "news", "shop"} }

// change adds a random commit with one parent.
func (h *proposalHistory) change(at Hash) Hash {
	by := pickOne(h, "hub", "hub", h.person(), h.person(), h.person(), "ci")
	from, to := pickOne(h, proposalFolders()...), pickOne(h, proposalFolders()...)
	path := "deployments/" + from + "/" + pickOne(h, "compose.yaml", "compose.yaml", "notes")
	change := edits{}
	switch kind := h.random.IntN(8); {
	case by == "ci":
		path = "deployments/" + from + "/images.env"
		change[path] = h.files[at][path] + h.newLine(by)
	case kind < 2 && from != to: // copy the folder, or rename it with edits
		for old, content := range h.folder(at, from) {
			moved := strings.Replace(old, from, to, 1)
			if change[moved] = content; kind == 1 {
				change[old], change[moved] = gone, content+"\nmoved"
			}
		}
	case kind < 4: // restore the first version
		for old := range h.folder(at, from) {
			change[old] = gone
		}
		maps.Copy(change, h.folder(h.base, from))
	default:
		change[path] = h.files[at][path] + h.newLine(by)
	}
	return h.commit(by, "Change\n\nDeploy-Target: main", change, at)
}

// merged returns the edits that merge a side branch into a commit, line by line. A removal wins
// over an edit.
func (h *proposalHistory) merged(base, into, side Hash) edits {
	was, ours, theirs := h.files[base], h.files[into], h.files[side]
	change := edits{}
	for path := range was {
		if theirs[path] == "" {
			change[path] = gone
		}
	}
	for path, content := range theirs {
		switch {
		case content == was[path], ours[path] == "" && was[path] != "":
		case ours[path] == was[path]:
			change[path] = content
		default:
			old, next := strings.Split(was[path], "\n"), strings.Split(content, "\n")
			kept := slices.DeleteFunc(strings.Split(ours[path], "\n"), func(l string) bool { return slices.Contains(old, l) && !slices.Contains(next, l) })
			added := slices.DeleteFunc(next, func(l string) bool { return slices.Contains(old, l) })
			change[path] = strings.Join(slices.Concat(kept, added, []string{"merged"}), "\n")
		}
	}
	return change
}

// approve returns a random scope, and records that the signer approves it in the commit.
func (h *proposalHistory) approve(by string, at Hash) string {
	scope := pickOne(h, append(proposalFolders(), allUnits)...)
	for _, name := range proposalFolders() {
		if key := h.folderKey(at, name); (scope == name || scope == allUnits) && by != "hub" && !slices.Contains(h.approvers[key], by) {
			h.approvers[key] = append(h.approvers[key], by)
		}
	}
	return scope
}

func (h *proposalHistory) addTag(at Hash) {
	by := pickOne(h, h.person(), h.person(), "hub")
	h.tags = append(h.tags, h.tag(by, fmt.Sprintf("approve/%s/%d", h.approve(by, at), len(h.tags)), at, "yes"))
}

// grow adds a mainline commit.
func (h *proposalHistory) grow() {
	tip := h.line[len(h.line)-1]
	switch kind := h.random.IntN(8); kind {
	case 0:
		by := pickOne(h, h.person(), "hub")
		tip = h.commit(by, fmt.Sprintf("Approve\n\nApproves: %s %s", tip, h.approve(by, tip)), nil, tip)
	case 1, 2, 3:
		base := h.line[max(0, len(h.line)-1-h.random.IntN(4))]
		side := base
		for range 1 + h.random.IntN(3) {
			side = h.change(side)
		}
		// Under first-parent, a tag on a merged commit may count only in the next claim, with or
		// without proposals. That would make the result depend on the split.
		if h.random.IntN(2) == 0 && (kind == 1 || !strings.Contains(h.files[tip][trustFile], "first-parent")) {
			h.addTag(side)
		}
		if change := h.merged(base, tip, side); kind == 1 {
			tip = h.commit("hub", "Squash", change, tip)
		} else {
			tip = h.commit(pickOne(h, "hub", h.person()), "Merge\n\nDeploy-Target: main", change, tip, side)
		}
	default:
		tip = h.change(tip)
	}
	if h.line = append(h.line, tip); h.random.IntN(5) == 0 {
		h.addTag(tip)
	}
}

// TestRandomProposals checks three properties of random histories with proposals:
//   - A forge's line first runs only if enough people approved exactly that content explicitly.
//   - No commit is refused.
//   - The result does not depend on how the history is split into claims.
func TestRandomProposals(t *testing.T) {
	useRules(t, RulesWholeFile)
	seeds, released := 200, 0
	if testing.Short() {
		seeds = 40
	}
	settings := []string{"", "merges_approve: true", "history: first-parent", "require_target: true"}
	for seed := range seeds {
		p := newProposing(t, nil, settings[seed%len(settings)])
		h := &proposalHistory{proposing: p, random: rand.New(rand.NewPCG(uint64(seed), 2)), line: []Hash{p.base}, approvers: map[string][]string{}}
		for range 14 {
			h.grow()
		}
		at, running := p.start, map[string]bool{}
		for _, id := range h.line[1:] {
			v := p.verifyTags(at, id, h.tags...)
			if at = p.stored(v.Position); v.Refusal != nil {
				t.Fatalf("seed %d: refused: %+v", seed, v.Refusal)
			}
			for _, name := range v.Approved {
				need := map[bool]int{true: 2, false: 1}[name == "shop"]
				for line := range strings.FieldsSeq(strings.Join(slices.Collect(maps.Values(h.folder(id, name))), "\n")) {
					if !strings.HasPrefix(line, "forge") || running[line] {
						continue
					}
					if have := h.approvers[h.folderKey(id, name)]; len(have) < need {
						t.Fatalf("seed %d: %s runs the line %s with the explicit approvals %v:\n%s", seed, name, line, have, p.show(v))
					}
					running[line] = true
					released++
				}
			}
		}
		counted := p.verifyTags(p.start, at.Commit, h.tags...).Tags
		if diff := cmp.Diff(p.stored(p.verifyTags(p.start, at.Commit, counted...).Position), at); diff != "" {
			t.Fatalf("seed %d (-one claim +several claims):\n%s", seed, diff)
		}
	}
	if released < seeds/4 {
		t.Errorf("only %d lines of the forge were approved in %d histories", released, seeds)
	}
}
