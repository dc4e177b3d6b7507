package stackimport

import (
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// isImportedAlready reports whether an earlier import and cutover have replaced the stack. Its files then describe nothing that runs under Compose.
func (s *stack) isImportedAlready(fleet fs.FS) bool {
	_, err := fs.Stat(fleet, path.Join("deployments", s.name))
	return err == nil && len(s.containers) == 0
}

// keepNeededStacks leaves a stack out if something that stays on Docker cannot work without one of its containers.
func (f *importedFleet) keepNeededStacks() {
	referrers := f.remainingReferrers()
	for _, d := range f.deployments {
		for _, r := range referrers {
			i := slices.IndexFunc(r.needs, func(n containerNeed) bool { return d.serviceOfContainer(n.container) != "" })
			if i < 0 || len(d.problems) > 0 {
				continue
			}
			field, service := r.needs[i].field, d.serviceOfContainer(r.needs[i].container)
			switch {
			case r.stopped:
				d.lossf("the stopped %s names the container of service %s in %s, so it cannot start or be recreated; remove it, or start it and import again", r.description, service, field)
			case field == "network_mode":
				d.failf("%s is not imported, and uses the network of service %s; import both in one run, as Compose stacks", r.description, service)
			default:
				d.failf("%s is not imported, and names the container of service %s in %s; remove that setting, and recreate the container", r.description, service, field)
			}
		}
	}
}

// hostName is a name that resolves on a network of the engine. The name is in lower case.
type hostName struct{ network, name string }

// reportLostNames records a loss for each name of a removed container that is still in use, and that JACO does not keep.
// It runs after the deployments are compiled.
func (f *importedFleet) reportLostNames() {
	referrers := slices.DeleteFunc(f.remainingReferrers(), func(r referrer) bool { return r.stopped })
	kept := map[hostName]bool{}
	for _, c := range f.remainingContainers() {
		for _, network := range c.Networks {
			kept[hostName{network, strings.ToLower(c.Name)}], kept[hostName{network, strings.ToLower(c.Service)}] = true, true
		}
	}
	for _, s := range f.leftOut {
		if s.model != nil {
			for _, service := range s.model.ServiceNames() {
				maps.Copy(kept, s.oldNames(service))
			}
		}
	}
	for _, d := range f.deployments {
		maps.Copy(kept, d.newNames())
		for _, service := range d.services() {
			r := d.serviceReferrer(service.Name)
			r.owner, r.service = d.stack, service.Name
			referrers = append(referrers, r)
		}
	}
	words := make([]map[string]string, len(referrers))
	for i := range referrers {
		words[i] = referrers[i].words()
	}
	for _, d := range f.deployments {
		for _, service := range d.model.ServiceNames() {
			if _, isProxy := proxyimport.IsProxy(d.model.Services[service].Image); isProxy && slices.Contains(d.replaced, service) {
				d.lossf("the proxy's name %s no longer resolves; if a tunnel or another container connects to that name, import with --keep-proxy", service)
			}
			old := d.oldNames(service)
			for i, r := range referrers {
				if r.owner != d.stack || r.service != service {
					d.reportReferences(service, old, kept, &r, words[i])
				}
			}
		}
	}
}

// reportReferences records the losses of one referrer that uses old names of a service.
func (d *deployment) reportReferences(service string, old, kept map[hostName]bool, r *referrer, words map[string]string) {
	resolves := func(names map[hostName]bool, name string) bool {
		return slices.ContainsFunc(r.networks, func(network string) bool { return names[hostName{network, name}] })
	}
	containers := d.oldContainerNames(service)
	for _, word := range slices.Sorted(maps.Keys(words)) {
		field := words[word]
		isContainer := slices.ContainsFunc(containers, func(name string) bool { return strings.EqualFold(name, word) })
		runsDocker := slices.ContainsFunc(r.texts[field], func(text string) bool { return strings.Contains(text, "docker ") })
		isLost := resolves(old, word) && !resolves(kept, word) && !isCaptionLabel(field)
		isOnlyWord := strings.HasPrefix(field, "label ") && !strings.Contains(strings.Join(r.texts[field], " "), ":")
		switch {
		case isOnlyWord && slices.Contains(d.replaced, service): // such as the heading in a dashboard
		case isLost && slices.Contains(d.replaced, service):
			d.lossf("%s has the name %s in %s, but the ingress replaces that container; call the target service directly, or import with --keep-proxy", r.description, word, field)
		case isLost:
			d.lossf("%s has the name %s in %s, which will no longer resolve; write %s in its place", r.description, word, field, service)
		case isContainer && r.usesDocker && (runsDocker || !resolves(old, word)):
			d.lossf("%s uses Docker and has the name %s in %s, but JACO generates its containers' names; find the container by its labels", r.description, word, field)
		}
	}
}

// isCaptionLabel reports whether a field is a label that a dashboard only displays, such as homepage.name.
func isCaptionLabel(field string) bool {
	return strings.HasPrefix(field, "label ") &&
		slices.Contains([]string{".name", ".title", ".group", ".description", ".icon"}, path.Ext(field))
}

// oldNames returns the names under which Docker resolves a service of a Compose project.
func (s *stack) oldNames(service string) map[hostName]bool {
	config, names := s.model.Services[service], map[hostName]bool{}
	for key, attachment := range config.Networks {
		all := append(s.oldContainerNames(service), service, config.Hostname)
		if attachment != nil {
			all = append(all, attachment.Aliases...)
		}
		network := s.model.Networks[key].Name
		for _, name := range all {
			if name != "" {
				names[hostName{network, strings.ToLower(name)}], names[hostName{network, strings.ToLower(name + "." + network)}] = true, true
			}
		}
	}
	return names
}

// newNames returns the names under which the services resolve after the cutover.
func (d *deployment) newNames() map[hostName]bool {
	names := map[hostName]bool{}
	if d.compiled == nil {
		return names
	}
	for _, service := range d.compiled.Services {
		for _, attachment := range service.Container.Networks {
			for _, name := range append([]string{service.Name, service.Name + "." + d.name, d.name + "_" + service.Name}, attachment.Aliases...) {
				names[hostName{d.model.Networks[attachment.Network].Name, strings.ToLower(name)}] = true
			}
		}
	}
	return names
}

// hostWord matches a word that could be a host name, together with a slash that makes it a part of a path.
var hostWord = regexp.MustCompile(`(://|/)?([\w.-]+)`)

// words returns the words of the referrer's texts in lower case, each with the first field that contains it.
func (r *referrer) words() map[string]string {
	words := map[string]string{}
	for _, field := range slices.Backward(slices.Sorted(maps.Keys(r.texts))) {
		for _, m := range hostWord.FindAllStringSubmatch(strings.Join(r.texts[field], " "), -1) {
			if m[1] != "/" {
				words[strings.ToLower(m[2])] = field
			}
		}
	}
	return words
}
