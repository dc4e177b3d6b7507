package desired

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// addAliases adds the network aliases that container_name and links define, and drops any hostname
// that would hide another service.
func (b *builder) addAliases(d *Deployment) {
	for i := range d.Services {
		s := &d.Services[i]
		b.containerName(d, s)
	}
	b.addFolderAliases(d)
	linked := map[string]string{} // alias to service
	for i := range d.Services {
		for n, link := range b.project.Services[d.Services[i].Name].Links {
			b.link(d, &d.Services[i], link, b.itemSteps(d.Services[i].Name, "links", n), linked)
		}
	}
	names := 0
	for i := range d.Services {
		names += d.Services[i].Container.countNames()
	}
	for i := range d.Services {
		if s := &d.Services[i]; s.Container.Hostname != "" && b.budget.spend(names, int64(1+len(s.Container.Networks))) {
			b.checkHostname(d, s)
		}
	}
}

// countNames returns the number of the container's names, summed over its networks.
func (c *Container) countNames() int {
	names := len(c.Networks)
	for _, at := range c.Networks {
		names += len(at.Aliases)
	}
	return names
}

// containerName adds a service's container_name as a network alias. The containers themselves get
// generated names, so that a service can have several replicas.
func (b *builder) containerName(d *Deployment, s *Service) {
	name := b.project.Services[s.Name].ContainerName
	if name == "" || strings.EqualFold(name, s.Name) {
		return
	}
	at := []string{"services", s.Name, "container_name"}
	switch other := d.serviceFold(name); {
	case !isDomain(name):
		b.notef(at, "ignored: %s is not a valid DNS name", quoted(name))
	case other != nil:
		b.notef(at, "ignored: %s is the name of another service", quoted(name))
	default:
		s.Container.addAlias(name, nil)
	}
}

// link handles one "service:alias" entry in a service's links. It adds the alias to the linked
// service, on the networks that both services share. In Compose only the linking service sees the
// alias. In JACO the whole network sees it, so one alias cannot refer to two services.
func (b *builder) link(d *Deployment, from *Service, link string, at []string, linked map[string]string) {
	name, alias, _ := strings.Cut(link, ":")
	if alias == "" || strings.EqualFold(alias, name) {
		return
	}
	to, key := d.Service(name), strings.ToLower(alias)
	switch other := d.serviceFold(alias); {
	case to == nil:
		b.notef(at, "ignored: there is no service %s", quoted(name))
	case !isDomain(alias):
		b.notef(at, "ignored: %s is not a valid DNS name", quoted(alias))
	case other != nil:
		b.notef(at, "ignored: %s is the name of another service", quoted(alias))
	case linked[key] != "" && linked[key] != name:
		b.notef(at, "ignored: %s is already an alias of service %s", quoted(alias), quoted(linked[key]))
	case b.budget.spend(to.Container.countNames(), int64(visitCost+len(from.Container.Networks))*visitCost):
		linked[key] = name
		to.Container.addAlias(alias, from.Container.Networks)
	}
}

// checkHostname drops a hostname that is also a name of another service, because the container
// would resolve that name to itself.
func (b *builder) checkHostname(d *Deployment, s *Service) {
	first, _, _ := strings.Cut(s.Container.Hostname, ".")
	for _, name := range []string{strings.TrimSuffix(s.Container.Hostname, "."+d.Name), first} {
		if other := d.resolveService(name, s); other != "" {
			b.notef([]string{"services", s.Name, "hostname"}, "ignored: %s is a name of service %s, and this container would resolve it to itself",
				quoted(name), quoted(other))
			s.Container.Hostname = ""
			return
		}
	}
}

// serviceFold returns the service with the given name, ignoring case as DNS does.
func (d *Deployment) serviceFold(name string) *Service {
	for i := range d.Services {
		if strings.EqualFold(d.Services[i].Name, name) {
			return &d.Services[i]
		}
	}
	return nil
}

// resolveService returns the service that a DNS name resolves to for the asking service, on that
// service's networks. It returns "" if the name does not resolve, or if it also resolves to the
// asking service itself.
func (d *Deployment) resolveService(name string, asker *Service) string {
	if name == "" || strings.EqualFold(name, asker.Name) {
		return ""
	}
	found := ""
	for i := range d.Services {
		s := &d.Services[i]
		for _, at := range s.Container.Networks {
			shared := slices.ContainsFunc(asker.Container.Networks, func(a Attachment) bool { return a.Network == at.Network })
			same := func(alias string) bool { return strings.EqualFold(alias, name) }
			if !shared || !strings.EqualFold(s.Name, name) && !slices.ContainsFunc(at.Aliases, same) {
				continue
			}
			if s == asker {
				return ""
			}
			found = s.Name
		}
	}
	return found
}

// addAlias adds an alias on each of the container's networks. If the second argument is not nil,
// the alias is added only on the networks that it lists.
func (c *Container) addAlias(name string, among []Attachment) {
	for i := range c.Networks {
		at := &c.Networks[i]
		if among != nil && !slices.ContainsFunc(among, func(a Attachment) bool { return a.Network == at.Network }) {
			continue
		}
		if !slices.Contains(at.Aliases, name) {
			at.Aliases = slices.Sorted(slices.Values(append(slices.Clone(at.Aliases), name)))
		}
	}
}

// notef adds a note at a field of the compose file. The parameter steps is the field's path, such
// as {"services", "web", "hostname"}.
func (b *builder) notef(steps []string, format string, args ...any) {
	b.budget.spend(1, itemCost)
	at := locate(b.tree, steps)
	b.rep.notef(at.line, at.name, format, args...)
}

// warnf is like notef, but sets Note.Warning.
func (b *builder) warnf(steps []string, format string, args ...any) {
	b.budget.spend(1, itemCost)
	at := locate(b.tree, steps)
	b.rep.warnf(at.line, at.name, format, args...)
}

// hostGateway is the extra_hosts value that the engine replaces with the node's address.
const hostGateway = "host-gateway"

// noteHostGateway warns that connecting to the node needs a privilege.
func (b *builder) noteHostGateway(svc types.ServiceConfig, name string) {
	b.notef([]string{"services", svc.Name, "extra_hosts", name}, "%s is the node itself, and connections to it time out without the privilege %s",
		quoted(name), PrivilegeHostGateway)
	(*b.rep.notes)[len(*b.rep.notes)-1].Privilege = PrivilegeHostGateway
}

// WantsNode reports whether extra_hosts maps a name to the container's node.
func (c *Container) WantsNode() bool {
	return slices.ContainsFunc(c.ExtraHosts, func(host string) bool { return strings.HasSuffix(host, ":"+hostGateway) })
}
