package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

func TestIncomingReplicaNeedsItsHostPath(t *testing.T) {
	inWorld(t, "", func(w *world) {
		var last liveness.PrefetchStatus
		w.coming = func(beat *liveness.PrefetchStatus) { last = *beat }
		paths := w.restartWithPaths()
		d := shop("2", 1)
		withBind(desired.Mount{Source: "/srv/web.conf", ReadOnly: true})(d)
		w.state.accept(accepted(rev2, d, w.state.view.Deployments["shop"]))
		w.state.mu.Lock()
		w.state.arriving = []cluster.Service{{Deployment: "shop", Name: "web", Rollout: cluster.Rollout{SpecHash: "hash-2"}}}
		w.state.changedLocked()
		w.state.mu.Unlock()
		w.advance(time.Hour)
		if !strings.Contains(last.Unmet["shop/web"], "service web needs host path /srv/web.conf") {
			t.Errorf("without the file, the node reports %+v", last)
		}
		paths.Store("/srv/web.conf", true)
		w.advance(2 * mountRetryDelay)
		if len(last.Unmet) > 0 || len(last.Here) != 1 {
			t.Errorf("with the file, the node reports %+v", last)
		}
	})
}
