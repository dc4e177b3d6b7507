package desired

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
)

// This file keeps the environments of a deployment apart.

// furtherEnvironment returns the deployment's environment, or "" if the deployment is in the
// cluster's first environment.
func (d *Deployment) furtherEnvironment() string {
	if d.Name == d.Folder {
		return ""
	}
	return d.Environment
}

// checkEnvironmentConflicts reports host ports and domains with which a new revision would receive
// the traffic of another environment. Deployments of one environment may overlap in these ways. A
// deployment keeps the ports and domains that it already has.
func (c *conflictResolver) checkEnvironmentConflicts(name string, rep *report) {
	for _, what := range slices.SortedFunc(maps.Keys(c.next[name]), compareResources) {
		if _, had := c.active[name][what]; had {
			continue
		}
		own := c.next[name][what]
		switch what.kind {
		case resourcePublishedPort:
			if other := c.holderInOtherEnvironment(name, what); other != "" {
				rep.forFile(own.file).addf(own.line, own.field, "refused: host port %s belongs to deployment %s in another environment; "+
					"write the port as a variable, and set it in each environment's .env", what.name, other)
			}
		case resourceDomain:
			wildcard, privilege := wildcardOver(what), privilegeDomain+what.name
			if other := c.holderInOtherEnvironment(name, wildcard); other != "" && what != wildcard && !c.allows(name, privilege) {
				rep.forFile(own.file).addWithAdvicef(own.line, own.field, grantAdvice(c.revisions[name].Reference(), c.privileges(name), privilege),
					"refused: deployment %s in another environment serves the domain %s as part of %s, and using it needs the privilege %s",
					other, quoted(what.name), wildcard.name, privilege)
			}
		}
	}
}

// holderInOtherEnvironment returns a deployment that will own the resource and is not in the
// environment of the named deployment. It returns "" if there is none.
func (c *conflictResolver) holderInOtherEnvironment(name string, what resource) string {
	for _, other := range c.contenders[what] {
		held, isNew := c.effectiveResources(other)
		if _, holds := held[what]; holds && c.environments[other] != c.environments[name] && (!isNew || c.winsOver(other, name, what)) {
			return other
		}
	}
	return ""
}

// mayShare reports whether a deployment may use the domain of another deployment. Within one
// environment, either may have the domain's privilege. Across environments, the deployment that
// joins the domain needs it.
func (c *conflictResolver) mayShare(name, other, privilege string) bool {
	if c.allows(name, privilege) {
		return true
	}
	_, had := c.active[name][resource{resourceDomain, strings.TrimPrefix(privilege, privilegeDomain)}]
	return c.allows(other, privilege) && (had || c.environments[name] == c.environments[other])
}

// addFolderAliases lets clients of a deployment in a further environment use the names that contain
// the folder's name, such as db.shop. Shared files can then use one name in all environments.
func (b *builder) addFolderAliases(d *Deployment) {
	if !b.inFurtherEnvironment() {
		return
	}
	for i := range d.Services {
		s := &d.Services[i]
		for _, alias := range FolderAliases(b.folder, s.Name) {
			s.Container.addAlias(alias, nil)
		}
	}
}

// FolderAliases returns the aliases that a service gets automatically in a further environment.
func FolderAliases(folder, service string) []string {
	return []string{service + "." + folder, folder + "_" + service}
}

// checkRestoreScope warns that an x-jaco-restore in a shared file restores every environment. It
// also adds a restore from a named cluster to d.RestoreNeeds.
func (b *builder) checkRestoreScope(d *Deployment, v *Volume) {
	if !v.Restores() {
		return
	}
	at, field := b.extension(v.Name, "x-jaco-restore").line, "volumes."+v.Name+".x-jaco-restore"
	file, line := b.rep.splitLine(at)
	if b.environmentName != "" && !strings.HasPrefix(file, path.Join(b.prefix, b.fsys.dir)+"/") {
		b.rep.warnf(at, field, "applies to every environment, because this file is shared; "+
			"to restore only one environment, put the line in an override file in %s/", b.fsys.dir)
	}
	if v.Restore.Cluster != "" {
		d.RestoreNeeds = append(d.RestoreNeeds, Need{
			Privilege: privilegeRestore + v.Restore.Cluster + "/" + cmp.Or(v.Restore.Volume, b.name+"/"+v.Name),
			File:      sanitize(file), Line: line, Field: sanitize(field), Into: v.Engine, Backup: v.Restore.Selects(), Cluster: v.Restore.Cluster,
		})
	}
}

// gateRestores adds a problem for each restore from a named cluster that o.TakeOver does not allow.
// It returns the engine names of the volumes for which that restore decides the outcome, because it
// is refused or its privilege is granted.
func (d *Deployment) gateRestores(o Options, rep *report) (decided []string) {
	for _, n := range d.RestoreNeeds {
		if slices.Contains(o.Privileges, n.Privilege) {
			decided = append(decided, n.Into)
		} else if o.TakeOver != nil {
			if why := o.TakeOver(n); why != "" {
				decided = append(decided, n.Into)
				rep.forFile(n.File).addWithAdvicef(n.Line, n.Field, grantAdvice(d.Reference(), o.Privileges, n.Privilege),
					"refused: %s, so restoring them needs the privilege %s", why, n.Privilege)
			}
		}
	}
	return decided
}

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
			rep.forFile(r.File).addf(r.Line, "routes", "refused: trust.yaml reserves the domain %s for the environment %s; choose another domain",
				quoted(r.Domain), owner)
		}
	}
}
