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

// TestRollbackFloorWithoutItsChange checks that a staging signer's floor does not apply to a
// revision of production that lacks the floor's change.
func TestRollbackFloorWithoutItsChange(t *testing.T) {
	const compose, original = "deployments/shop/compose.yaml", "services: {web: {image: 'web:${TAG}'}}\n"
	b, gained := environmentBench(t)
	b.claimWithTrees(gained)
	floor := func(file, content string) signing.Hash {
		options := rig.CommitOptions{Message: "Migrate\n\nRollback-Floor: true", Key: b.mallory}
		return rig.Must[signing.Hash](t)(signing.ParseHash(rig.Must[string](t)(b.repo.CommitFiles(t.Context(), map[string]string{file: content}, options))))
	}
	deploy := func(tag string) {
		t.Helper()
		b.claimWithTrees(b.commit(b.alice, map[string]string{"deployments/shop/env/prod/.env": "TAG=" + tag + "\n"}))
		if image, blocker := b.image("shop"), b.View().Deployments["shop"].Previous.NoReturn; image != "web:"+tag || blocker != "" {
			t.Errorf("%s: production runs %s, rollback blocker %q", tag, image, blocker)
		}
	}
	floor("deployments/shop/env/staging/.env", "TAG=staging2\n")
	deploy("same-claim")

	b.claimWithTrees(floor(compose, "services: {web: {image: 'other:${TAG}'}}\n"))
	b.claimWithTrees(b.commit(b.mallory, map[string]string{compose: original}))
	deploy("reverted")

	b.claimWithTrees(b.commit(b.mallory, map[string]string{compose: "services: {web: {image: 'third:${TAG}'}}\n"}))
	floor(compose, original)
	deploy("already-approved")
}

// TestRollbackFloorInTheSameClaim approves a feature in the claim that also brings its fix, which still waits.
func TestRollbackFloorInTheSameClaim(t *testing.T) {
	const compose = "deployments/shop/compose.yaml"
	b, gained := environmentBench(t)
	b.claimWithTrees(gained)
	b.commit(b.alice, map[string]string{compose: "services: {web: {image: 'vulnerable:${TAG}'}}\n"})
	fix := b.commit(b.mallory, map[string]string{compose: "services: {web: {image: 'fixed:${TAG}'}}\n"})
	floor := rig.Must[string](t)(b.repo.CommitFiles(t.Context(), nil, rig.CommitOptions{Message: "No way back\n\nRollback-Floor: true", Key: b.alice}))
	tip := rig.Must[signing.Hash](t)(signing.ParseHash(floor))
	b.claimWithTrees(tip)
	b.tag(b.alice, "approve/shop@prod/1", fix)
	b.claimWithTrees(tip)
	if before := b.View().Deployments["shop"].Previous; b.image("shop") != "fixed:prod" || before.NoReturn == "" {
		t.Errorf("production runs %s, and the rollback to %s has the blocker %q", b.image("shop"), before.Desired.Services[0].Container.Image, before.NoReturn)
	}
}
