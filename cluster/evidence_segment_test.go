package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

func sampleEvidence() (Segment, *evidenceContent) {
	return Segment{Kind: EvidenceSegment, First: 1, Last: 1, Claim: 7}, &evidenceContent{
		claims: []Claim{{
			Number: 7, From: signing.Hash{1}, Commit: signing.Hash{2}, Digest: [32]byte{3}, Tags: []signing.Hash{{4}, {5}},
			Time: time.Unix(6, 7).UTC(), Index: 8, Rules: signing.RulesSections,
		}},
		objects: []indexedObject{{testObject(signing.BlobObject, "body"), 5}},
	}
}

func TestEveryFieldOfARetiredClaim(t *testing.T) {
	segment, content := sampleEvidence()
	for field, value := range reflect.ValueOf(content.claims[0]).Fields() {
		if value.IsZero() {
			t.Errorf("the sample lacks the field %s, which needs a new version of evidence segments", field.Name)
		}
	}
	decoded, err := decodeEvidence(segment, content.encode())
	if err != nil || !reflect.DeepEqual(decoded, content) {
		t.Errorf("decoded %+v, error %v", decoded, err)
	}
	if sum := fmt.Sprintf("%x", sha256.Sum256(content.encode())); sum != "2dd5a7b06c9e4a6aaad206075d095c961f15a0011ebcd27f69c3d1bcfa97c119" {
		t.Errorf("the encoding has changed: %s", sum)
	}
}

func FuzzDecodeEvidence(f *testing.F) {
	segment, content := sampleEvidence()
	body := content.encode()
	for _, n := range []int{0, len(evidenceMagic) + 4, len(body) / 2, len(body) - 1, len(body)} {
		f.Add(body[:n])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		decoded, err := decodeEvidence(segment, body)
		if err != nil && !errors.Is(err, ErrCorrupt) || err == nil && len(decoded.encode()) != len(body) {
			t.Errorf("decoded %+v, error %v", decoded, err)
		}
	})
}
