package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestDetailedCodeNeedsNewFormat checks that older nodes never receive a detailed code, and that an upgrade
// rewrites no record to add one.
func TestDetailedCodeNeedsNewFormat(t *testing.T) {
	for format, want := range map[uint32]cluster.ServiceReason{
		cluster.FormatRelease4: cluster.ServiceOther, cluster.FormatRelease5: cluster.ServiceDependency,
	} {
		m := newSim(t, "n1")
		m.volumes.format = format
		web := svc("web", "v1", 1)
		web.DependsOn = []desired.Dependency{{Service: "db", Condition: desired.Started, Required: true}}
		m.accept("shop", web)
		m.plan()
		m.plan()
		m.volumes.format = cluster.FormatRelease5
		m.plan()
		if got := m.services["shop/web"].ReasonCode; got != want {
			t.Errorf("format %d: the record has the code %q, want %q", format, got, want)
		}
		if got := Health(m.input())[0]; got.Code != status.CodeDependency {
			t.Errorf("format %d: the deployment has the code %q for %q", format, got.Code, got.Reason)
		}
	}
}
