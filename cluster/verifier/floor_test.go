package verifier

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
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

// floor commits a new image for a deployment, with the trailer Rollback-Floor.
func (b *bench) floor(name, image string) signing.Hash {
	files := map[string]string{"deployments/" + name + "/compose.yaml": "services: {web: {image: '" + image + "'}}\n"}
	text := rig.Must[string](b.t)(b.repo.CommitFiles(b.t.Context(), files, rig.CommitOptions{Message: "Fix\n\nRollback-Floor: true", Key: b.alice}))
	return rig.Must[signing.Hash](b.t)(signing.ParseHash(text))
}

// wantWaysBack checks the images of the earlier revisions of a deployment that may run again, newest first.
func (b *bench) wantWaysBack(name string, images ...string) {
	b.t.Helper()
	var have []string
	for a := b.View().Deployments[name].Previous; a != nil; a = a.Previous {
		if a.NoReturn == "" {
			have = append(have, a.Desired.Service("web").Container.Image)
		}
	}
	if !slices.Equal(have, images) {
		b.t.Errorf("%s may return to %v, want %v", name, have, images)
	}
}

func TestFloorAllowsTheContentAtItsCommit(t *testing.T) {
	for _, ownClaim := range []bool{true, false} {
		b := newBench(t)
		b.push(b.deploy(b.alice, "blog", "blog:vulnerable"))
		b.release("shop:1", "shop:2")
		if floor := b.floor("blog", "blog:fixed"); ownClaim {
			b.push(floor)
		}
		b.release("shop:3")
		b.wantWaysBack("shop", "shop:2")
		b.wantWaysBack("blog")

		b.push(b.floor("shop", "shop:4"))
		b.wantWaysBack("shop")
		b.wantWaysBack("blog")
	}
}

func TestFloorDoesNotEndTheRollbackOfAnotherDeployment(t *testing.T) {
	b := newBench(t)
	commits := b.release("shop:old", "shop:good", "shop:bad")
	recorded := cluster.DeploymentStatus{Name: "shop", Converged: commits[1], RolledBack: commits[2]}
	b.setStatus(recorded)
	for _, image := range []string{"blog:1", "blog:2"} {
		b.push(b.floor("blog", image))
		if b.wantWaysBack("shop", "shop:good"); !b.View().Deployments["shop"].RunsEarlierRevision(recorded) {
			t.Fatal("the floor has ended the rollback")
		}
	}
	fixed := b.release("shop:fixed")[0]
	rollbacks := verified.Rollbacks{View: b.View(), Status: cluster.DeploymentStatus{Name: "shop", Converged: fixed, Releases: commits[1:2]}}
	if _, err := rollbacks.To(commits[1]); err == nil || !strings.Contains(err.Error(), "rollback floor") {
		t.Errorf("a tag for the revision below the floor gives the error %v", err)
	}
}

func TestFloorFromBeforeTheUpgrade(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease4)
	b.claim(b.deploy(b.alice, "shop", "shop:1"), nil)
	b.claim(b.deploy(b.alice, "shop", "shop:2"), nil)
	floor := b.floor("blog", "blog:1")
	b.claim(floor, nil)
	b.restartWith(func(r *Record) { // release 0.4 stored one floor for all deployments
		r.UnitFloors = nil
		r.Floor = &Floor{Claim: r.Claim, Commit: floor}
	})
	b.raiseFormat()
	b.claim(b.deploy(b.alice, "shop", "shop:3"), nil)
	b.wantWaysBack("shop", "shop:2")
}

func TestFloorInABuildDoesNotEndARequestedRollback(t *testing.T) {
	b := newBench(t)
	commits := b.release("shop:1\n    user: good", "shop:1")
	recorded := cluster.DeploymentStatus{Name: "shop", Converged: commits[0], RolledBack: commits[1], OnRequest: true}
	b.setStatus(recorded)
	if b.push(b.floor("shop", "shop:2")); !b.View().Deployments["shop"].RunsEarlierRevision(recorded) {
		t.Error("the floor has ended the rollback")
	}
}
