package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

func TestHealthIsMeasuredAtTheIngress(t *testing.T) {
	passwords := func(partial bool) *edgestate.MeshStatus {
		return &edgestate.MeshStatus{Ingress: &edgestate.IngressStatus{
			PasswordProblems: []edgestate.PasswordProblem{{Deployment: "shop", Secret: "users", Reason: "line 2", Partial: partial}},
		}}
	}
	for name, test := range map[string]struct {
		beat            liveness.Heartbeat
		reason, warning string
	}{
		"a node is catching up":          {beat: liveness.Heartbeat{Claim: 4}},
		"a full disk after the revision": {beat: liveness.Heartbeat{Claim: 5, Fault: "no space"}},
		"a full disk before it":          {beat: liveness.Heartbeat{Claim: 4, Fault: "no space"}, reason: "ingress node node-2 has missed the latest change"},
		"an unusable password file":      {beat: liveness.Heartbeat{Mesh: passwords(false)}, reason: "the password file users of deployment shop is unusable"},
		"one bad line in it":             {beat: liveness.Heartbeat{Mesh: passwords(true)}, warning: "some users in the password file users of deployment shop cannot log in: line 2"},
	} {
		test.beat.Format = cluster.FormatNewest
		in := loginInput(t, cluster.FormatNewest, "v2", test.beat)
		in.View.Deployments["shop"].Claim = 5
		in.Health = map[string]DeploymentHealth{"shop": {Health: HealthHealthy}}
		st := Build(in)
		if d := st.Deployments[0]; (d.Health == HealthHealthy) != (test.reason == "") || !strings.Contains(d.Reason, test.reason) {
			t.Errorf("%s: shop is %s: %s", name, d.Health, d.Reason)
		}
		if test.warning != "" && !slices.Contains(st.Cluster.Warnings, test.warning) {
			t.Errorf("%s: the warnings are %q", name, st.Cluster.Warnings)
		}
	}
}
