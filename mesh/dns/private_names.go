package dns

import (
	"slices"
	"strings"
)

// isPrivate reports whether a name would resolve to a service if the client shared a network with that service. Such
// a name is not forwarded, because api.shop is also a public domain, whose owner would receive the client's requests.
func (t *table) isPrivate(c *client, name string) bool {
	if _, rest, ok := cutPort(name); ok {
		name = rest
	}
	_, withoutSlot, _ := cutSlot(name)
	withoutTasks := strings.TrimPrefix(name, tasksPrefix)
	return t.isServiceName(c, name) || t.isServiceName(c, withoutSlot) || t.isServiceName(c, withoutTasks)
}

// isServiceName recognizes the forms web, web.shop and shop_web.
func (t *table) isServiceName(c *client, name string) bool {
	if service, deployment, _ := strings.CutLast(name, "."); t.hasService(c, deployment, service) {
		return true
	}
	deployment, service, _ := strings.Cut(name, "_")
	return t.hasService(c, deployment, service) || t.hasService(c, c.deployment, name)
}

// hasService reports whether a deployment, or its counterpart in the client's environment, has a service.
func (t *table) hasService(c *client, deployment, service string) bool {
	matches := func(name string) bool { return name == service || name == "*" && !strings.Contains(service, ".") }
	return slices.ContainsFunc(t.serviceNames[deployment], matches) ||
		slices.ContainsFunc(t.serviceNames[c.counterparts[deployment]], matches)
}
