package desired

import (
	"maps"
	"slices"
	"strings"
)

// checkStricterOwners reports the new ports and domains of a revision that overlap those of a deployment with stricter
// rules. The revision's signers could otherwise take a port while its owner restarts, a name below its wildcard, or a
// path of its domain. Only the revision's own privilege allows the overlap.
func (c *conflictResolver) checkStricterOwners(name string, rep *report) {
	if c.terms.Trusts == nil {
		return
	}
	for _, what := range slices.SortedFunc(maps.Keys(c.next[name]), compareResources) {
		_, had := c.active[name][what]
		overlapping, privilege := overlapsOf(what)
		if had || len(overlapping) == 0 || c.allows(name, privilege) {
			continue
		}
		owner, belongs := c.stricterOwner(name, overlapping), "belongs"
		if owner == "" {
			owner, belongs = c.formerOwner(name, append(overlapping, what)), "recently belonged"
		}
		_, exclusive := c.next[name][resource{resourceRoute, what.name}] // a TCP or UDP route
		if owner == "" || what.kind == resourceIngressPort && !exclusive && c.isInUse(what) {
			continue
		}
		own := c.next[name][what]
		rep.forFile(own.file).addWithAdvicef(own.line, own.field, grantAdvice(c.revisions[name].Reference(), c.privileges(name), privilege),
			"refused: %s %s to deployment %s, which has other signers, so using it needs the privilege %s", quoted(what.name), belongs, owner, privilege)
	}
}

// overlapsOf returns the resources from which a port or domain can take traffic, and the privilege that allows it.
func overlapsOf(what resource) (overlapping []resource, privilege string) {
	number, _, _ := strings.Cut(what.name, "/")
	switch what.kind {
	case resourceDomain:
		return []resource{what, wildcardOver(what)}, privilegeDomain + what.name
	case resourcePublishedPort:
		return []resource{what, {resourceIngressPort, what.name}}, privilegePort + number
	case resourceIngressPort: // shared by all routes, so only a published port conflicts
		return []resource{{resourcePublishedPort, what.name}}, privilegePort + number
	}
	return nil, ""
}

// stricterOwner returns a deployment that keeps any of the resources and has stricter rules than the named deployment, or "".
func (c *conflictResolver) stricterOwner(name string, resources []resource) string {
	for _, what := range resources {
		for _, other := range c.contenders[what] {
			// Call Trusts last, because it reads the deployments' files.
			if other != name && c.environments[other] == c.environments[name] && c.keeps(other, what) && !c.terms.Trusts(other, name) {
				return other
			}
		}
	}
	return ""
}

// keeps reports whether a deployment has a resource both before and after the change.
func (c *conflictResolver) keeps(name string, what resource) bool {
	held, _ := c.effectiveResources(name)
	_, holds := held[what]
	_, had := c.active[name][what]
	return had && holds
}

// isInUse reports whether any deployment has the resource before the change.
func (c *conflictResolver) isInUse(what resource) bool {
	for _, d := range c.running {
		if _, found := c.resourcesBefore(d)[what]; found {
			return true
		}
	}
	return false
}

// resourcesBefore caches the resources of a revision, which may be nil.
func (c *conflictResolver) resourcesBefore(d *Deployment) map[resource]declaration {
	if _, known := c.before[d]; !known && d != nil {
		c.before[d] = d.exclusiveResources()
	}
	return c.before[d]
}
