package verifier

import (
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestRollbackFloorOfAnEnvironment(t *testing.T) {
	b, gained := environmentBench(t)
	b.claimWithTrees(gained)
	floor := func(files map[string]string) signing.Hash {
		text := rig.Must[string](t)(b.repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "Migrate\n\nRollback-Floor: true", Key: b.mallory}))
		commit := rig.Must[signing.Hash](t)(signing.ParseHash(text))
		b.claimWithTrees(commit)
		return commit
	}
	check := func(when string, prodBlocked bool) {
		t.Helper()
		prod, staging := b.View().Deployments["shop"].Previous, b.View().Deployments["shop--staging"].Previous
		if (prod.NoReturn != "") != prodBlocked || staging.NoReturn == "" {
			t.Errorf("%s: production: %q, staging: %q", when, prod.NoReturn, staging.NoReturn)
		}
	}
	b.claimWithTrees(b.commit(b.alice, map[string]string{"deployments/shop/env/prod/.env": "TAG=prod2\n"}))
	floor(map[string]string{"deployments/shop/env/staging/.env": "TAG=staging2\n"})
	check("after a change of staging", false)
	b.claimWithTrees(b.commit(b.alice, map[string]string{"deployments/shop/env/prod/.env": "TAG=prod3\n"}))
	check("after production's own change", false)

	shared := floor(map[string]string{"deployments/shop/compose.yaml": "services: {web: {image: 'fixed:${TAG}'}}\n"})
	check("before the promotion", false)
	b.open()
	b.verifyAll()
	b.tag(b.alice, "approve/shop@prod/1", shared)
	b.claimWithTrees(shared)
	if image := b.image("shop"); image != "fixed:prod3" {
		t.Fatalf("production runs %s", image)
	}
	check("after the promotion", true)
}
