package edgestate

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// authDeployments returns the value of State.AuthDeployments.
func authDeployments(v *verified.View) (names []string) {
	for name, a := range v.Deployments {
		for i := 0; a.Desired != nil && i < len(a.Desired.Routes); i++ {
			if auth := a.Desired.Routes[i].Auth; auth != nil && auth.Forward != nil {
				names = append(names, cmp.Or(auth.Forward.Deployment, name))
			}
		}
	}
	if names == nil {
		return nil
	}
	// An auth service can also be a reverse proxy, which no route names in its login.
	names = append(names, deploymentsWith(v, hasAuthImage)...)
	slices.Sort(names)
	return slices.Compact(names)
}

func hasAuthImage(d *desired.Deployment) bool {
	isKnown := func(s desired.Service) bool { return desired.IsKnownAuthImage(s.Container.Image) }
	return slices.ContainsFunc(d.Services, isKnown)
}
