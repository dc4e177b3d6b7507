package desired

import "slices"

// Reservations looks up the domains and host ports that trust.yaml reserves for other environments
// than a deployment's own. Each method returns such an environment, or "".
type Reservations interface {
	DomainOwner(domain string) string
	PortOwner(port uint16) string
}

// gateReservations adds a problem for each domain and host port that is reserved for another
// environment. HTTP routes of all environments share ports 80 and 443, so only their domains count.
func (d *Deployment) gateReservations(o Options, rep *report) {
	if o.Reserved == nil {
		return
	}
	checkPort := func(port uint16, file string, line int, field string) {
		if owner := o.Reserved.PortOwner(port); owner != "" {
			rep.forFile(file).addf(line, field, "refused: trust.yaml reserves host port %d for the environment %s; choose another port", port, owner)
		}
	}
	for i := range d.Services {
		s := &d.Services[i]
		for _, p := range s.Container.Ports {
			checkPort(p.Host, d.Path(), 0, "services."+s.Name+".ports")
		}
	}
	for i := range d.Routes {
		r := &d.Routes[i]
		if r.Domain == "" {
			checkPort(r.Listen, r.File, r.Line, "routes")
		} else if owner := o.Reserved.DomainOwner(r.Domain); owner != "" && !slices.Contains(o.Privileges, privilegeDomain+r.Domain) {
			rep.forFile(r.File).addf(r.Line, "routes", "refused: trust.yaml reserves the domain %s for the environment %s; choose another domain", quoted(r.Domain), owner)
		}
	}
}
