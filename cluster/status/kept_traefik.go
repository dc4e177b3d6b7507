package status

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// dropTraefikNotes removes the notes about Traefik's labels if a deployment of the view runs Traefik, which reads them.
func dropTraefikNotes(view *verified.View, deployments []Deployment) {
	if view == nil || !runsTraefik(view) {
		return
	}
	for i := range deployments {
		a := view.Deployments[deployments[i].Name]
		if a == nil || a.Desired == nil {
			continue
		}
		deployments[i].Ignored = slices.DeleteFunc(deployments[i].Ignored, func(f IgnoredField) bool {
			return !f.Warning && slices.ContainsFunc(a.Desired.Services, func(s desired.Service) bool {
				return strings.HasPrefix(f.Field, "services."+s.Name+".labels") && s.BehindTraefik()
			})
		})
	}
}

func runsTraefik(view *verified.View) bool {
	for _, a := range view.Deployments {
		if a.Desired != nil && slices.ContainsFunc(a.Desired.Services, func(s desired.Service) bool { return s.RunsTraefik() }) {
			return true
		}
	}
	return false
}
