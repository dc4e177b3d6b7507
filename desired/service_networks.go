package desired

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// defaultNetwork is the network of services that list no networks.
const defaultNetwork = "default"

// bridgeMark appears in the names of the additional bridges that JACO creates for a network (see
// cluster.SliceNetwork). Users' network names must not contain it, or they could collide.
const bridgeMark = ".jaco-"

// attachments returns the networks of a service, sorted by name. A list in jaco.yaml overrides the
// compose file.
func (b *builder) attachments(svc types.ServiceConfig, over *overlayService) []Attachment {
	names := slices.Sorted(maps.Keys(svc.Networks))
	if svc.NetworkMode != "" {
		if over.networks != nil {
			b.failOverlayf(over.networks, "service %s cannot have networks, because the compose file sets its network_mode", quoted(svc.Name))
		}
		return nil
	}
	if len(names) == 0 {
		names = []string{defaultNetwork}
	}
	if over.networks != nil {
		names = sortedTexts(over.networks)
		b.noteOverridden([]string{"services", svc.Name, "networks"}, over.networks)
	}
	out := make([]Attachment, 0, len(names))
	for _, name := range names {
		if _, ok := b.project.Networks[name]; !ok && name != defaultNetwork {
			if over.networks != nil {
				b.failOverlayf(over.networks, "the compose file has no network %s", quoted(name))
			} else {
				b.failf([]string{"services", svc.Name, "networks", name}, "network %s is not declared under networks", quoted(name))
			}
			continue
		}
		a := Attachment{Network: name}
		if config := svc.Networks[name]; config != nil {
			a.Aliases = slices.Compact(slices.Sorted(slices.Values(config.Aliases)))
		}
		out = append(out, a)
	}
	return out
}

// noteOverridden adds a note to a compose field that the given value of jaco.yaml overrides.
func (b *builder) noteOverridden(steps []string, by *value) {
	if at := locate(b.tree, steps); at.found {
		b.rep.notef(at.line, at.name, "overridden by %s:%d", b.overlay.origins[by], by.line)
	}
}

// isolatingDriverOptions are network driver options that users may rely on for security. They are
// refused rather than ignored.
var isolatingDriverOptions = []string{"com.docker.network.bridge.enable_icc", "com.docker.network.bridge.inhibit_ipv4", "encrypted"}

// networks validates all declared networks and returns those that services use.
func (b *builder) networks(d *Deployment) []Network {
	used := map[string]bool{}
	for _, s := range d.Services {
		for _, a := range s.Container.Networks {
			used[a.Network] = true
		}
	}
	names := slices.Sorted(maps.Keys(b.project.Networks))
	if _, ok := b.project.Networks[defaultNetwork]; !ok {
		names = append(names, defaultNetwork)
		slices.Sort(names)
	}
	var out []Network
	for _, name := range names {
		config := b.project.Networks[name]
		place := []string{"networks", name}
		b.checkObjectName("networks", name)
		if !slices.Contains([]string{"", "bridge", "overlay"}, config.Driver) && !bool(config.External) {
			b.failf(append(place, "driver"), "%s",
				refused(notPlanned, quoted(config.Driver)+" is not bridge; remove the driver, because JACO connects the nodes itself"))
		}
		for _, option := range slices.Sorted(maps.Keys(config.DriverOpts)) {
			at := append(slices.Clone(place), "driver_opts", option)
			if slices.Contains(isolatingDriverOptions, option) {
				b.failf(at, "%s", refused(notPlanned, "JACO creates the bridges and does not support this option; to isolate services, put them on separate networks"))
				continue
			}
			b.notef(at, "ignored: JACO creates the bridges with its own options")
		}
		n := Network{Name: name, Internal: config.Internal, Labels: b.labels(config.Labels, append(place, "labels"))}
		n.Engine, n.External = b.explicitEngineName("networks", name, config.Name, bool(config.External), privilegeNetwork)
		if strings.Contains(cmp.Or(n.Engine, name), bridgeMark) {
			b.failf(place, "names with %s in them are reserved for JACO; choose another name", bridgeMark)
		}
		if used[name] {
			out = append(out, n)
		}
	}
	return out
}

