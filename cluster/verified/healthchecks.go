package verified

import (
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// SpecToTry returns the spec of a replica's service in the revision that should run, if it differs from the replica's
// spec only in its healthcheck. Otherwise it returns nil. The replica's node tries that check, and the replica gets
// the spec without a new container if the check passes.
func (v *View) SpecToTry(r *cluster.Replica, running *Accepted) *desired.Service {
	if running == nil || running.Desired == nil {
		return nil
	}
	next := running.Desired.Service(r.Service)
	if next == nil || next.Container.NodeCheck == nil || next.SpecHash == r.SpecHash {
		return nil
	}
	own, a := v.Spec(r.Deployment, r.Service, r.SpecHash)
	if own == nil || !desired.OnlyCheckDiffers(a.Desired, running.Desired, own, next) {
		return nil
	}
	return next
}

// RoutesTo reports whether a client's request for a host and a path reaches a port of a service with that path. It is
// also true if no route has the host, because the client then connects to the container.
func (v *View) RoutesTo(service cluster.ServiceKey, port uint16, host, path string) bool {
	host = strings.ToLower(host)
	_, parent, _ := strings.Cut(host, ".")
	wildcard := "*." + parent
	var routes []desired.Route
	var deployments []string // for each route
	for name, a := range v.Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Routes {
			if r := &a.Desired.Routes[i]; r.Domain == host || r.Domain == wildcard {
				routes = append(routes, *r)
				deployments = append(deployments, name)
			}
		}
	}
	i := servingIndex(routes, &desired.Route{Domain: host, Path: path})
	if i < 0 {
		return len(routes) == 0
	}
	r := &routes[i]
	isOwn := deployments[i] == service.Deployment && r.Service == service.Service && r.Port == port
	return isOwn && !r.StripPath && r.RedirectTo() == ""
}
