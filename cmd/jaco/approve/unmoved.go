package approve

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// unmovedNotes returns a note for each service of a deployment that stays with its data, although the rollback from one
// revision to another undoes the choice of its node. A revision is nil if it does not compile.
func unmovedNotes(deployment string, from, back *desired.Deployment, paths []status.HostPath) (notes []string) {
	if from == nil || back == nil {
		return nil
	}
	for i := range back.Services {
		old := &back.Services[i]
		now := from.Service(old.Name)
		if now == nil || now.Mode == desired.Global || verified.NamedNode(from, now) == verified.NamedNode(back, old) {
			continue
		}
		isWriter := func(slot string) bool { return strings.HasPrefix(slot, deployment+"/"+old.Name+".") }
		hasPath := func(h status.HostPath) bool {
			return h.State == status.HostPathLive && slices.ContainsFunc(h.Writers, isWriter)
		}
		if len(verified.VolumesOf(from, now)) > 0 || slices.ContainsFunc(paths, hasPath) {
			notes = append(notes, fmt.Sprintf("The rollback does not move %s back: the service stays on the node that has its data now. "+
				"To move it, name the other node in a commit.", old.Name))
		}
	}
	return notes
}
