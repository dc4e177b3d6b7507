package mesh

import "github.com/jaco-sh/jaco/cluster/edgestate"

// Build returns the results of buildHost and BuildDNS as one plan.
func Build(state *edgestate.State, local Local) (Plan, error) {
	plan, err := buildHost(state, local)
	if err != nil {
		return Plan{}, err
	}
	plan.DNS = BuildDNS(state, local)
	return plan, nil
}
