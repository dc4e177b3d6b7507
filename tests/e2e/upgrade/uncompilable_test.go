package upgrade

import (
	"maps"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestUncompilableRevision requests an upgrade while a revision runs that only the previous release accepts.
// The trial must fail and name the file. The test then follows the advice.
func TestUncompilableRevision(t *testing.T) {
	stage.Full(t)
	old, present := buildRelease(t, rig.PreviousRelease), presentRelease(t)
	f := newRolling(t, old, 1)
	f.Deploy(f.shop("    shm_size: '1048576.5'\n"))
	f.Settle(settleTime)
	running := f.Started("shop")
	program := rig.Must[[]byte](t)(os.ReadFile(present.jacod))
	base := serve(t, f.Cluster, map[string][]byte{"/" + present.version + "/jacod-" + runtime.GOARCH: program})
	request := clusterFile(base, present.version, program)

	f.Commit(map[string]string{"cluster.yaml": request})
	f.Push()
	f.Eventually(rolloutTimeout, "the trial to fail", func(st *status.Status) (bool, string) {
		n := stage.Node(st, "n1")
		return n != nil && n.Version == old.version && strings.Contains(n.Reason, stage.Path("shop")), summary(st)
	})
	t.Log(f.Any().Jaco("status", "nodes"))
	if now := f.Started("shop"); !maps.Equal(now, running) {
		t.Errorf("the trial replaced containers: %q became %q", running, now)
	}

	corrected := f.shop("    shm_size: 1048576\n")
	corrected["cluster.yaml"] = strings.Replace(request, "version: "+present.version, "version: "+old.version, 1)
	f.Deploy(corrected)
	f.Commit(map[string]string{"cluster.yaml": request})
	f.Push()
	f.Any().Jaco("status", "--wait", "--timeout", upgradeTime.String())
	f.waitUntilAllServe(present)
}
