package proxyimport

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// maxTraefikRule bounds a rule in bytes, and with it the depth of the parser's recursion.
const maxTraefikRule = 2048

var (
	traefikMatcher  = regexp.MustCompile("^(\\w+)\\(((?:\\s*(?:`[^`]*`|\"[^\"\\\\]*\")\\s*,?)+)\\s*\\)")
	traefikArgument = regexp.MustCompile("`[^`]*`|\"[^\"]*\"")
	// traefikVariable matches {name} or {name:pattern} in a rule of Traefik 2.
	traefikVariable     = regexp.MustCompile(`\{[a-zA-Z_]\w*(?::([^{}]*))?\}`)
	traefikOpenVariable = regexp.MustCompile(`\{[a-zA-Z_]`)
)

// parseTraefikRule returns one route for each alternative of a router's rule. An empty or
// unreadable rule may match any request.
func parseTraefikRule(rule string, rules *Rules) []proxyRoute {
	if rule == "" {
		return []proxyRoute{{}}
	}
	if len(rule) <= maxTraefikRule {
		p := &ruleParser{rules: rules, rest: rule}
		if routes := p.or(); !p.failed && strings.TrimSpace(p.rest) == "" {
			return routes
		}
	}
	return []proxyRoute{{obstacle: "the router's rule"}}
}

// ruleParser parses matchers that are combined with ||, &&, ! and parentheses.
type ruleParser struct {
	rules  *Rules
	rest   string
	failed bool
}

// accept consumes token if it is next.
func (p *ruleParser) accept(token string) (found bool) {
	p.rest, found = strings.CutPrefix(strings.TrimSpace(p.rest), token)
	return found
}

func (p *ruleParser) or() []proxyRoute {
	routes := p.and()
	for p.accept("||") {
		routes = append(routes, p.and()...)
	}
	return routes
}

func (p *ruleParser) and() []proxyRoute {
	routes := p.operand()
	for p.accept("&&") {
		right := p.operand()
		if len(routes)*len(right) > maxProxyRoutes {
			p.failed = true
			return nil
		}
		var product []proxyRoute
		for i := range routes {
			for j := range right {
				product = append(product, bothConditions(routes[i], &right[j]))
			}
		}
		routes = product
	}
	return routes
}

// bothConditions returns the route for the requests that match both a and b.
func bothConditions(a proxyRoute, b *proxyRoute) proxyRoute {
	if a.domain != "" && b.domain != "" || a.path != "" && b.path != "" || a.allow != nil && b.allow != nil {
		a.block("a rule that repeats a matcher")
	}
	a.domain, a.path = cmp.Or(a.domain, b.domain), cmp.Or(a.path, b.path)
	a.endsInSlash = a.endsInSlash || b.endsInSlash
	a.hostPattern = cmp.Or(a.hostPattern, b.hostPattern)
	a.exact = a.exact && b.obstacle == "" && b.path == "" || b.exact && a.obstacle == ""
	if a.allow == nil {
		a.allow = b.allow
	}
	a.block(b.obstacle)
	return a
}

func (p *ruleParser) operand() []proxyRoute {
	if p.accept("!") {
		p.operand()
		return []proxyRoute{{obstacle: "the negation in the router's rule"}}
	}
	if p.accept("(") {
		routes := p.or()
		p.failed = p.failed || !p.accept(")")
		return routes
	}
	m := traefikMatcher.FindStringSubmatch(p.rest)
	if m == nil {
		p.failed = true
		return nil
	}
	p.rest = p.rest[len(m[0]):]
	var arguments []string
	for _, argument := range traefikArgument.FindAllString(m[2], -1) {
		arguments = append(arguments, argument[1:len(argument)-1])
	}
	return p.matcherRoutes(m[1], arguments)
}

// compileHostPattern compiles the argument of HostRegexp, in the syntax of Traefik 2 or 3. It returns nil if it cannot.
func compileHostPattern(pattern string) *regexp.Regexp {
	if traefikVariable.MatchString(pattern) {
		pattern = traefikVariable.ReplaceAllStringFunc(pattern, func(variable string) string {
			return "(?:" + cmp.Or(traefikVariable.FindStringSubmatch(variable)[1], "[^.]+") + ")"
		})
		pattern = "^" + pattern + "$"
	}
	if traefikOpenVariable.MatchString(pattern) { // a variable with nested braces
		return nil
	}
	compiled, _ := regexp.Compile("(?i)" + pattern)
	return compiled
}

// isRejectedRule reports whether Traefik rejects a rule because of an unclosed quote or an empty domain.
func isRejectedRule(rule string) bool {
	return strings.Count(rule, "`")%2 == 1 && !strings.Contains(rule, `"`) || rule == "Host(``)"
}

// matcherRoutes returns the alternatives of one matcher.
func (p *ruleParser) matcherRoutes(matcher string, arguments []string) []proxyRoute {
	routes := slices.Repeat([]proxyRoute{{rules: p.rules}}, len(arguments))
	for i, argument := range arguments {
		switch r := &routes[i]; strings.ToLower(matcher) {
		case "host":
			r.domain = cmp.Or(argument, "?")
		case "hostregexp":
			r.domain = "?" // not a domain, so it counts as unknown
			r.hostPattern = compileHostPattern(argument)
		case "pathprefix":
			r.setPath(argument)
		case "path":
			r.setPath(argument)
			r.exact = r.path != ""
			r.block("the matcher Path")
		case "clientip":
			r.restrict(arguments)
			return routes[:1]
		default:
			r.block("the matcher " + r.rules.Quote(matcher))
			return routes[:1]
		}
	}
	return routes
}
