package node

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

func TestRouteFaultIsRecordedOnceConfirmed(t *testing.T) {
	var w routeWatch
	var now time.Time
	requests := cluster.ServingFault{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "web"}}
	recorded := []cluster.ServingFault{requests}
	fault := func(message string) map[string]status.Warning {
		return map[string]status.Warning{"shop": {Code: status.CodeIngressNotReady, Message: message}}
	}
	if changes, isComplete := w.changes(recorded, fault("first"), now); !changes.IsEmpty() || isComplete {
		t.Fatalf("the first assessment gives %+v, complete: %t", changes, isComplete)
	}
	changes, isComplete := w.changes(recorded, fault("second"), now)
	if len(changes.Begun) != 1 || changes.Begun[0].Reason != "second" || !isComplete {
		t.Fatalf("the second assessment gives %+v, complete: %t", changes, isComplete)
	}
	recorded = append(recorded, changes.Begun...)
	if changes, _ := w.changes(recorded, fault("third"), now); !changes.IsEmpty() {
		t.Errorf("another text of the same fault gives %+v", changes)
	}
	if changes, _ := w.changes(recorded, nil, now); !slices.Equal(changes.Ended, recorded[1:]) {
		t.Errorf("the recovery gives %+v", changes)
	}
}
