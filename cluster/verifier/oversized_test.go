package verifier

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// asEvidence replaces an oversized blob with its size proof, as the leader's mirror does.
func asEvidence(t *testing.T, o signing.Object) signing.Object {
	t.Helper()
	if o.Type != signing.BlobObject || len(o.Data) <= signing.MaxBlobSize {
		return o
	}
	return rig.Must[signing.Object](t)(signing.NewSizeProof(bytes.NewReader(o.Data), int64(len(o.Data))))
}

// TestOversizedFileAffectsOnlyItsUnit checks that the leader and a follower accept a commit with an
// oversized file, keep the running revision, and accept the commit that removes the file.
func TestOversizedFileAffectsOnlyItsUnit(t *testing.T) {
	for name, path := range map[string]string{
		"deployed file": "deployments/shop/data",
		"optional file": "deployments/shop/.env",
		"cluster.yaml":  "cluster.yaml",
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.deploy(b.alice, "shop", "web:1")
			b.deploy(b.alice, "old", "old:1")
			b.claim(b.change(map[string]string{"cluster.yaml": "sync: {interval: 7s}\n"}), nil)
			settings := b.Record().Units[signing.ClusterUnit].Active.Tree
			b.claim(b.change(map[string]string{path: strings.Repeat("#", signing.MaxBlobSize+1)}), nil)
			next := b.change(map[string]string{"deployments/blog/compose.yaml": fmt.Sprintf(plainFile, "blog:1"), "deployments/old/compose.yaml": ""})
			b.claim(next, nil)
			follower := b.follower(t)
			follower.open()
			follower.verifyAll()
			for _, n := range []*bench{b, follower} {
				record := n.Record()
				if record.Position.Commit != next || n.image("shop") != "web:1" || n.image("blog") != "blog:1" || record.Units[signing.ClusterUnit].Active.Tree != settings {
					t.Fatalf("shop runs %q, blog runs %q, record %+v", n.image("shop"), n.image("blog"), record)
				}
				if got := problems(record); !strings.Contains(got, "larger than 16 MiB") && !strings.Contains(got, "16777217 bytes") {
					t.Errorf("the problems do not mention the size: %q", got)
				}
			}
			b.claim(b.change(map[string]string{path: "", "deployments/shop/compose.yaml": fmt.Sprintf(plainFile, "web:2")}), nil)
			follower.catchUp(b)
			if got := problems(follower.Record()); got != "" || follower.image("shop") != "web:2" {
				t.Errorf("after the repair, shop runs %q, problems %q", follower.image("shop"), got)
			}
		})
	}
}

// problems returns the reasons of all blocked and invalid units.
func problems(record Record) string {
	var reasons []string
	for _, unit := range record.Position.Units {
		if unit.Blocked != nil {
			reasons = append(reasons, unit.Blocked.Reason)
		}
	}
	for _, unit := range record.Units {
		if unit.Invalid != nil {
			reasons = append(reasons, unit.Invalid.Reason)
		}
	}
	return strings.Join(reasons, "\n")
}
