package diagnosis

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// dataOwners returns the sorted names of the deployments whose volumes or host paths may hold a deployment's data.
// Besides the deployment itself, these are the deployments without HTTP routes that share a network with it, such as
// a separate database. The view may be nil.
func dataOwners(view *verified.View, deployment string) (names []string) {
	if view == nil || view.Deployments[deployment] == nil || view.Deployments[deployment].Desired == nil {
		return []string{deployment}
	}
	own := view.Deployments[deployment].Desired
	for name, other := range view.Deployments {
		if other.Desired == nil {
			continue
		}
		isRelated := name == deployment || isBackendOf(other.Desired, own)
		if isRelated && hasData(other.Desired) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// isBackendOf reports whether a deployment has no HTTP route, and shares a network with the deployment client.
func isBackendOf(d, client *desired.Deployment) bool {
	if slices.ContainsFunc(d.Routes, func(r desired.Route) bool { return r.Domain != "" }) {
		return false
	}
	for _, network := range client.Networks {
		isSame := func(n desired.Network) bool { return n.Engine == network.Engine }
		if network.Engine != "" && slices.ContainsFunc(d.Networks, isSame) {
			return true
		}
	}
	return false
}

// hasData reports whether a service of the deployment has a writable volume or host path.
func hasData(d *desired.Deployment) bool {
	for i := range d.Services {
		if len(verified.DataMounts(d, &d.Services[i])) > 0 {
			return true
		}
	}
	return false
}
