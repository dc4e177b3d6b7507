package edgestate

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// AuthServices describes the deployments that run an auth service.
type AuthServices struct {
	// InUse is set if a route has forward auth.
	InUse bool `json:"in_use"`
	// OnlyDeployment names the deployment of the first environment that runs an auth service, unless several do.
	OnlyDeployment string `json:"only_deployment,omitempty"`
}

func authServices(v *verified.View) AuthServices {
	names := authDeployments(v)
	services := AuthServices{InUse: len(names) > 0}
	names = slices.DeleteFunc(names, func(name string) bool {
		folder, _ := v.Locate(name)
		return folder != name
	})
	if len(names) == 1 {
		services.OnlyDeployment = names[0]
	}
	return services
}

// authDeployments returns the deployments that run an auth service, or nil if no route has forward auth.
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
