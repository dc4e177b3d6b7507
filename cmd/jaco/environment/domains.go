package environment

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/desired"
)

// environmentPlaceholder stands for the name of the environment in --domain.
const environmentPlaceholder = "{env}"

// domainMap holds the new domain for each domain of production.
type domainMap map[string]string

// httpDomains returns the domains of a deployment's routes, without the redirects.
func httpDomains(d *desired.Deployment) (domains []string) {
	for i := range d.Routes {
		if r := &d.Routes[i]; r.Domain != "" && r.RedirectTo() == "" {
			domains = append(domains, r.Domain)
		}
	}
	return slices.Compact(domains)
}

// parentOfAll returns the domain of which all others in the list are subdomains, or "".
func parentOfAll(domains []string) string {
	for _, parent := range domains {
		if !slices.ContainsFunc(domains, func(other string) bool { return other != parent && !strings.HasSuffix(other, "."+parent) }) {
			return parent
		}
	}
	return ""
}

// parseDomains parses --domain, and checks that every environment gets different domains.
func parseDomains(values []string, production *desired.Deployment, environments []string) (domainMap, error) {
	old, m := httpDomains(production), domainMap{}
	for _, value := range values {
		from, to, namesOld := strings.Cut(strings.ToLower(value), "=")
		if !namesOld {
			from, to = parentOfAll(old), from
		}
		switch {
		case len(old) == 0:
			return nil, cli.Usagef("invalid --domain %q: %s has no route with a domain", value, production.Reference())
		case !slices.Contains(old, from):
			return nil, cli.Usagef("invalid --domain %q: write OLD=NEW, where OLD is %s", value, strings.Join(old, " or "))
		case desired.ProxyRules().Domain(strings.ReplaceAll(to, environmentPlaceholder, environments[0])) == "":
			return nil, cli.Usagef("invalid --domain %q: %q is not a domain", value, to)
		}
		for _, domain := range old { // www.OLD becomes www.NEW, unless it has its own flag
			if subdomain, isBelow := strings.CutSuffix(domain, "."+from); isBelow && m[domain] == "" {
				m[domain] = subdomain + "." + to
			}
		}
		m[from] = to
	}
	for _, domain := range old {
		if m[domain] = cmp.Or(m[domain], proposeDomain(domain, production)); m[domain] == "" {
			return nil, cli.Usagef("every domain below %s can receive production's cookies; choose one with --domain, "+
				"as in --domain '%s={env}.example.net'", topDomain(domain, production), domain)
		}
	}
	taken := map[string]bool{}
	for i := range production.Routes {
		taken[production.Routes[i].Domain] = true
	}
	for _, environment := range environments {
		for _, from := range old {
			to := m.domain(from, environment)
			if taken[to] {
				return nil, cli.Usagef("the domain %s would be used twice; choose another --domain, with %s in it for several environments", to, environmentPlaceholder)
			}
			taken[to] = true
		}
	}
	return m, nil
}

// topDomain returns the shortest domain of production that a domain is part of, without a leading www or *.
func topDomain(domain string, production *desired.Deployment) string {
	top := domain
	for i := range production.Routes {
		parent := strings.TrimPrefix(production.Routes[i].Domain, "*.")
		if short := strings.TrimPrefix(parent, "www."); strings.Contains(short, ".") {
			parent = short
		}
		if strings.HasSuffix(top, "."+parent) {
			top = parent
		}
	}
	return top
}

// proposeDomain returns a domain beside production's, so that it receives no cookie for a domain of production. It
// returns "" if that domain could belong to another owner, as example-staging.com does.
func proposeDomain(domain string, production *desired.Deployment) string {
	top := topDomain(domain, production)
	label, parent, _ := strings.Cut(top, ".")
	suffix, isICANN := publicsuffix.PublicSuffix(top)
	isPublic := isICANN || strings.Contains(suffix, ".")
	if isPublic && parent == suffix {
		return ""
	}
	return strings.TrimSuffix(domain, top) + label + "-" + environmentPlaceholder + strings.TrimPrefix(top, label)
}

// hosts returns an environment's counterparts of all domains of production. A domain that only redirects has the counterpart of its target.
func (m domainMap) hosts(production *desired.Deployment, environment string) composeedit.Hosts {
	hosts := composeedit.Hosts{}
	for i := range production.Routes {
		if r := &production.Routes[i]; r.Domain != "" {
			hosts[r.Domain] = m.domain(cmp.Or(r.RedirectTo(), r.Domain), environment)
		}
	}
	return hosts
}

// sharedSite returns a registrable domain, such as example.co.uk, below which both deployments have a route, or "".
func sharedSite(a, b *desired.Deployment) string {
	for _, domain := range httpDomains(a) {
		site, err := publicsuffix.EffectiveTLDPlusOne(domain)
		if err == nil && slices.ContainsFunc(httpDomains(b), func(other string) bool { return strings.HasSuffix("."+other, "."+site) }) {
			return site
		}
	}
	return ""
}

// domain returns an environment's counterpart of a domain of production.
func (m domainMap) domain(old, environment string) string {
	return strings.ReplaceAll(m[strings.ToLower(old)], environmentPlaceholder, environment)
}
