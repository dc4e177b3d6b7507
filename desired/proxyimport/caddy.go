package proxyimport

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
)

var (
	caddyLabel = regexp.MustCompile(`^(caddy(?:_\d+)?)(?:\.(.+))?$`)
	// caddyOrdinal matches the numeric prefix or suffix of a label segment, as in 1_header or
	// header_1. The numbers only order directives and make their labels unique.
	caddyOrdinal   = regexp.MustCompile(`^\d+_|_\d+$`)
	caddyUpstreams = regexp.MustCompile(`^(?:(\S+) )?\{\{ ?upstreams(?: http)?(?: (\d+))? ?\}\}$`)
	// caddyHarmless matches the directives and global options, with arguments, that do not restrict
	// access.
	caddyHarmless = regexp.MustCompile(`^((encode|log|email|acme_ca|acme_dns|tls (dns|resolvers|ca))( .*)?|tls( \S+@\S+)?)$`)
	caddyDeny     = regexp.MustCompile(`^(?:abort (@\S+)|(?:respond|error) (@\S+)(?: .*)?)$`)
)

// caddyPrivateRanges lists the IP ranges of Caddy's shortcut private_ranges.
var caddyPrivateRanges = []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "127.0.0.0/8", "fd00::/8", "::1"}

// caddySite is the site block that the labels with one prefix, such as caddy_1, describe.
type caddySite struct {
	addresses  string
	directives []caddyDirective
	// matchers holds the conditions of each named Caddy matcher, each split into words. A request
	// matches only if it meets all conditions.
	matchers map[string][][]string
}

type caddyDirective struct {
	label string
	line  string // the directive, its subdirectives and its arguments, separated by spaces
}

func readCaddySites(labels map[string]string) map[string]*caddySite {
	sites := map[string]*caddySite{}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		m := caddyLabel.FindStringSubmatch(key)
		if m == nil {
			continue
		}
		if sites[m[1]] == nil {
			sites[m[1]] = &caddySite{matchers: map[string][][]string{}}
		}
		site := sites[m[1]]
		if m[2] == "" {
			site.addresses = labels[key]
			continue
		}
		var words []string
		for name := range strings.SplitSeq(m[2], ".") {
			words = append(words, caddyOrdinal.ReplaceAllString(name, ""))
		}
		words = append(words, strings.Fields(labels[key])...)
		switch {
		case strings.Contains(strings.TrimSpace(labels[key]), "\n"): // may hold further directives
			site.directives = append(site.directives, caddyDirective{label: key})
		case strings.HasPrefix(words[0], "@"):
			site.matchers[words[0]] = append(site.matchers[words[0]], words[1:])
		default:
			site.directives = append(site.directives, caddyDirective{key, strings.Join(words, " ")})
		}
	}
	return sites
}

// restrictByMatcher limits the route r to the client IP ranges in a named Caddy matcher. The
// matcher must have a single condition that starts with the given words, such as "remote_ip".
// restrictByMatcher reports whether the matcher has that form.
func (s *caddySite) restrictByMatcher(r *proxyRoute, name string, start ...string) bool {
	conditions := s.matchers[name]
	if len(conditions) != 1 || len(conditions[0]) <= len(start) || !slices.Equal(conditions[0][:len(start)], start) {
		return false
	}
	ranges := conditions[0][len(start):]
	if i := slices.Index(ranges, "private_ranges"); i >= 0 {
		ranges = slices.Concat(ranges[:i], caddyPrivateRanges, ranges[i+1:])
	}
	r.restrict(ranges)
	return true
}

// routes returns the settings of the whole site, and a route for each reverse_proxy directive. The
// parameter owner identifies the site in the deployment.
func (s *caddySite) routes(owner string, rules *Rules) (site proxyRoute, proxied []proxyRoute) {
	site.rules = rules
	var upstreams [][]string
	blocks := &caddyBlocks{forward: map[string]string{}, zone: map[string]string{}, labels: map[string]string{}}
	proxyOption := "" // the label of an option that applies to one reverse_proxy directive
	for _, d := range s.directives {
		arguments, isProxy := strings.CutPrefix(d.line, "reverse_proxy ")
		upstream, deny := caddyUpstreams.FindStringSubmatch(arguments), caddyDeny.FindStringSubmatch(d.line)
		switch {
		case isProxy && upstream != nil:
			upstreams = append(upstreams, upstream)
		case d.line == "tls internal":
			site.tls = tlsInternal
		case caddyHarmless.MatchString(d.line):
			site.compress = site.compress || strings.HasPrefix(d.line, "encode")
		case deny != nil && s.restrictByMatcher(&site, deny[1]+deny[2], "not", "remote_ip"):
		case !site.applyCaddyOption(d, owner, blocks):
			site.block("the label " + rules.Quote(d.label))
			site.mayRestrict = site.mayRestrict || len(d.line) > maxTraefikRule || restrictingDirective.MatchString(d.line)
		case isProxy:
			proxyOption = d.label
		}
	}
	site.applyCaddyBlocks(blocks)
	if proxyOption != "" && len(upstreams) > 1 {
		site.block("the label " + rules.Quote(proxyOption))
	}
	for _, upstream := range upstreams {
		r, matcher := site, upstream[1]
		r.port = number(upstream[2])
		prefix, isPrefix := strings.CutSuffix(matcher, "*")
		switch {
		case matcher == "":
		case strings.HasPrefix(matcher, "@") && s.restrictByMatcher(&r, matcher, "remote_ip"):
		case isPrefix:
			r.setPath(prefix)
		default:
			r.block("the matcher of reverse_proxy")
		}
		proxied = append(proxied, r)
	}
	return site, proxied
}

// caddyRoutes returns the routes of caddy-docker-proxy's labels.
func caddyRoutes(services []Service, rules *Rules) (routes []proxyRoute) {
	for _, s := range services {
		sites := readCaddySites(s.Labels)
		for _, prefix := range slices.Sorted(maps.Keys(sites)) {
			addresses := commaList(sites[prefix].addresses)
			switch {
			case len(addresses) == 0: // global options, which apply to all sites
				addresses = []string{""}
			case strings.HasPrefix(addresses[0], "("): // a snippet; a site that imports it gets no suggestion
				continue
			}
			site, proxied := sites[prefix].routes(prefix+"-"+s.Name, rules)
			for i := range proxied {
				proxied[i].service = s.Name
			}
			if (site.obstacle != "" || site.redirectTo != "") && len(proxied) == 0 {
				site.service = s.Name // so that Suggest adds a note for the site
			}
			// Caddy merges the site blocks of all services, so this site's restrictions also apply
			// to other services' routes on the same address.
			if site.obstacle != "" || site.allow != nil || site.redirectTo != "" || site.login() != "" || !new(proxyOptions).hasGuardsOf(&site.proxyOptions) {
				site.priority = math.MaxInt
				proxied = append(proxied, site)
			}
			for _, address := range addresses {
				host := strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://")
				for _, r := range proxied {
					if len(routes) > rules.MaxRoutes {
						return routes
					}
					r.proxy, r.stack, r.field, r.domain = proxyCaddy, s.Stack, "labels", strings.TrimSuffix(strings.TrimSuffix(host, ":80"), ":443")
					if end := strings.IndexAny(r.domain, ":/"); end > 0 {
						r.domain = r.domain[:end]
						r.block("the port or path in the site address")
					}
					routes = append(routes, r)
				}
			}
		}
	}
	return routes
}
