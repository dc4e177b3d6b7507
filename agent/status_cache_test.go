package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// versionedSnapshot is a fakeSnapshot whose statuses have a version.
type versionedSnapshot struct {
	fakeSnapshot
	version cluster.Version
}

func (s versionedSnapshot) DeploymentStatusesVersion() cluster.Version { return s.version }

func TestStatusCacheFollowsTheVersion(t *testing.T) {
	var cache statusCache
	view := new(verified.View)
	for _, name := range []string{"shop", "blog"} {
		statuses := []cluster.DeploymentStatus{{Name: name}}
		state, err := cluster.NewMemoryState(cluster.Records{Deployments: statuses}, 1, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		snapshot := versionedSnapshot{fakeSnapshot{statuses: statuses}, state.Read().DeploymentStatusesVersion()}
		if got := cache.read(snapshot); len(got) != 1 || got[0].Name != name || cache.view != nil {
			t.Fatalf("after a change: statuses %+v, view %p", got, cache.view)
		}
		cache.setView(view)
		if cache.read(snapshot); cache.view != view {
			t.Error("the statuses were read again, although their version is the same")
		}
	}
}
