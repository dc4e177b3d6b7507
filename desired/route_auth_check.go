package desired

import (
	"strings"
)

// privilegeAuth, followed by SERVICE.DEPLOYMENT, allows forward auth by another deployment's service.
const privilegeAuth = "auth:"

// checkRouteAuth resolves the secret or the service that a route's login names.
func (b *builder) checkRouteAuth(d *Deployment, r *overlayRoute, rep *report) {
	switch {
	case r.Auth == nil:
	case r.Auth.Basic != "":
		b.routeSecrets.addPasswordFile(d, r, rep)
	case r.Auth.Forward != nil:
		b.resolveAuthService(d, r, rep)
	}
}

// resolveAuthService checks the service of a route's forward auth. A name that is not a service of d
// has the form SERVICE.DEPLOYMENT, and refers to that deployment in the same environment.
func (b *builder) resolveAuthService(d *Deployment, r *overlayRoute, rep *report) {
	f, at := r.Auth.Forward, place{line: r.lines["auth"], name: join(r.name, "auth.forward.service")}
	service, deployment, isQualified := strings.CutLast(f.Service, ".")
	if d.Service(f.Service) != nil || !isQualified {
		checkReachable(d, f.Service, at, rep)
		return
	}
	if !objectName.MatchString(service) || !deploymentName.MatchString(deployment) {
		rep.addf(at.line, at.name, "%s is neither a service of the compose file nor of the form SERVICE.DEPLOYMENT", quoted(f.Service))
		return
	}
	if b.inFurtherEnvironment() {
		deployment += environmentSeparator + b.environmentName
	}
	if f.Service = service; deployment == b.name {
		checkReachable(d, service, at, rep)
		return
	}
	f.Deployment = deployment
	b.needAt(rep.file, privilegeAuth+service+"."+deployment, "forward auth sends requests to a private port of another deployment", at)
}

// PasswordFile returns the secret that a route's Auth.Basic names, or nil.
func (d *Deployment) PasswordFile(name string) *RouteSecret {
	for i := range d.PasswordFiles {
		if d.PasswordFiles[i].Name == name {
			return &d.PasswordFiles[i]
		}
	}
	return nil
}

// PortsOf returns the ports of a service, in the route's own deployment, to which the route sends
// requests. That includes the requests to an auth service.
func (r *Route) PortsOf(service string) []uint16 {
	var ports []uint16
	if r.Service == service {
		ports = append(ports, r.Port)
	}
	if r.Auth != nil && r.Auth.Forward != nil && r.Auth.Forward.Deployment == "" && r.Auth.Forward.Service == service {
		ports = append(ports, r.Auth.Forward.Port)
	}
	return ports
}
