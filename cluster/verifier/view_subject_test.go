package verifier

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestViewHasTheSubjectOfEachRevision(t *testing.T) {
	b := newBench(t)
	for _, message := range []string{"Open the shop\n\nThe body.", strings.Repeat("ä", 500)} {
		files := map[string]string{"deployments/shop/compose.yaml": "services: {web: {image: nginx}} # " + message[:4]}
		options := rig.CommitOptions{Message: message, Key: b.alice}
		commit := rig.Must[string](t)(b.repo.CommitFiles(t.Context(), files, options))
		b.claim(rig.Must[signing.Hash](t)(signing.ParseHash(commit)), nil)
	}
	shop := b.View().Deployments["shop"]
	if shop.Subject != strings.Repeat("ä", 120)+"…" || shop.Previous.Subject != "Open the shop" {
		t.Errorf("the subjects are %q and %q", shop.Subject, shop.Previous.Subject)
	}
}
