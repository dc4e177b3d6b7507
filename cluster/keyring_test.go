package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

func sealedAs(name string) SealedItem {
	return SealedItem{Name: name, Recipients: []string{"node-1"}, Ciphertext: []byte(name)}
}

// TestCARotationOrder tries every step of a rotation at every point, and checks that only the step
// that is due changes the state.
func TestCARotationOrder(t *testing.T) {
	next := CA{Generation: 2, Certificate: []byte("certificate"), Endorsement: []byte("endorsement")}
	report := func(stage KeyStage) *ReportKeys {
		return &ReportKeys{Node: "node-1", Generation: 2, Stage: stage, CertificateKey: [32]byte{9}, SealKey: "age1next"}
	}
	steps := []Command{
		&RotateCA{Step: RotationBegin, CA: CA{Generation: 2}},
		report(KeysAnnounced),
		&RotateCA{Step: RotationProgress, CA: next, Key: sealedAs(SealedNextCAKey)},
		report(KeysTrusted),
		report(KeysSwitched),
		&RotateCA{Step: RotationFinish, CA: CA{Generation: 2}, Key: sealedAs(SealedCAKey)},
	}
	r := initialized(t)
	r.must(&RemoveNode{Name: "node-2"})
	for due, step := range steps {
		for i, other := range steps {
			if i != due && r.apply(other).Changed {
				t.Fatalf("step %d changed the state when step %d was due", i, due)
			}
		}
		r.must(step)
	}
	s := r.state.Read()
	node, _ := s.Node("node-1")
	if _, left := s.Sealed(SealedNextCAKey); left || node.CertificateKey != [32]byte{9} || node.SealKey != "age1next" ||
		node.Rotation != (NodeRotation{}) || string(s.Meta().CurrentCA()) != "certificate" {
		t.Errorf("after the rotation: node %+v, keys %+v", node, s.Meta().Keys)
	}
	if r.apply(steps[0]).Changed {
		t.Error("the same generation can begin twice")
	}
}

func TestJoinDuringCARotation(t *testing.T) {
	r := initialized(t)
	r.must(&RemoveNode{Name: "node-2"})
	token := func(id string, kind TokenKind) {
		k := Token{ID: id, Kind: kind, Hash: [32]byte{1}, ExpiresAt: start.Add(time.Hour)}
		if kind == TokenJoin {
			k.Checkpoint = []byte("checkpoint")
		}
		r.must(&PutToken{Token: k})
	}
	join := func(token, name string, key byte) error {
		node := testNode(name)
		node.CertificateKey = [32]byte{key}
		return r.apply(&AdmitNode{Token: token, Node: node}).Err
	}
	const before, reader, during = "00000000000000a1", "00000000000000a2", "00000000000000a3"
	token(before, TokenJoin)
	token(reader, TokenRead)
	r.must(&RotateCA{Step: RotationBegin, CA: CA{Generation: 2}})
	if err := join(before, "node-2", 2); !errors.Is(err, ErrToken) {
		t.Errorf("a join token from before the rotation: %v", err)
	}
	for id, want := range map[string]TokenState{before: TokenRevoked, reader: TokenActive} {
		if k, _ := r.state.Read().Token(id); k.State(start) != want {
			t.Errorf("token %s is %s, want %s", id, k.State(start), want)
		}
	}
	token(during, TokenJoin)
	if err := join(during, "node-2", 2); err == nil || !strings.Contains(err.Error(), "jaco status keys") {
		t.Errorf("a join during the rotation: %v", err)
	}
}

func TestKeyRequests(t *testing.T) {
	type numbers = signing.KeyGenerations
	before := KeyRequests{CA: 5, Secret: 5}
	for _, test := range []struct {
		old, now numbers
		want     KeyRequests
	}{
		{numbers{}, numbers{CA: 1, Secret: 1}, before},
		{numbers{CA: 3}, numbers{CA: 3, Secret: 2}, KeyRequests{CA: 5, Secret: 9}},
		{numbers{CA: 3, Secret: 2}, numbers{CA: 40}, KeyRequests{CA: 9, Secret: 5}},
		{numbers{CA: 3, Secret: 3}, numbers{CA: 2, Secret: 2}, before},
	} {
		if got := before.After(test.old, test.now, 9); got != test.want {
			t.Errorf("from %+v to %+v: got %+v, want %+v", test.old, test.now, got, test.want)
		}
	}
}
