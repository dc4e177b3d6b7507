package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestRecordWithoutDetailedCode checks that the scheduler records a detailed code, but does not rewrite a record of
// release 0.4 to add the code.
func TestRecordWithoutDetailedCode(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1, needs("db", desired.Started)))
	m.plan()
	m.plan()
	record := m.services["shop/web"]
	if record.ReasonCode != cluster.ServiceDependency {
		t.Errorf("a new record has the code %q", record.ReasonCode)
	}
	record.ReasonCode = cluster.ServiceOther
	m.plan()
	if record.ReasonCode != cluster.ServiceOther {
		t.Errorf("the old record was rewritten with the code %q", record.ReasonCode)
	}
	if got := Health(m.input())[0]; got.Code != status.CodeDependency {
		t.Errorf("the deployment has the code %q for %q", got.Code, got.Reason)
	}
}
