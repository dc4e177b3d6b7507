package reposync

import (
	"errors"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

func TestCheckRecorded(t *testing.T) {
	created := time.Date(2026, 3, 1, 12, 0, 0, 500, time.UTC)
	recovered := created.Add(time.Hour)
	for _, tt := range []struct {
		what           string
		from, signed   time.Time
		earlier        bool
		valid, ignored bool
	}{
		{what: "in the second of the creation", signed: created.Truncate(time.Second), valid: true},
		{what: "for an earlier cluster", signed: created.Add(-time.Minute), ignored: true},
		{what: "before a recovery", from: recovered, signed: recovered.Add(-time.Minute), ignored: true},
		{what: "after a recovery", from: recovered, signed: recovered.Add(time.Minute), valid: true},
		{what: "by a fast clock before a recovery", from: recovered, signed: recovered.Add(time.Minute), earlier: true},
		{what: "during an election", signed: recovered, earlier: true, valid: true},
		{what: "after a recovery with a wrong clock", from: recovered.AddDate(1, 0, 0), signed: recovered, valid: true},
	} {
		state, err := cluster.NewMemoryState(cluster.Records{Meta: cluster.Meta{Format: cluster.FormatNewest, InitializedAt: created, ActionsFrom: tt.from}}, 1, created)
		if err != nil {
			t.Fatal(err)
		}
		err = checkRecorded(state.Read(), tt.signed, recovered.Add(2*time.Minute), tt.earlier)
		if (err == nil) != tt.valid || errors.Is(err, errPredates) != tt.ignored {
			t.Errorf("a tag signed %s: %v", tt.what, err)
		}
	}
}
