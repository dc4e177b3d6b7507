package signing

import (
	"errors"
	"io/fs"
	"strings"
	"testing"
)

func oversizedText() string { return strings.Repeat("#", MaxBlobSize+1) }

// putSizeProof stores a size proof for the content, which later commits do not overwrite.
func (r *testRepo) putSizeProof(content string) string {
	proof, err := NewSizeProof(strings.NewReader(content), int64(len(content)))
	if err != nil {
		r.tb.Fatal(err)
	}
	r.put(proof.Type, proof.Data)
	return content
}

// TestOversizedFileExists guards against callers that treat a failed Stat as a missing file.
func TestOversizedFileExists(t *testing.T) {
	r := newTestRepo(t)
	files := NewTreeFS(r, r.tree(edits{"big": r.putSizeProof(oversizedText())}))
	if info, err := fs.Stat(files, "big"); err != nil || info.Size() != MaxBlobSize+1 {
		t.Errorf("stat: %v, error %v", info, err)
	}
	if _, err := fs.ReadFile(files, "big"); !errors.Is(err, ErrOversized) {
		t.Errorf("read: error %v, want ErrOversized", err)
	}
}

func TestOversizedProposalWaits(t *testing.T) {
	useRules(t, RulesWholeFile)
	for path, unit := range map[string]string{blogFile: "blog", blogImages: "blog", clusterFile: ClusterUnit} {
		t.Run(path, func(t *testing.T) {
			p := newProposing(t, edits{blogFile: composeWith("blog:$TAG"), blogImages: "TAG=1\n"}, blogTagsRule)
			bad := p.commit("hub", "Grow", edits{path: p.putSizeProof(oversizedText())}, p.base)
			p.check(bad, unit)
			p.check(p.commit("hub", "Revert", edits{path: p.files[p.base][path]}, bad), "")
		})
	}
}

// TestImageTagsWithOversizedApprovedFile checks that a forge cannot change a variable that an
// unreadable file might use.
func TestImageTagsWithOversizedApprovedFile(t *testing.T) {
	p := newProposing(t, edits{blogFile: composeWith("blog:$TAG"), blogImages: "TAG=1\n"}, blogTagsRule)
	big := p.commit("alice", "Grow", edits{"deployments/blog/notes": p.putSizeProof(oversizedText())}, p.base)
	tag := p.tag("bob", "approve/blog/1", big, "yes")
	p.start = p.check(big, "", tag).Position
	p.check(p.commit("hub", "Update", edits{blogImages: "TAG=2\n"}, big), "blog")
}

func TestOversizedClusterFileIsNotApproved(t *testing.T) {
	useRules(t, RulesSections)
	f := newSectionFleet(t, delegated)
	f.edit("alice", labelsA+backup1)
	approved := f.accept().Position.Units[ClusterUnit].Tree
	for _, by := range []string{"bob", "alice"} {
		f.edit(by, f.putSizeProof(oversizedText()+by))
		unit := f.accept().Position.Units[ClusterUnit]
		if unit.Tree != approved || unit.Blocked == nil || !strings.Contains(unit.Blocked.Reason, "larger than 16 MiB") {
			t.Fatalf("signed by %s: %+v", by, unit)
		}
	}
	f.edit("bob", labelsA+backup1+upgrade1)
	if got := f.waiting(); got != SectionPath("upgrade") {
		t.Errorf("waiting for %q, want the section that bob may not approve", got)
	}
	f.edit("bob", labelsB+backup1)
	if got := f.waiting(); got != "" || f.at.Units[ClusterUnit].Tree == approved {
		t.Errorf("after the repair, waiting for %q", got)
	}
}

func TestOversizedFileIsNotPromoted(t *testing.T) {
	for path, repaired := range map[string]string{shopProdImages: pinnedWeb("2"), "deployments/shop/data": gone} {
		t.Run(path, func(t *testing.T) {
			r := newPromotionRepo(t)
			r.push("carol", edits{shopProdImages: pinnedWeb("2")})
			receipt := r.receipt("2", nil)
			r.push("carol", edits{path: r.putSizeProof(oversizedText())})
			r.wantPending(r.sync(r.promote("carol", receipt)), "")
			r.push("carol", edits{path: repaired})
			r.wantApproved(r.sync(r.promote("carol", receipt)))
		})
	}
}
