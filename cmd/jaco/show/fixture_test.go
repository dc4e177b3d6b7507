package show

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

// convergedStatus returns the status of a cluster whose deployments are synced and healthy.
func convergedStatus() *status.Status {
	st := &status.Status{Sync: status.Sync{State: cluster.SyncSynced, Head: commitB, Accepted: commitB}}
	for _, name := range []string{"blog", "shop"} {
		st.Deployments = append(st.Deployments, status.Deployment{
			Name: name, Revision: commitB, Target: commitB, Sync: status.AxisSynced, Health: status.HealthHealthy,
		})
	}
	outcomes.Derive(st)
	return st
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Commits of the fake cluster.
var (
	commitA = strings.Repeat("a1", 20)
	commitB = strings.Repeat("b2", 20)
	commitC = strings.Repeat("c3", 20)
)
