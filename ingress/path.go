package ingress

import (
	"iter"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// rawPath returns a request's path as the client sent it. URL.EscapedPath would encode the whole
// path again if it has a character such as "|", and so turn %2F into a slash.
func rawPath(u *url.URL) string {
	if u.RawPath != "" {
		return u.RawPath
	}
	return u.EscapedPath()
}

// segments yields the non-empty segments of a path.
func segments(p string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for p != "" {
			var segment string
			segment, p, _ = strings.Cut(p, "/")
			if segment != "" && !yield(segment) {
				return
			}
		}
	}
}

// unescape decodes all escapes in a path.
func unescape(path string) string { return decode(path, func(byte) bool { return true }) }

// separatorLength returns the length of the separator at the start of a raw path, or 0 if there is
// none. A separator is a slash or a backslash, escaped or not.
func separatorLength(path string) int {
	switch {
	case strings.HasPrefix(path, "/"), strings.HasPrefix(path, `\`):
		return 1
	case len(path) >= 3 && path[0] == '%' && (strings.EqualFold(path[:3], "%2f") || strings.EqualFold(path[:3], "%5c")):
		return 3
	}
	return 0
}

// normalize returns the decoded segments by which a raw path is routed. It drops empty segments and
// resolves "." and "..". For each segment, it also returns the offset of its end in the raw path.
func normalize(path string) (names []string, ends []int) {
	for start := 0; start < len(path); {
		end := start
		for end < len(path) && separatorLength(path[end:]) == 0 {
			end++
		}
		switch name := unescape(path[start:end]); withoutParameters(name) {
		case "", ".":
		case "..":
			depth := max(len(names)-1, 0)
			names, ends = names[:depth], ends[:depth]
		default:
			names, ends = append(names, name), append(ends, end)
		}
		start = end + separatorLength(path[end:])
	}
	return names, ends
}

// strip removes a route's prefix from the raw path of a matching request. The rest of the path keeps
// the client's spelling.
func strip(path, prefix string) string {
	_, ends := normalize(path)
	rest := path
	for range segments(prefix) {
		rest, ends = path[ends[0]:], ends[1:]
	}
	return "/" + rest[separatorLength(rest):]
}

// match is the result of a route lookup.
type match struct {
	table *table // the table that was searched
	route *route // nil if no route matches
	path  string // the raw path that the service receives
	// clientPath is the raw path that the client has sent. It differs from path with strip_path.
	clientPath string
	// others are the other routes with an allow list, a rate limit or a login that the service could
	// take the request for.
	others []*route
}

// match looks up a raw path in the trie of one host.
func (n *node) match(path string) match {
	m := match{route: n.route, path: path, clientPath: path}
	if len(n.children) == 0 {
		return m
	}
	if isPlain(path) {
		m.route = n.find(segments(path))
	} else {
		names, _ := normalize(path)
		if m.route = n.find(slices.Values(names)); n.route == nil && !n.routesAllReadings(path) {
			return match{} // an unrouted path must not become reachable through another spelling
		}
	}
	if m.route == nil {
		return match{}
	}
	if m.route.config.StripPath {
		m.path = strip(path, m.route.config.Path)
	}
	if len(n.restricted) > 0 && !n.addOthers(&m, path) {
		m.others = n.restricted
	}
	return m
}

// routesAllReadings reports whether every reading of a raw path stays below some route. It tolerates
// repeated slashes, escaped letters and matrix parameters in the route's own prefix.
func (n *node) routesAllReadings(path string) bool {
	all, complete := readings(path, pathRewrites)
	return complete && !slices.ContainsFunc(all, func(reading string) bool {
		return n.find(func(yield func(string) bool) {
			for segment := range segments(reading) {
				if !yield(unescape(segment)) {
					return
				}
			}
		}) == nil
	})
}

// addOthers fills in m.others for the raw path that the client sent. It returns false if the path
// has too many readings to check.
func (n *node) addOthers(m *match, path string) bool {
	own := &m.route.config
	anyRoute := func(*Route) bool { return true }
	// The service is unaware of routes to other services, so those routes do not hide its own.
	sameService := func(r *Route) bool {
		return r.Deployment == own.Deployment && r.Service == own.Service && r.Port == own.Port
	}
	sent, complete := readings(path, urlRewrites)
	for _, reading := range sent {
		n.addMatches(m, reading, anyRoute, nil)
		n.addMatches(m, reading, sameService, nil)
	}
	if !own.StripPath || !complete {
		return complete
	}
	received, complete := readings(m.path, urlRewrites)
	for _, reading := range received {
		// The service resolves ".." against its own root, which is the route's prefix.
		n.addMatches(m, own.Path+reading, anyRoute, nil)
		n.addMatches(m, own.Path+reading, sameService, nil)
		// If /v1 is stripped, the service cannot distinguish /v1/admin from its route /admin. Its
		// route "/" is left out, because that route would match every request.
		n.addMatches(m, reading, func(r *Route) bool { return sameService(r) && !r.StripPath && r.Path != "/" }, nil)
	}
	return complete
}

// addMatches adds the route with the longest prefix of a reading to m.others, if that route
// restricts requests. It tries each segment with and without regard to case, so it may add several
// routes. It ignores the routes for which counts returns false. The parameter best is the match above n.
func (n *node) addMatches(m *match, reading string, counts func(*Route) bool, best *route) {
	if n.route != nil && counts(&n.route.config) {
		best = n.route
	}
	reading = strings.TrimPrefix(reading, "/")
	segment, _, _ := strings.Cut(reading, "/")
	for _, child := range n.openEnded {
		switch {
		case !counts(&child.route.config):
		case strings.HasPrefix(segment, child.prefix):
			best = child.route
		case strings.HasPrefix(foldCase(segment), foldCase(child.prefix)):
			m.addOther(child.route)
		}
	}
	for _, child := range n.folded[foldCase(segment)] {
		child.addMatches(m, reading[len(segment):], counts, best)
	}
	if n.children[segment] == nil && best != nil {
		m.addOther(best)
	}
}

// addOther adds a route to m.others, if the route restricts requests.
func (m *match) addOther(r *route) {
	if r != m.route && r.config.restricts() && !slices.Contains(m.others, r) {
		m.others = append(m.others, r)
	}
}

// foldCase converts a segment to lower case. It also converts letters such as "ſ", whose upper case
// is an ASCII letter.
func foldCase(segment string) string {
	return strings.Map(func(r rune) rune { return unicode.ToLower(unicode.ToUpper(r)) }, segment)
}
