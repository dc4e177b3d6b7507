package environment

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// addressName matches the names of variables that usually hold the address of another system.
var addressName = regexp.MustCompile(`(?i)(^|_)(ADDR|ADDRESS|BROKERS?|BUCKET|DOMAIN|DSN|ENDPOINT|HOSTS?|HOSTNAME|SERVERS?|URI|URL)$|^PGHOST$`)

// urlHost matches the start of a URL, and captures its host.
var urlHost = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9+.-]*://(?:[^/@\s]*@)?([^/:?\s]+)`)

// inheritedRisks lists the variables, commands, files and jobs of a new environment that may point at production.
func inheritedRisks(d, production *desired.Deployment) (risks []string) {
	f := newRiskFinder(d, production)
	for i := range d.Services {
		s := &d.Services[i]
		values := maps.Collect(maps.All(s.Container.Environment))
		for name, text := range s.Container.SecretValues {
			values[name] = text.String()
		}
		for _, name := range slices.Sorted(maps.Keys(values)) {
			_, isEncrypted := s.Container.SecretValues[name]
			if value := values[name]; f.pointsOutside(value) || f.isOutsideAddress(name, value) || !isEncrypted && desired.LooksSecret(name, value) {
				risks = append(risks, fmt.Sprintf("%s: %s=%s", s.Name, name, desired.HideSecrets("environment."+name, value)))
			}
		}
		if f.pointsOutside(strings.Join(slices.Concat(s.Container.Entrypoint, s.Container.Command), " ")) {
			risks = append(risks, s.Name+": the command has an outside address")
		}
		for _, m := range s.Container.Mounts {
			if slices.ContainsFunc(m.Files, func(file desired.File) bool { return f.namesProduction(file.Data) }) {
				risks = append(risks, fmt.Sprintf("%s: %s names a domain of production", s.Name, m.Source))
			}
		}
		if len(s.Schedules) > 0 {
			risks = append(risks, s.Name+": this job runs on the same schedule")
		}
	}
	return risks
}

// riskFinder distinguishes the addresses inside an environment from other addresses.
type riskFinder struct {
	own     map[string]bool // host names, in lower case
	domains []string        // of production
}

func newRiskFinder(d, production *desired.Deployment) riskFinder {
	f := riskFinder{own: map[string]bool{"localhost": true, "127.0.0.1": true, "0.0.0.0": true, "": true}, domains: httpDomains(production)}
	for i := range d.Services {
		f.own[strings.ToLower(d.Services[i].Name)] = true
		for _, at := range d.Services[i].Container.Networks {
			for _, alias := range at.Aliases {
				f.own[strings.ToLower(alias)] = true
			}
		}
	}
	return f
}

func (f riskFinder) namesProduction(text string) bool {
	return slices.ContainsFunc(proxyimport.DomainsIn(text), func(domain string) bool { return slices.Contains(f.domains, domain) })
}

// pointsOutside reports whether a text has a domain of production, or a URL of a host outside the environment.
func (f riskFinder) pointsOutside(text string) bool {
	isOutside := func(match []string) bool { return !f.isOwn(match[1]) }
	return f.namesProduction(text) || slices.ContainsFunc(urlHost.FindAllStringSubmatch(text, -1), isOutside)
}

// isOutsideAddress reports whether a variable seems to hold an address outside the environment that is no URL.
func (f riskFinder) isOutsideAddress(name, value string) bool {
	host, _, _ := strings.Cut(value, ":")
	return addressName.MatchString(name) && !strings.Contains(value, "://") && !f.isOwn(host)
}

// isOwn also accepts an encrypted variable, because the environment gets its own value.
func (f riskFinder) isOwn(host string) bool {
	return f.own[strings.ToLower(host)] || strings.HasPrefix(host, "$")
}
