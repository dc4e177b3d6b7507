package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// runOnSource records a replica of web that runs an image on the source node of the move.
func (w *world) runOnSource(digest string) {
	r := replica("source", cluster.Healthy)
	r.Node = "node-2"
	r.StartedAt = time.Now()
	r.ImageDigest = digest
	w.state.assign(r)
}

// acceptMove accepts a second revision, which moves the volume to this node and names an image.
func (w *world) acceptMove(rules signing.Rules, image string) {
	d := shopOn("node-1").Deployments["shop"].Desired
	if web := &d.Services[0]; web.Container.Image != image {
		web.Container.Image = image
		web.SpecHash = "hash-2"
	}
	view := accepted(rev2, d, shopOn("node-2").Deployments["shop"])
	view.Deployments["shop"].Rules = rules
	w.state.accept(view)
	w.record(copying(cluster.CopyRuns, 7))
	w.advance(10 * time.Minute)
}

func TestMoveComparesTheImages(t *testing.T) {
	const problem = "jaco bootstrap images --pin shop/web"
	for name, test := range map[string]struct {
		ran, image string // this node has web:1 with the ID sha256:one and the digest web@sha256:d1
		rules      signing.Rules
		waits      bool
	}{
		"another digest":        {"web@sha256:d9", "web:1", signing.RulesNewest, true},
		"another local build":   {"sha256:nine", "web:1", signing.RulesNewest, true},
		"the same digest":       {"web@sha256:d1", "web:1", signing.RulesNewest, false},
		"the same ID":           {"sha256:one", "web:1", signing.RulesNewest, false},
		"a pinned image":        {"web@sha256:d9", "web:1@sha256:d9", signing.RulesNewest, false},
		"a new tag":             {"sha256:nine", "web:9", signing.RulesNewest, false},
		"a move of release 0.8": {"web@sha256:d9", "web:1", signing.RulesRelease8, false},
	} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, "node-2", func(w *world) {
				w.runOnSource(test.ran)
				w.acceptMove(test.rules, test.image)
				if test.waits {
					w.wantCopy(cluster.CopyRuns, problem)
				} else {
					w.wantCopy(cluster.CopyReady, "")
				}
			})
		})
	}
}

func TestMoveContinuesOnceTheImageIsLoaded(t *testing.T) {
	withCopies(t, "node-2", func(w *world) {
		w.runOnSource("sha256:nine")
		w.acceptMove(signing.RulesNewest, "web:1")
		w.wantCopy(cluster.CopyRuns, "runs web:1 as image nine, but node node-1 has image d1")
		w.engine.set("docker load", func() { w.engine.images["web:1"] = engine.Image{ID: "sha256:nine"} })
		w.advance(10 * time.Minute)
		w.wantCopy(cluster.CopyReady, "")
	})
}

func TestMoveComparesAnImageThatItPulls(t *testing.T) {
	withCopies(t, "node-2", func(w *world) {
		w.engine.set("prune", func() { clear(w.engine.images) })
		w.runOnSource("web@sha256:d1")
		w.acceptMove(signing.RulesNewest, "web:1")
		w.wantCopy(cluster.CopyRuns, "has image pulled")
		if len(w.copies.passes) > 0 {
			t.Errorf("the node has made the passes %v, after which the service could have stopped", w.copies.passes)
		}
	})
}

func TestRollbackKeepsTheImageOfATagOnAHostPath(t *testing.T) {
	onPath := func(s *desired.Service) {
		s.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: "/srv/db", Target: "/data"}}
	}
	inWorld(t, "", func(w *world) {
		r := newMovingRegistry(w)
		r.release(1, onPath)
		r.expect("r1", 1, 1)
		w.state.converge(signing.Hash{1})
		r.release(2, onPath)
		r.expect("r2", 2, 2)
		r.expect("back", 1, 2)
	})
}
