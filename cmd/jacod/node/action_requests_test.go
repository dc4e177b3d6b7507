package node

import (
	"errors"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

func TestCheckActionTime(t *testing.T) {
	created := time.Date(2026, 3, 1, 12, 0, 0, 500, time.UTC)
	recovered := created.Add(time.Hour)
	for _, tt := range []struct {
		what           string
		format         uint32
		from, signed   time.Time
		earlier        bool
		valid, ignored bool
	}{
		{what: "in the second of the creation", format: cluster.FormatDelivery, signed: created.Truncate(time.Second), valid: true},
		{what: "for an earlier cluster", format: cluster.FormatDelivery, signed: created.Add(-time.Minute), ignored: true},
		{what: "before the upgrade is complete", format: cluster.FormatServing, signed: recovered},
		{what: "before a recovery", format: cluster.FormatDelivery, from: recovered, signed: recovered.Add(-time.Minute), ignored: true},
		{what: "after a recovery", format: cluster.FormatDelivery, from: recovered, signed: recovered.Add(time.Minute), valid: true},
		{what: "by a fast clock before a recovery", format: cluster.FormatDelivery, from: recovered, signed: recovered.Add(time.Minute), earlier: true},
		{what: "during an election", format: cluster.FormatDelivery, signed: recovered, earlier: true, valid: true},
		{what: "after a recovery with a wrong clock", format: cluster.FormatDelivery, from: recovered.AddDate(1, 0, 0), signed: recovered, valid: true},
	} {
		state, err := cluster.NewMemoryState(cluster.Records{Meta: cluster.Meta{Format: tt.format, InitializedAt: created, ActionsFrom: tt.from}}, 1, created)
		if err != nil {
			t.Fatal(err)
		}
		err = checkActionTime(state.Read(), tt.signed, recovered.Add(2*time.Minute), tt.earlier)
		if (err == nil) != tt.valid || errors.Is(err, errPredates) != tt.ignored {
			t.Errorf("a tag signed %s: %v", tt.what, err)
		}
	}
}
