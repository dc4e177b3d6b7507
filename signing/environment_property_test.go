package signing

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// environmentApprovers names the only signer who may approve each environment; see environmentText.
var environmentApprovers = map[string]string{"prod": "bob", "staging": "carol"}

// randomEnvironmentHistory is a branch with a record of what each signer wrote and approved.
type randomEnvironmentHistory struct {
	*environmentFleet
	dice     *rand.Rand
	mainline []Hash
	wrote    map[string]bool   // "SIGNER PATH CONTENT", with an empty content for a removal
	approved map[string][]Hash // "SIGNER SCOPE" to the commits that the approvals name
}

func pick[T any](dice *rand.Rand, from ...T) T { return from[dice.IntN(len(from))] }

// edit makes a commit that changes a few files of the parent.
func (h *randomEnvironmentHistory) edit(by string, parent Hash) Hash {
	change := edits{}
	for range 1 + h.dice.IntN(3) {
		path := deployDir + "/" + pick(h.dice, "shop", "shop", "shop", "blog", "shop--staging", "shop--prod") + "/" +
			pick(h.dice, "compose.yaml", "compose.yaml", "env/prod/.env", "env/staging/.env", "env/shared")
		change[path] = pick(h.dice, "1", "2", "3", gone)
	}
	for path, content := range change {
		h.wrote[by+" "+path+" "+strings.TrimPrefix(content, gone)] = true
	}
	return h.commit(by, "Edit", change, parent)
}

// step adds a commit, a merge, a trailer or a tag by one signer.
func (h *randomEnvironmentHistory) step(by string) {
	scope := pick(h.dice, "shop", "blog", "all", "shop--staging") + pick(h.dice, "", "@prod", "@staging")
	switch h.dice.IntN(6) {
	case 0:
		h.approved[by+" "+scope] = append(h.approved[by+" "+scope], h.tip)
		h.approve(by, scope)
		return
	case 1:
		h.approved[by+" "+scope] = append(h.approved[by+" "+scope], h.tip)
		h.push(by, "Approve\n\nApproves: "+h.tip.String()+" "+scope, nil)
	case 2:
		h.tip = h.merge(by, "Merge", nil, h.tip, h.tip, h.edit(by, h.tip))
	default:
		h.tip = h.edit(by, h.tip)
	}
	h.mainline = append(h.mainline, h.tip)
}

// unitFiles returns the files of a unit by their paths in the repository.
func (c *environmentCluster) unitFiles(name string) edits {
	files := edits{}
	tree := c.at.Units[name].Tree
	if tree.IsZero() {
		return files
	}
	folder, _ := c.at.Locate(name)
	content := NewTreeFS(c.stored.Over(c.repo), tree)
	err := fs.WalkDir(content, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(content, path)
		files[deployDir+"/"+folder+"/"+path] = string(data)
		return err
	})
	if err != nil {
		c.repo.tb.Fatal(err)
	}
	return files
}

// checkApprovals follows the mainline commit by commit. Each file that changes in a unit must have
// been written by the approver of the unit's environment, or that signer must have approved the unit
// at a commit with the same file. It returns the number of approved changes.
func (h *randomEnvironmentHistory) checkApprovals(c *environmentCluster) (changes int) {
	for _, commit := range h.mainline {
		before := *c
		c.follow(commit, h.tags)
		if c.at.Commit != commit {
			h.tb.Fatalf("refused: %+v", c.verdict.Refusal)
		}
		for _, name := range slices.Concat(slices.Collect(maps.Keys(before.at.Units)), slices.Collect(maps.Keys(c.at.Units))) {
			folder, environment := SplitUnitName(c.at.Environments, name)
			was, is, signer := before.unitFiles(name), c.unitFiles(name), environmentApprovers[environment]
			scopes := []string{folder + "@" + environment, "all@" + environment}
			if before.at.Units[name].Environment == "" && c.at.Units[name].Environment == "" {
				scopes = append(scopes, folder, "all")
			}
			for _, path := range slices.Concat(slices.Collect(maps.Keys(was)), slices.Collect(maps.Keys(is))) {
				if other := environmentOfPath(path); other != "" && other != environment {
					h.tb.Fatalf("%s in %s contains %s", name, environment, path)
				}
				tagged := slices.ContainsFunc(scopes, func(scope string) bool {
					return slices.ContainsFunc(h.approved[signer+" "+scope], func(id Hash) bool { return len(is) == 0 || h.files[id][path] == is[path] })
				})
				if was[path] == is[path] {
					continue
				}
				if changes++; !tagged && !h.wrote[signer+" "+path+" "+is[path]] {
					h.tb.Fatalf("%s in %s: %s changed from %q to %q without %s", name, environment, path, was[path], is[path], signer)
				}
			}
		}
	}
	return changes
}

// productionOf returns the approved revision and tree of each unit in prod. It omits the units that
// are blocked at the position "start": any signer can complete an approved removal by deleting the
// invalid folder that blocks it.
func productionOf(p, start Position) map[string][2]Hash {
	units := map[string][2]Hash{}
	for name, u := range p.Units {
		if _, environment := p.Locate(name); environment == "prod" && !u.Tree.IsZero() && start.Units[name].Blocked == nil {
			units[name] = [2]Hash{u.Revision, u.Tree}
		}
	}
	return units
}

// TestRandomEnvironmentHistories checks three properties on clusters with every order of two
// environments:
//   - A unit changes only with the approval of its environment's signer.
//   - Verifying a range in parts gives the same position as verifying it at once.
//   - The signer of staging cannot change production with any commits or tags.
func TestRandomEnvironmentHistories(t *testing.T) {
	count, changes, settled := 400, 0, 0
	if testing.Short() {
		count = 40
	}
	for seed := range count {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := &randomEnvironmentHistory{
				environmentFleet: newEnvironmentFleet(t), dice: rand.New(rand.NewPCG(uint64(seed), 47)), //nolint:gosec // the sequence must be repeatable
				wrote: map[string]bool{}, approved: map[string][]Hash{},
			}
			for range 15 {
				h.step(pick(h.dice, "bob", "bob", "carol", "carol", "alice"))
			}
			h.approved["bob all@prod"] = append(h.approved["bob all@prod"], h.tip)
			h.approve("bob", "all@prod")
			alone := h.tip
			for range 10 {
				h.step("carol")
			}
			pinned := pick(h.dice, []string{"prod"}, []string{"prod", "staging"}, []string{"staging", "prod"})
			single, whole, parts := h.cluster(pinned...), h.cluster(pinned...), h.cluster(pinned...)
			changes += h.checkApprovals(single)
			whole.follow(h.tip, h.tags)
			parts.follow(alone, h.tags)
			start := parts.at
			before := productionOf(start, start)
			settled += len(before)
			parts.follow(h.tip, h.tags)
			for _, other := range []*environmentCluster{single, parts} {
				if diff := cmp.Diff(whole.at, other.at); diff != "" {
					t.Fatalf("at once and in parts (-once +parts):\n%s", diff)
				}
			}
			if diff := cmp.Diff(before, productionOf(whole.at, start)); diff != "" {
				t.Fatalf("the signer of staging changed production:\n%s", diff)
			}
		})
	}
	if changes < count || settled < count/2 {
		t.Errorf("%d histories have only %d approved changes and %d units in production", count, changes, settled)
	}
}
