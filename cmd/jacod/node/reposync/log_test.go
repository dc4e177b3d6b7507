package reposync

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/signing"
)

func TestNewEvents(t *testing.T) {
	invalid := func(tree byte) verifier.UnitRecord {
		return verifier.UnitRecord{Invalid: &verifier.InvalidPin{Revision: signing.Hash{tree}, Tree: signing.Hash{tree}, Reason: fmt.Sprint("reason ", tree)}}
	}
	waiting := func(unit string, revision byte) signing.Pending {
		return signing.Pending{Unit: unit, Revision: signing.Hash{revision}, Reason: "needs bob"}
	}
	invalidEvent := func(unit string, tree byte) cluster.Event {
		return cluster.Event{Type: cluster.EventInvalid, Deployment: unit, Revision: signing.Hash{tree}, Message: fmt.Sprint("reason ", tree)}
	}
	waitEvent := func(unit string, revision byte) cluster.Event {
		return cluster.Event{Type: cluster.EventAwaitingApproval, Deployment: unit, Revision: signing.Hash{revision}, Message: "needs bob"}
	}
	active := func(reason string) verifier.UnitRecord {
		pin := &verifier.Pin{Revision: signing.Hash{7}}
		if reason != "" {
			pin.Standing = &verifier.Standing{Outdated: true, Reason: reason}
		}
		return verifier.UnitRecord{Active: pin}
	}
	outdatedEvent := cluster.Event{Type: cluster.EventPolicyOutdated, Deployment: "shop", Revision: signing.Hash{7}, Message: "1 of 2 approvals"}
	type units = map[string]verifier.UnitRecord
	for _, test := range []struct {
		name          string
		before, after verifier.Record
		want          []cluster.Event
	}{
		{"nothing", verifier.Record{}, verifier.Record{Units: units{"shop": {}}}, nil},
		{"invalid at first sight", verifier.Record{}, verifier.Record{Units: units{"shop": invalid(1)}}, []cluster.Event{invalidEvent("shop", 1)}},
		{"invalid as before", verifier.Record{Units: units{"shop": invalid(1)}}, verifier.Record{Units: units{"shop": invalid(1)}}, nil},
		{"invalid otherwise", verifier.Record{Units: units{"shop": invalid(1)}}, verifier.Record{Units: units{"shop": invalid(2)}}, []cluster.Event{invalidEvent("shop", 2)}},
		{"mended", verifier.Record{Units: units{"shop": invalid(1)}}, verifier.Record{Units: units{"shop": {}}}, nil},
		{"in order", verifier.Record{}, verifier.Record{Units: units{"c": invalid(3), "a": invalid(1), "b": invalid(2)}},
			[]cluster.Event{invalidEvent("a", 1), invalidEvent("b", 2), invalidEvent("c", 3)}},
		{"outdated", verifier.Record{Units: units{"shop": active("")}}, verifier.Record{Units: units{"shop": active("1 of 2 approvals")}}, []cluster.Event{outdatedEvent}},
		{"outdated as before", verifier.Record{Units: units{"shop": active("x")}}, verifier.Record{Units: units{"shop": active("x")}}, nil},
		{"good again", verifier.Record{Units: units{"shop": active("x")}}, verifier.Record{Units: units{"shop": active("")}}, nil},
		{"waits", verifier.Record{}, verifier.Record{Pending: []signing.Pending{waiting("shop", 1)}}, []cluster.Event{waitEvent("shop", 1)}},
		{"waits as before", verifier.Record{Pending: []signing.Pending{waiting("shop", 1)}}, verifier.Record{Pending: []signing.Pending{waiting("shop", 1)}}, nil},
		{"waits with more", verifier.Record{Pending: []signing.Pending{waiting("shop", 1)}},
			verifier.Record{Pending: []signing.Pending{waiting("blog", 2), waiting("shop", 2)}}, []cluster.Event{waitEvent("blog", 2), waitEvent("shop", 2)}},
		{"signed", verifier.Record{Pending: []signing.Pending{waiting("shop", 1)}}, verifier.Record{}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			for range 5 { // the result must not depend on map order
				if diff := cmp.Diff(test.want, newEvents(&test.before, &test.after)); diff != "" {
					t.Fatalf("events (-want +got):\n%s", diff)
				}
			}
		})
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
