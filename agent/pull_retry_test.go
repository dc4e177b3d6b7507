package agent

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// refusingRegistry is an engine on which every pull fails.
type refusingRegistry struct {
	engine.Engine
	err error
}

func (r refusingRegistry) Pull(context.Context, string, *engine.Account) error { return r.err }

func TestFailedPullHasReasonCode(t *testing.T) {
	for phase, err := range map[cluster.Phase]error{cluster.Failed: fmt.Errorf("denied: %w", engine.ErrNotFound), cluster.Preparing: errors.New("unauthorized")} {
		inWorld(t, "", func(w *world) {
			w.kill()
			w.wrap = func(e engine.Engine) engine.Engine { return refusingRegistry{e, err} }
			w.start()
			w.state.accept(accepted(rev1, shop("2", 1), nil))
			r := replica("r1", cluster.Assigned)
			r.SpecHash = "hash-2"
			w.state.assign(r)
			w.advance(time.Minute)
			if got := w.state.get("r1"); got.Phase != phase || got.Code() != cluster.ReplicaPullFailed {
				t.Errorf("%v: the replica is %s with code %q, want %s with a failed pull", err, got.Phase, got.Code(), phase)
			}
		})
	}
}

// The scheduler may stop a replica as soon as it retries a revision, so the node must already report
// the revision's image as missing.
func TestImageIsPrefetchedBeforeRetry(t *testing.T) {
	view := accepted(rev2, shop("2", 1), accepted(rev1, shop("1", 1), nil).Deployments["shop"])
	deps := MemoryDeps()
	manager := images.New(images.Deps{Engine: refusingRegistry{}, Views: &fakeState{view: view}, Pulled: deps.Pulled, SpecImages: deps.SpecImages}, images.Config{})
	in := &input{view: view, imageKey: manager.Key, assigned: []cluster.Replica{replica("r1", cluster.Running)}, deployments: []cluster.DeploymentStatus{
		{Name: "shop", Converged: rev1, RolledBack: rev2, FailedService: "web", PullCredentials: view.PullCredentials("web:2")},
	}}
	if wanted := in.imagesToPrefetch(); len(wanted) != 0 {
		t.Errorf("prefetches with the old credentials: %v, want none", wanted)
	}
	view.Cluster.Registries = []desired.Registry{{Prefix: "docker.io", Username: "deploy", Password: "new"}}
	if _, wanted := in.imagesToPrefetch()[manager.Key("shop", rev2, &view.Deployments["shop"].Desired.Services[0])]; !wanted {
		t.Errorf("prefetches with new credentials: %v, want web:2", in.imagesToPrefetch())
	}
}
