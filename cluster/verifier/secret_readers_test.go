package verifier

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// commitSecret commits a database whose password has the given ciphertext and reader.
func (b *bench) commitSecret(ciphertext, reader string) signing.Hash {
	return b.commit(b.alice, map[string]string{
		"deployments/shop/compose.yaml": "services: {db: {image: 'db:1', container_name: pg, secrets: [s]}}\nsecrets: {s: {file: s.sops.env}}\n",
		"deployments/shop/s.sops.env": "A=ENC[AES256_GCM,data:" + ciphertext + ",iv:" + ciphertext +
			",tag:AA==,type:str]\n" +
			"sops_age__list_0__map_enc=key\nsops_age__list_0__map_recipient=" + reader + "\n" +
			"sops_lastmodified=2026-01-01T00:00:00Z\nsops_mac=mac\n",
	})
}

func (b *bench) databaseSpec() string {
	return b.View().Deployments["shop"].Desired.Service("db").SpecHash
}

func TestNewReaderKeepsTheSpecOfARelease(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatRelease7})
	b.push(b.commitSecret("AAAA", "age1a"))
	first := b.databaseSpec()
	b.push(b.commitSecret("AAAA", "age1b"))
	released := b.databaseSpec()
	if released == first || b.Record().Units["shop"].Active.KeptDigests != "" {
		t.Fatal("the node differs from the released nodes before the format is raised")
	}
	want := func(after string, node *bench) {
		t.Helper()
		if node.databaseSpec() != released {
			t.Fatalf("the database is replaced after %s", after)
		}
	}

	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatNewest})
	b.verifyAll()
	want("the upgrade", b)
	shared := b.commitSecret("AAAA", "age1c")
	b.push(shared)
	want("a new reader", b)
	for i := range 2 + recentEarlier {
		b.push(b.commitSecret("BBBB", fmt.Sprint("age1d", i)))
		if b.databaseSpec() == released {
			t.Fatal("a new value keeps the spec")
		}
	}
	b.push(b.commitSecret("AAAA", "age1e"))
	want("a revert", b)
	joined := b.join(t, b.checkpoint())
	joined.install(b)
	want("a join", joined)

	if got := rig.Must[*Proof](t)(b.Prove(t.Context(), "shop", "db", shared, released)); got.Source != proof.ProofAnchor {
		t.Errorf("the proof is %+v", got)
	}
	b.reopen()
	want("a restart of jacod", b)
}

func TestSpecDoesNotDependOnSkippedRevisions(t *testing.T) {
	specs := map[string]bool{}
	for _, skips := range []bool{true, false} {
		b := newBench(t)
		b.push(b.commitSecret("AAAA", "age1a"))
		if changed := b.commitSecret("BBBB", "age1a"); !skips {
			b.push(changed)
			specs[b.databaseSpec()] = true
		}
		b.push(b.commitSecret("BBBB", "age1b"))
		specs[b.databaseSpec()] = true
	}
	if len(specs) != 1 {
		t.Errorf("the same values have %d specs", len(specs))
	}
}
