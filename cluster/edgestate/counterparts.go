package edgestate

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
)

// Counterpart is the deployment of a folder in a further environment, such as shop--staging for shop.
type Counterpart struct {
	Environment string `json:"environment"`
	Folder      string `json:"folder"`
	Deployment  string `json:"deployment"`
}

// counterparts returns the value of State.Counterparts. It includes deployments that are invalid, because their clients must
// not fall back to production. The previous State may be nil.
func counterparts(accepted *verified.View, previous *State) (all []Counterpart) {
	if accepted.TrustUnreadable && previous != nil {
		return previous.Counterparts
	}
	if !accepted.NamesInEnvironment || len(accepted.Environments) < 2 {
		return nil
	}
	for name := range accepted.Deployments {
		if folder, environment := accepted.Locate(name); folder != name {
			all = append(all, Counterpart{environment, folder, name})
		}
	}
	slices.SortFunc(all, func(a, b Counterpart) int { return cmp.Compare(a.Deployment, b.Deployment) })
	return all
}
