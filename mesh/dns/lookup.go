package dns

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// found is the result of looking up a name for a client.
type found struct {
	known bool // the name belongs to the mesh, so it is never NXDOMAIN
	// ambiguous reports that the answer depends on the client's deployment or environment, which is
	// not known yet.
	ambiguous bool
	group     *group // nil if there are no endpoints
	all       bool   // the answer lists all endpoints; see chooseAll
}

// lookup resolves a name, which must be in lower case and have no trailing dot. Names in the
// client's own deployment take precedence, so that another deployment on the same network cannot
// hijack those names.
func (c *client) lookup(name string) found {
	if f := c.service(name); f.known || f.ambiguous {
		return f
	}
	slot, rest, isSlot := cutSlot(name)
	if isSlot {
		if f := c.service(rest); f.known || f.ambiguous {
			return f.only(slot)
		}
	}
	if f := c.replica(name); f.known {
		return f
	}
	if f := c.tasks(name); f.known || f.ambiguous {
		return f
	}
	if f := c.qualified(name); f.known || f.ambiguous {
		return f
	}
	if isSlot {
		if f := c.qualified(rest); f.known || f.ambiguous {
			return f.only(slot)
		}
	}
	if isSlot {
		if f := c.stackService(rest); f.known || f.ambiguous {
			return f.only(slot)
		}
	}
	// A service of the client's deployment precedes an alias, and an alias in the client's environment
	// precedes a service of another deployment. An alias in another environment comes last, so that
	// it cannot take over a name.
	stack := c.stackService(name)
	if stack.known && strings.HasPrefix(name, c.deployment+"_") {
		return stack
	}
	if f := c.environmentAlias(name); f.known || f.ambiguous {
		return f
	}
	if stack.known || stack.ambiguous {
		return stack
	}
	if f := c.first(func(n *network) *group { return n.aliases[key{"", name}] }); f.known {
		return f
	}
	return c.neighbour(name)
}

// neighbour looks up a service of another deployment in the client's environment, as Docker does on a
// shared network. If several deployments have such a service, the answer is empty, because the client could
// otherwise reach the wrong database. A name with a dot is skipped, so that a service cannot hide an outside name.
func (c *client) neighbour(name string) found {
	if !c.neighbours || strings.Contains(name, ".") {
		return found{}
	}
	owner := ""
	for _, n := range c.networks {
		for _, deployment := range n.providers[environmentKey{c.environment, name}] {
			if owner != "" && deployment != owner {
				return found{known: true}
			}
			owner = deployment
		}
	}
	return c.first(func(n *network) *group { return n.services[key{owner, name}] })
}

// environmentAlias looks up an alias in the client's environment. For an unknown client on a network
// that environments share, every alias is ambiguous.
func (c *client) environmentAlias(name string) found {
	if c.known {
		return c.first(func(n *network) *group { return n.environments[c.environment][name] })
	}
	for _, n := range c.networks {
		for _, aliases := range n.environments {
			switch g := aliases[name]; {
			case g == nil:
			case len(n.environments) > 1:
				return found{ambiguous: true}
			default:
				return c.first(func(*network) *group { return g })
			}
		}
	}
	return found{}
}

// service looks up a service or an alias in the client's own deployment.
func (c *client) service(name string) found {
	if !c.known {
		return c.serviceInAnyDeployment(name)
	}
	if f := c.first(func(n *network) *group { return n.services[key{c.deployment, name}] }); f.known {
		return f
	}
	return c.first(func(n *network) *group { return n.aliases[key{c.deployment, name}] })
}

// serviceInAnyDeployment looks up a service for a client whose deployment is unknown. It succeeds
// only if exactly one deployment has a service of that name.
func (c *client) serviceInAnyDeployment(name string) found {
	for _, n := range c.networks {
		if s := n.byName[name]; s != nil {
			return found{known: !s.ambiguous, ambiguous: s.ambiguous, group: s.group}
		}
	}
	return found{}
}

// qualified looks up "<service>.<deployment>". Deployment names contain no dots.
func (c *client) qualified(name string) found {
	service, deployment, ok := strings.CutLast(name, ".")
	if !ok {
		return found{}
	}
	return c.serviceOf(deployment, service)
}

