package verifier

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// commitEncrypted commits a service with an encrypted file, and a service with an encrypted variable. A new value has a
// new nonce, and a new data key changes only the ciphertext.
func (b *bench) commitEncrypted(nonce, ciphertext string) signing.Hash {
	file := fmt.Sprintf("A=ENC[AES256_GCM,data:%s,iv:%s,tag:%[1]s,type:str]\n", ciphertext, nonce) +
		"sops_age__list_0__map_enc=key" + ciphertext + "\nsops_age__list_0__map_recipient=age1a\n" +
		"sops_lastmodified=2026-01-01T00:00:00Z\nsops_mac=mac" + ciphertext + "\n"
	return b.commit(b.alice, map[string]string{
		"deployments/shop/compose.yaml": "services:\n  db: {image: 'db:1', secrets: [file]}\n" +
			"  web: {image: 'web:1', secrets: [variable]}\n" +
			"secrets: {file: {file: s.sops.env}, variable: {environment: A}}\n",
		"deployments/shop/jaco.yaml":  "environment: [v.sops.env]\n",
		"deployments/shop/s.sops.env": file,
		"deployments/shop/v.sops.env": file,
	})
}

func TestNewDataKeyKeepsTheSpecs(t *testing.T) {
	for name, formats := range map[string][]uint32{
		"new cluster":    {cluster.FormatNewest},
		"from format 18": {cluster.FormatRelease8},
		"from format 17": {cluster.FormatRelease7},
		"from 17 and 18": {cluster.FormatRelease7, cluster.FormatRelease8},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBenchAt(t, cluster.FormatRelease1)
			var first signing.Hash
			for i, format := range formats {
				b.apply(b.now, &cluster.SetFormat{Format: format})
				first = b.commitEncrypted("AAAA", fmt.Sprint("KEY", i))
				b.push(first)
			}
			running := b.View().Deployments["shop"].Desired
			if running == nil {
				t.Fatalf("the deployment is invalid: %+v", b.View().Deployments["shop"].Invalid)
			}
			wantSame := func(isSame bool, after string, node *bench) {
				t.Helper()
				for _, s := range node.View().Deployments["shop"].Desired.Services {
					if (s.SpecHash == running.Service(s.Name).SpecHash) != isSame {
						t.Fatalf("after %s, %s keeps its spec: %t", after, s.Name, !isSame)
					}
				}
			}
			if formats[0] != cluster.FormatNewest {
				b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatNewest})
				b.verifyAll()
			}
			wantSame(true, "the upgrade", b)
			rotated := b.commitEncrypted("AAAA", "BBBB")
			b.push(rotated)
			wantSame(true, "a new data key", b)
			b.push(b.commitEncrypted("AAAA", "CCCC"))
			wantSame(true, "another data key", b)
			joined := b.join(t, b.checkpoint())
			joined.install(b)
			wantSame(true, "a join", joined)

			for i := range 2 + recentEarlier {
				b.push(b.commitEncrypted("BBBB", fmt.Sprintf("N%03d", i)))
				wantSame(false, "a new value", b)
			}
			for _, revision := range []signing.Hash{first, rotated} {
				for _, s := range running.Services {
					if _, err := b.Prove(t.Context(), "shop", s.Name, revision, s.SpecHash); err != nil {
						t.Errorf("the replica of %s at %s has no proof: %v", s.Name, revision.Short(), err)
					}
				}
			}
			b.push(b.commitEncrypted("AAAA", "DDDD"))
			wantSame(true, "a revert", b)
			b.reopen()
			wantSame(true, "a restart of jacod", b)
		})
	}
}

func TestNewDataKeyChangesTheSpecsUntilTheUpgrade(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatRelease8})
	b.push(b.commitEncrypted("AAAA", "AAAA"))
	before := b.View().Deployments["shop"].Desired
	b.push(b.commitEncrypted("AAAA", "BBBB"))
	for _, s := range b.View().Deployments["shop"].Desired.Services {
		if s.SpecHash == before.Service(s.Name).SpecHash {
			t.Errorf("the spec of %s differs from the spec on a node of the last release", s.Name)
		}
	}
}
