package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

// TestUnknownImageIsPulledRarely leaves a rollout paused for a day. A commit or a retry tag must then cause a pull at
// once. The leader must not see the old failure with the new request, or it would fail the rollout again.
func TestUnknownImageIsPulledRarely(t *testing.T) {
	for name, request := range map[string]func(*world){
		"commit": func(w *world) {
			next := accepted(rev2, shop("2", 3), w.state.view.Deployments["shop"].Previous)
			next.Claim = w.state.view.Claim + 1
			w.state.accept(next)
		},
		"retry tag": func(w *world) {
			w.state.mu.Lock()
			defer w.state.mu.Unlock()
			tag := cluster.TagRequest{Tag: "retry/shop/1", Deployment: "shop", SignedAt: time.Now(), CreateIndex: 100}
			tag.Revision = rev2
			w.state.demanded.tags = []cluster.TagRequest{tag}
			w.state.changedLocked()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.kill()
				var reports []liveness.PrefetchStatus
				w.coming = func(beat *liveness.PrefetchStatus) { reports = append(reports, *beat) }
				w.start()
				w.state.assign(assigned("a")...)
				w.advance(time.Second)
				unknown := fmt.Errorf("no matching manifest: %w", engine.ErrNotFound)
				w.engine.set("the registry lacks the image", func() { w.engine.faults["pull"] = slices.Repeat([]error{unknown}, 2000) })
				w.state.accept(accepted(rev2, shop("2", 3), w.state.view.Deployments["shop"]))
				w.advance(24 * time.Hour)
				if n := w.log.count("pull web:2"); n > 50 {
					t.Errorf("%d pulls in a day", n)
				}

				w.engine.set("the registry has the image", func() { w.engine.faults["pull"] = nil })
				reports = nil
				request(w)
				w.advance(10 * time.Second)
				if len(reports) == 0 || reports[0].Unknown != nil || reports[len(reports)-1].Missing != nil {
					t.Errorf("reports after the request: %+v", reports)
				}
			})
		})
	}
}
