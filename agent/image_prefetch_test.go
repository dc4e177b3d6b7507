package agent

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

// TestPrefetchForUpdate checks that the next image is prefetched while the old replica runs, that
// failures are reported to the leader, and that the new replica does not pull again.
func TestPrefetchForUpdate(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.kill()
		var said []liveness.PrefetchStatus
		w.coming = func(beat *liveness.PrefetchStatus) { said = append(said, *beat) }
		w.start()
		w.state.assign(assigned("a")...)
		w.advance(time.Second)

		w.engine.set("the registry fails once", func() { w.engine.faults["pull"] = []error{errors.New("manifest unknown")} })
		next := accepted(rev2, shop("2", 3), w.state.view.Deployments["shop"])
		next.Claim, next.ClaimIndex = 2, 7
		w.state.accept(next)
		w.advance(time.Minute)
		w.expect("a=Running")
		const none = liveness.AcceptedNone
		want := []liveness.PrefetchStatus{
			{Accepted: none}, {Claim: 2, Accepted: 7, Missing: map[string]string{"web:2": ""}},
			{Claim: 2, Accepted: 7, Missing: map[string]string{"web:2": "pull web:2: manifest unknown"}}, {Claim: 2, Accepted: 7},
		}
		if diff := cmp.Diff(want, said); diff != "" {
			t.Errorf("prefetch reports (-want +got):\n%s\n%s", diff, w.log)
		}

		w.state.stop("a")
		copier := assigned("a", "b")[1]
		copier.SpecHash = "hash-2"
		w.state.assign(copier)
		w.advance(time.Minute)
		w.expect("a=Stopped b=Running")
		if n := w.log.count("pull web:2"); n != 2 {
			t.Errorf("the image was pulled %d times, want 2:\n%s", n, w.log)
		}
	})
}

// TestPrefetchForMove checks that the image of an incoming replica is prefetched, and then reported
// as present.
func TestPrefetchForMove(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.kill()
		var said []liveness.PrefetchStatus
		w.coming = func(beat *liveness.PrefetchStatus) { said = append(said, *beat) }
		w.start()
		w.advance(time.Second)
		arrive := func(services ...cluster.Service) {
			w.state.mu.Lock()
			defer w.state.mu.Unlock()
			w.state.arriving = services
			w.state.changedLocked()
		}
		arrive(cluster.Service{Deployment: "shop", Name: "web", Rollout: cluster.Rollout{SpecHash: "hash-1"}},
			cluster.Service{Deployment: "shop", Name: "web", Rollout: cluster.Rollout{SpecHash: "unsigned"}},
			cluster.Service{Deployment: "other", Name: "web"})
		w.advance(time.Minute)
		arrive()
		w.advance(time.Second)
		claim := w.state.view.Claim
		want := []liveness.PrefetchStatus{{}, {Missing: map[string]string{"web:1": ""}}, {Here: []string{"web:1"}}, {}}
		for i := range want {
			want[i].Claim, want[i].Accepted = claim, liveness.AcceptedNone
		}
		if diff := cmp.Diff(want, said); diff != "" {
			t.Errorf("prefetch reports (-want +got):\n%s\n%s", diff, w.log)
		}
	})
}

// TestLateImage starts an update's replica beside the old replica, half a minute before the registry has its image.
func TestLateImage(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.engine.set("the registry lacks it", func() {
			w.engine.faults["pull"] = slices.Repeat([]error{engine.ErrNotFound}, 100)
		})
		w.state.accept(accepted(rev2, shop("2", 3), w.state.view.Deployments["shop"]))
		next := assigned("a", "b")[1]
		next.SpecHash = "hash-2"
		next.Revision = rev2
		w.state.assign(next)
		w.advance(30 * time.Second)
		w.expect("a=Running b=Preparing")
		w.engine.set("the registry has it", func() { w.engine.faults["pull"] = nil })
		w.advance(20 * time.Second)
		w.expect("a=Running b=Running")
	})
}

// TestUnknownImage checks that after two minutes of "not found" responses, an image is reported as unknown
// and its replica fails. An unreachable registry is retried forever.
func TestUnknownImage(t *testing.T) {
	for name, test := range map[string]struct {
		answer  error
		unknown []string
		phase   string
	}{
		"unknown": {fmt.Errorf("manifest unknown: %w", engine.ErrNotFound), []string{"web:2"}, "Failed"},
		"silent":  {errors.New("i/o timeout"), nil, "Preparing"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.kill()
				var said []liveness.PrefetchStatus
				w.coming = func(beat *liveness.PrefetchStatus) { said = append(said, *beat) }
				w.start()
				w.state.assign(assigned("a")...)
				w.advance(time.Second)
				w.engine.set("the registry: "+name, func() { w.engine.faults["pull"] = slices.Repeat([]error{test.answer}, 100) })
				w.state.accept(accepted(rev2, shop("2", 3), w.state.view.Deployments["shop"]))
				w.advance(3 * time.Minute)
				first := slices.IndexFunc(said, func(b liveness.PrefetchStatus) bool { return b.Missing["web:2"] != "" })
				if first < 0 || said[first].Unknown != nil || !slices.Equal(said[len(said)-1].Unknown, test.unknown) {
					t.Errorf("unexpected prefetch reports: %+v", said)
				}
				copier := assigned("a", "b")[1]
				copier.SpecHash = "hash-2"
				w.state.assign(copier)
				w.advance(10 * time.Second)
				w.expect("a=Running b=" + test.phase)

				w.engine.set("the registry has it", func() { w.engine.faults["pull"] = nil })
				w.advance(2 * time.Minute)
				if last := said[len(said)-1]; last.Missing != nil || last.Unknown != nil {
					t.Errorf("report after the pull succeeded: %+v", last)
				}
			})
		})
	}
}
