package desired

import (
	"maps"
	"slices"
	"strings"
)

// checkStricterOwners reports the new ports and domains of a revision that overlap those of a deployment with stricter
// rules. The revision's signers could otherwise take a port while its owner restarts, a name below its wildcard, or a
// path of its domain. Only the revision's own privilege allows the overlap.
//
// The check applies only if a stricter deployment has the endpoint both before and after the change. The endpoint thus
// stays protected while it moves between two strict deployments, and one commit can still give it to a weaker deployment.
func (c *conflictResolver) checkStricterOwners(name string, rep *report) {
	if c.terms.Trusts == nil {
		return
	}
	for _, what := range sortedResources(c.next[name]) {
		_, had := c.active[name][what]
		overlapping, privilege := overlapsOf(what)
		if had || len(overlapping) == 0 || c.allows(name, privilege) {
			continue
		}
		owner, belongs := c.stricterOwner(name, overlapping), "belongs"
		if owner == "" {
			owner, belongs = c.formerOwner(name, append(overlapping, what)), "recently belonged"
		}
		if owner == "" || what.kind == resourceIngressPort && c.isInUse(what) {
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

// stricterOwner returns a deployment that will have any of the resources and has stricter rules than the named
// deployment. It returns "" unless a stricter deployment also had any of them before the change.
func (c *conflictResolver) stricterOwner(name string, resources []resource) (owner string) {
	find := func(has func(other string, what resource) bool) string {
		for _, what := range resources {
			for _, other := range c.contenders[what] {
				// Call Trusts last, because it reads the deployments' files.
				if other != name && c.environments[other] == c.environments[name] && has(other, what) && !c.terms.Trusts(other, name) {
					return other
				}
			}
		}
		return ""
	}
	owner = find(func(other string, what resource) bool {
		held, _ := c.effectiveResources(other)
		_, holds := held[what]
		return holds
	})
	if owner == "" || find(func(other string, what resource) bool { _, had := c.active[other][what]; return had }) != "" {
		return owner
	}
	for _, gone := range slices.Sorted(maps.Keys(c.terms.Gone)) {
		had := c.resourcesBefore(c.terms.Gone[gone])
		if slices.ContainsFunc(resources, func(what resource) bool { _, found := had[what]; return found }) && !c.terms.Trusts(gone, name) {
			return owner
		}
	}
	return ""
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
