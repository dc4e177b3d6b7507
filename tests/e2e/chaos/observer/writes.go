package observer

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// ledger maps positions in the store to the records that were acknowledged with them.
type ledger map[int]string

// add records an acknowledged write. It returns a violation if the position was acknowledged before.
func (l ledger) add(position int, record string) (violations []string) {
	if other, taken := l[position]; taken {
		violations = append(violations, fmt.Sprintf("second writer or lost write: the store acknowledged both %s and %s at position %d", other, record, position))
	}
	l[position] = record
	return violations
}

// missing returns the sorted positions whose acknowledged record is not in stored.
func (l ledger) missing(stored []string) (positions []int) {
	for position, record := range l {
		if position < 0 || position >= len(stored) || stored[position] != record {
			positions = append(positions, position)
		}
	}
	slices.Sort(positions)
	return positions
}

// VerifyWrites reads the store through every node, and reports a violation if an acknowledged write
// is missing. It returns the number of writes that it checked, or an error if a read fails.
func (o *Observer) VerifyWrites(ctx context.Context) (int, error) {
	o.mu.Lock()
	acknowledged := maps.Clone(o.writes)
	o.mu.Unlock()
	for _, m := range o.nodes {
		text, err := o.send(ctx, m, Store, http.MethodGet, "/records", "", "records\n")
		if err != nil {
			return 0, fmt.Errorf("read the store through %s: %w", m.Name, err)
		}
		if lost := acknowledged.missing(strings.Split(text, "\n")); len(lost) > 0 {
			o.mu.Lock()
			o.report(fmt.Sprintf("lost writes: the store, read through %s, is missing %d of %d acknowledged writes; the first is %s at position %d",
				m.Name, len(lost), len(acknowledged), acknowledged[lost[0]], lost[0]))
			o.mu.Unlock()
			break
		}
	}
	return len(acknowledged), nil
}
