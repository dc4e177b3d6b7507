package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// ambiguousNames warns about each service whose settings mention a name that several other deployments
// use on its networks. Docker would answer with all of them, but JACO's DNS gives no address. Only
// the names that involve a new revision are reported.
func ambiguousNames(old, next map[string]*desired.Deployment, removed func(string) bool) (warnings []string) {
	all := maps.Clone(old)
	maps.DeleteFunc(all, func(name string, _ *desired.Deployment) bool { return removed(name) })
	maps.Copy(all, next)
	type place struct{ network, environment, name string }
	providers := map[place][]string{}
	for name, d := range all {
		for i := range d.Services {
			for _, network := range sharedNetworks(d, &d.Services[i]) {
				at := place{network, environmentOf(d), strings.ToLower(d.Services[i].Name)}
				providers[at] = append(providers[at], name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		d := all[name]
		for i := range d.Services {
			networks := sharedNetworks(d, &d.Services[i])
			if len(networks) == 0 {
				continue
			}
			for _, word := range hostNames(&d.Services[i].Container) {
				var owners []string
				for _, network := range networks {
					owners = append(owners, providers[place{network, environmentOf(d), word}]...)
				}
				owners = slices.Compact(slices.Sorted(slices.Values(owners)))
				changed := slices.ContainsFunc(append([]string{name}, owners...), func(name string) bool { return next[name] != nil })
				if len(owners) > 1 && changed && d.Service(word) == nil {
					warnings = append(warnings, fmt.Sprintf("%s/%s mentions %s, but that name does not resolve, because the deployments %s each have a service of that name "+
						"on its networks; write %[3]s.DEPLOYMENT", d.Reference(), d.Services[i].Name, word, strings.Join(owners, ", ")))
				}
			}
		}
	}
	return warnings
}

// environmentOf returns "" for a deployment in the cluster's first environment, and its environment otherwise.
func environmentOf(d *desired.Deployment) string {
	if d.Name == d.Folder {
		return ""
	}
	return d.Environment
}

// sharedNetworks returns the Docker names of a service's networks that other deployments can join.
func sharedNetworks(d *desired.Deployment, s *desired.Service) (names []string) {
	for _, n := range d.Networks {
		if n.Engine != "" && slices.ContainsFunc(s.Container.Networks, func(a desired.Attachment) bool { return a.Network == n.Name }) {
			names = append(names, n.Engine)
		}
	}
	return names
}

// hostNames returns the words of a container's variables and command that could be host names, sorted.
func hostNames(c *desired.Container) (words []string) {
	texts := slices.Concat(c.Command, slices.Collect(maps.Values(c.Environment)))
	for _, text := range c.SecretValues {
		texts = append(texts, text.String())
	}
	for _, text := range texts {
		for part := range strings.FieldsSeq(strings.ToLower(text)) {
			if _, rest, isURL := strings.Cut(part, "://"); isURL {
				part, _, _ = strings.Cut(rest[strings.LastIndexByte(rest, '@')+1:], "/")
			}
			words = append(words, strings.FieldsFunc(part, func(r rune) bool { return strings.ContainsRune("=:,;", r) })...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(words)))
}