// serviceOf looks up a service of a named deployment. If that deployment also runs in the client's environment, only its
// service there is returned. The answer is empty if the client shares a network with only the other service.
func (c *client) serviceOf(deployment, service string) found {
	in := func(deployment string) found {
		return c.first(func(n *network) *group { return n.services[key{deployment, service}] })
	}
	named := in(deployment)
	if own := c.counterparts[deployment]; own != "" {
		f := in(own)
		f.known = f.known || named.known
		return f
	}
	for environment, folders := range c.anyCounterparts {
		mayBeClients := func(n *network) bool { return n.environments[environment] != nil }
		if named.known && folders[deployment] != "" && slices.ContainsFunc(c.networks, mayBeClients) {
			return found{ambiguous: true}
		}
	}
	return named
}

// first looks up a group of endpoints on each of the client's networks in order, using the
// callback. It returns the first group that has a ready endpoint. Failing that, it returns the
// first group that has a running endpoint.
func (c *client) first(find func(*network) *group) found {
	var f found
	for _, n := range c.networks {
		g := find(n)
		if g == nil {
			continue
		}
		f.known = true
		if g.ready() {
			f.group = g
			return f
		}
		if f.group == nil && len(g.waiting) > 0 {
			f.group = g
		}
	}
	return f
}

// only restricts the result to one slot.
func (f found) only(slot int) found {
	if f.group != nil {
		f.group = f.group.slot(slot)
	}
	return f
}

// cutSlot splits "2.web" into 2 and "web".
func cutSlot(name string) (slot int, rest string, ok bool) {
	number, rest, ok := strings.Cut(name, ".")
	if !ok || number == "" || len(number) > 6 || number[0] < '0' || number[0] > '9' {
		return 0, "", false
	}
	slot, err := strconv.Atoi(number)
	if err != nil || strconv.Itoa(slot) != number {
		return 0, "", false
	}
	return slot, rest, true
}

// cutPort splits "_8080._tcp.web" into 8080 and "web". The port must be numeric, because Compose
// has no port names that containers could know.
func cutPort(name string) (port uint16, rest string, ok bool) {
	number, rest, ok := strings.Cut(name, ".")
	if !ok || !strings.HasPrefix(number, "_") {
		return 0, "", false
	}
	protocol, rest, ok := strings.Cut(rest, ".")
	if !ok || protocol != "_tcp" && protocol != "_udp" {
		return 0, "", false
	}
	n, err := strconv.ParseUint(number[1:], 10, 16)
	if err != nil || n == 0 || strconv.FormatUint(n, 10) != number[1:] {
		return 0, "", false
	}
	return uint16(n), rest, true
}

// reverseZone is the zone of IPv4 PTR records (RFC 1035, section 3.5).
const reverseZone = ".in-addr.arpa"

// cutReverse parses the address in a name such as "5.0.64.10.in-addr.arpa".
func cutReverse(name string) (netip.Addr, bool) {
	digits, ok := strings.CutSuffix(name, reverseZone)
	if !ok {
		return netip.Addr{}, false
	}
	parts := strings.Split(digits, ".")
	if len(parts) != 4 {
		return netip.Addr{}, false
	}
	address, err := netip.ParseAddr(parts[3] + "." + parts[2] + "." + parts[1] + "." + parts[0])
	return address, err == nil
}

// owner returns the DNS name of the replica that has the given address on one of the client's
// networks.
func (c *client) owner(address netip.Addr) (string, bool) {
	for _, n := range c.networks {
		if o, ok := n.owners[address]; ok {
			return o, true
		}
	}
	return "", false
}

// mayBecomeKnown reports whether a query from an unknown client should wait until the client
// appears in the configuration, because the name might resolve then. That applies to a single
// label, and to a name whose last label is a deployment on the listener's network. Other names are
// treated as external.
func (c *client) mayBecomeKnown(name string) bool {
	if c.known || name == "" || len(c.networks) == 0 {
		return false
	}
	if _, rest, ok := cutPort(name); ok {
		name = rest
	}
	if _, rest, ok := cutSlot(name); ok {
		name = rest
	}
	name = strings.TrimPrefix(name, tasksPrefix)
	_, deployment, isQualified := strings.CutLast(name, ".")
	return !isQualified || c.networks[0].deployments[deployment]
}
