package verifier

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

const bobAsSigner = "  bob: {keys: [keys/bob.pub]}\n"

// commitSigners commits a trust.yaml that lists alice, followed by more.
func (b *bench) commitSigners(version int, more string) signing.Hash {
	return b.commit(b.alice, map[string]string{"trust.yaml": fmt.Sprintf(`version: %d
root: {threshold: 1, signers: [alice]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
signers:
  alice: {keys: [keys/alice.pub]}
%s`, version, more)})
}

// issueToken issues a read token and returns its ID.
func (b *bench) issueToken(owner string) string {
	s := b.state.Read()
	id := fmt.Sprintf("%016x", s.Index())
	b.apply(b.now, &cluster.PutToken{Token: cluster.Token{
		ID: id, Kind: cluster.TokenRead, Hash: [32]byte{1}, ExpiresAt: b.now.Add(time.Hour), Owner: owner, Node: s.Nodes()[0].Name,
	}})
	return id
}

// wantToken checks why a token is revoked; "" means that it is valid. No test here writes a
// RevokeToken entry, so the result comes from the node's own trust only.
func (b *bench) wantToken(id, reason string) {
	b.t.Helper()
	got := verified.EffectiveToken(b.state.Read(), b.View(), id).RevokeReason
	if (got == "") != (reason == "") || !strings.Contains(got, reason) {
		b.t.Errorf("token %s has the revocation reason %q, want %q", id, got, reason)
	}
}

func TestRemovingSignerRevokesTokensForGood(t *testing.T) {
	b, _ := withTeam(t)
	ofAlice, ofBob := b.issueToken("alice"), b.issueToken("bob")
	b.wantToken(ofBob, "")
	b.claim(b.commitSigners(3, ""), nil)
	b.wantToken(ofBob, "bob was removed")
	b.claim(b.commitSigners(4, bobAsSigner), nil)
	fresh := b.issueToken("bob")
	b.open() // a restart
	b.verifyAll()
	b.wantToken(ofBob, "bob was removed")
	b.wantToken(fresh, "")
	b.wantToken(ofAlice, "")
}

func TestSignerRemovedAndAddedInOnePush(t *testing.T) {
	b, _ := withTeam(t)
	ofAlice, ofBob := b.issueToken("alice"), b.issueToken("bob")
	b.commitSigners(3, "")
	b.claimWithEvidence(b.commitSigners(4, bobAsSigner))
	b.wantToken(ofBob, "bob was removed")
	b.wantToken(ofAlice, "")
}

func TestCompromisedKeyRevokesTokens(t *testing.T) {
	b, bob := withTeam(t)
	revoked := func(compromised bool) string {
		return fmt.Sprintf("%srevoked:\n  - {key: %q, since: 2020-01-01T00:00:00Z, compromised: %t}\n", bobAsSigner, bob.Fingerprint, compromised)
	}
	old := b.issueToken("bob")
	b.claim(b.commitSigners(3, revoked(false)), nil)
	b.wantToken(old, "")
	b.claim(b.commitSigners(4, revoked(true)), nil)
	b.wantToken(old, "compromised")

	// The revocation stays in trust.yaml, and must not affect later tokens.
	fresh := b.issueToken("bob")
	b.claim(b.commitSigners(5, revoked(true)), nil)
	b.wantToken(fresh, "")
	b.wantToken(old, "compromised")
}
