package claimcheck

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// SecondWriters finds the privileges that JACO must not advise, because the verified.DataGate would hold the deployment that
// uses them. The verifier, the plan and --patch use it.
type SecondWriters struct {
	Environments []string // of the cluster
	// Others holds the valid deployments by name.
	Others map[string]*desired.Deployment
}

// Conflicts returns the conflicts of d at the storage for which it has no privilege.
func (w SecondWriters) Conflicts(d *desired.Deployment, granted []string) (found []verified.WriteConflict) {
	for _, name := range slices.Sorted(maps.Keys(w.Others)) {
		for _, c := range verified.DeploymentConflicts(w.Environments, &desired.Cluster{}, d, w.Others[name]) {
			isListed := slices.ContainsFunc(found, func(o verified.WriteConflict) bool { return o.Own.Storage == c.Own.Storage })
			if !isListed && d.MissingMount(c.Own.Volume, c.Own.HostPath, granted) != nil {
				found = append(found, c)
			}
		}
	}
	return found
}

// Problems returns the refusals of d for its conflicts, or nil.
func (w SecondWriters) Problems(d *desired.Deployment, granted []string) (problems desired.Problems) {
	for _, c := range w.Conflicts(d, granted) {
		need := d.MissingMount(c.Own.Volume, c.Own.HostPath, granted)
		problems = append(problems, desired.Problem{
			File:  need.File,
			Line:  need.Line,
			Field: need.Field,
			Message: fmt.Sprintf("refused: %s keeps its data in %q, and a second writer can destroy that data; give this service a volume of its own",
				c.OtherName(w.Environments), c.Other.Location()),
		})
	}
	return problems
}
