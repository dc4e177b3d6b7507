package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// TestOldHoldKeepsItsBytes decodes each combination of the fields that held a hold before FormatRelease7. Snapshots
// encode the result again, and must stay readable for older versions.
func TestOldHoldKeepsItsBytes(t *testing.T) {
	revision := signing.Hash{2}
	fields := []func(*jacov1.DeploymentStatus){
		func(m *jacov1.DeploymentStatus) { m.TakenBack = revision[:] },
		func(m *jacov1.DeploymentStatus) { m.Failure = "would start empty" },
		func(m *jacov1.DeploymentStatus) { m.FailedService = "db" },
		func(m *jacov1.DeploymentStatus) { m.FailedReplica = "replica" },
		func(m *jacov1.DeploymentStatus) { m.OnRequest = true },
		func(m *jacov1.DeploymentStatus) { m.Awaits = []string{"jaco_shop_data"} },
	}
	for combination := range 1 << len(fields) {
		stored := &jacov1.DeploymentStatus{Name: "shop"}
		for i, set := range fields {
			if combination>>i&1 == 1 {
				set(stored)
			}
		}
		decoded := (&decoder{}).deployment(stored)
		if encoded := (&encoder{}).deployment(decoded); !proto.Equal(encoded, stored) {
			t.Errorf("%v is encoded again as %v", stored, encoded)
		}
		wasHeld := len(stored.GetTakenBack()) > 0 && len(stored.GetAwaits()) > 0 && !stored.GetOnRequest()
		if isHeld := decoded.Hold.Revision == revision && decoded.RolledBack.IsZero(); isHeld != wasHeld {
			t.Errorf("%v is decoded as %+v", stored, decoded)
		}
	}
}

func TestHoldBesideARollback(t *testing.T) {
	failed, held := signing.Hash{2}, signing.Hash{3}
	awaits := []string{"jaco_shop_data"}
	hold := Hold{Revision: held, Reason: "db: would start empty", NeedsCommit: "db", Awaits: awaits}
	for name, status := range map[string]DeploymentStatus{
		"after a failure":    {RolledBack: failed, Failure: "web: exited", FailedService: "web", FailedReplica: "replica", Hold: hold},
		"after a tag":        {RolledBack: failed, OnRequest: true, Hold: hold},
		"without a revision": {RolledBack: failed, Hold: Hold{Awaits: awaits}},
		"without a rollback": {Hold: hold},
	} {
		if diff := cmp.Diff(status, (&decoder{}).deployment((&encoder{}).deployment(status))); diff != "" {
			t.Errorf("%s: the log returns (-want +got):\n%s", name, diff)
		}
	}
}