func (b *builder) dependencies(svc types.ServiceConfig) []Dependency {
	var out []Dependency
	for _, name := range slices.Sorted(maps.Keys(svc.DependsOn)) {
		place := []string{"services", svc.Name, "depends_on", name}
		d := Dependency{Service: name, Required: svc.DependsOn[name].Required, Restart: svc.DependsOn[name].Restart}
		switch condition := svc.DependsOn[name].Condition; condition {
		case "", types.ServiceConditionStarted:
			d.Condition = Started
		case types.ServiceConditionHealthy:
			d.Condition = Healthy
		case types.ServiceConditionCompletedSuccessfully:
			d.Condition = Completed
		default:
			b.failf(append(place, "condition"), "unknown condition %s", quoted(condition))
		}
		switch _, exists := b.project.Services[name]; {
		case !exists && (d.Required || b.legacy):
			b.failf(place, "there is no service %s", quoted(name))
		case exists && !d.Required:
			b.notef(place, "the service does not wait for this optional dependency, although docker compose does; set required: true to wait")
			fallthrough
		case exists:
			out = append(out, d)
		}
	}
	return out
}

// addLinkDependencies makes each service start after the services in its links, as in Docker Compose. It
// omits a link that would close a cycle.
func (b *builder) addLinkDependencies(d *Deployment) {
	for i := range d.Services {
		s := &d.Services[i]
		for _, link := range b.project.Services[s.Name].Links {
			name, _, _ := strings.Cut(link, ":")
			listed := slices.ContainsFunc(s.DependsOn, func(on Dependency) bool { return on.Service == name })
			if to := d.Service(name); b.legacy || listed || to == nil || to.Triggered() || b.dependsOn(d, to, s.Name, map[string]bool{}) {
				continue
			}
			s.DependsOn = append(s.DependsOn, Dependency{Service: name, Condition: Started, Required: true})
			slices.SortFunc(s.DependsOn, func(x, y Dependency) int { return cmp.Compare(x.Service, y.Service) })
		}
	}
}

// dependsOn reports whether s is the named service, or depends on it directly or indirectly.
func (b *builder) dependsOn(d *Deployment, s *Service, name string, seen map[string]bool) bool {
	if s == nil || seen[s.Name] || !b.budget.spend(len(s.DependsOn)*len(d.Services), 1) {
		return false
	}
	seen[s.Name] = true
	return s.Name == name || slices.ContainsFunc(s.DependsOn, func(on Dependency) bool { return b.dependsOn(d, d.Service(on.Service), name, seen) })
}

// markAwaitedJobs turns a service into a job if another service depends on it with
// service_completed_successfully. By default, that job is not restarted. With an explicit restart
// policy, it is restarted only after a failure, if at all.
func (b *builder) markAwaitedJobs(d *Deployment) {
	for i := range d.Services {
		for _, on := range d.Services[i].DependsOn {
			s, svc := d.Service(on.Service), b.project.Services[on.Service]
			if on.Condition != Completed || s == nil {
				continue
			}
			s.Job = true
			if s.Restart.Condition != RestartAny {
				continue
			}
			s.Restart.Condition = RestartNone
			switch {
			case svc.Restart != "":
				s.Restart.Condition = RestartOnFailure
				b.notef([]string{"services", s.Name, "restart"}, "treated as on-failure, because %s waits for this service to complete", quoted(d.Services[i].Name))
			case svc.Deploy != nil && svc.Deploy.RestartPolicy != nil:
				s.Restart.Condition = RestartOnFailure
				b.notef([]string{"services", s.Name, "deploy", "restart_policy"}, "treated as on-failure, because %s waits for this service to complete",
					quoted(d.Services[i].Name))
			}
		}
	}
}

// checkCycles reports cycles in depends_on. Each cycle is reported once, at the dependency that
// closes it. It also sets Service.Depth.
func (b *builder) checkCycles(d *Deployment) {
	state := map[string]int{} // 0 unseen, 1 on the path, 2 done
	var way []string
	var visit func(name string)
	visit = func(name string) {
		state[name] = 1
		way = append(way, name)
		s := d.Service(name)
		if s == nil {
			return
		}
		for _, dep := range s.DependsOn {
			switch state[dep.Service] {
			case 0:
				visit(dep.Service)
			case 1:
				cycle := append(slices.Clone(way[slices.Index(way, dep.Service):]), dep.Service)
				b.failf([]string{"services", name, "depends_on", dep.Service}, "dependency cycle: %s", quoted(strings.Join(cycle, " → ")))
			}
			if on := d.Service(dep.Service); on != nil {
				s.Depth = max(s.Depth, on.Depth+1)
			}
		}
		way = way[:len(way)-1]
		state[name] = 2
	}
	for i := range d.Services {
		if state[d.Services[i].Name] == 0 {
			visit(d.Services[i].Name)
		}
	}
}
