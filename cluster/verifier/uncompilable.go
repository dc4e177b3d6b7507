package verifier

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
)

// uncompilableRevisions returns the value of View.Uncompilable, given the compiled content of the record's revisions.
func uncompilableRevisions(record *Record, known map[contentKey]*compiled) []verified.UncompilableRevision {
	var found []verified.UncompilableRevision
	for _, name := range slices.Sorted(maps.Keys(record.Units)) {
		unit := record.Units[name]
		for _, pin := range unit.pins() {
			if result := known[pin.key(name)]; result != nil && result.invalid != nil {
				found = append(found, verified.UncompilableRevision{
					Unit:     name,
					Revision: pin.Revision,
					IsNewest: pin == unit.Active,
					Reason:   result.invalid.Error(),
				})
			}
		}
	}
	return found
}
