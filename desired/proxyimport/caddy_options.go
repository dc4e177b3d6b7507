package proxyimport

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	// caddyHeader matches a directive that removes one header, or sets it to one value.
	caddyHeader = regexp.MustCompile(`^(header|request_header|reverse_proxy header_up|reverse_proxy header_down) ` +
		`(?:-(\w[\w-]*)|(\w[\w-]*) (?:"([^"\\]+)"|([^\s"\\` + "`" + `]+)))$`)
	caddyRedirect = regexp.MustCompile(`^redir https://([^/{}\s]+)\{uri\}(?: (?:permanent|temporary|30[1278]))?$`)
	// caddyAllUsers matches the first line of a basic_auth block that covers the whole site.
	caddyAllUsers = regexp.MustCompile(`^basic_?auth( \*)?( bcrypt)?$`)
	// caddyZoneSetting matches a setting of the rate limit plugin.
	caddyZoneSetting = regexp.MustCompile(`^rate_limit zone(?: (key|events|window))? (\S+)$`)
)

// caddyBlocks collects the directives that span several labels.
type caddyBlocks struct {
	forward map[string]string // the arguments of forward_auth by subdirective; "" holds the upstream
	zone    map[string]string // the settings of the rate limit; "" holds the zone's name
	// labels holds, by directive, the label that opens its block. A second block is not translated.
	labels map[string]string
}

// applyCaddyOption translates a directive, or saves it in blocks. It reports whether it could. The
// parameter owner identifies the site.
func (r *proxyRoute) applyCaddyOption(d caddyDirective, owner string, blocks *caddyBlocks) bool {
	name, arguments, _ := strings.Cut(d.line, " ")
	segments := strings.Split(d.label, ".") // the site, the directive and its subdirectives
	header, redirect := caddyHeader.FindStringSubmatch(d.line), caddyRedirect.FindStringSubmatch(d.line)
	switch {
	case d.line == "header", d.line == "header defer", d.line == "rate_limit":
	case header != nil && (header[1] == "header" || strings.HasSuffix(header[1], "down")):
		r.setHeader(header[2]+header[3], header[4]+header[5])
	case header != nil:
		r.setRequestHeader(header[2]+header[3], header[4]+header[5])
	case redirect != nil:
		r.redirect(redirect[1])
	case d.line == "reverse_proxy lb_policy cookie":
		r.sticky = true
	case name == "basic_auth", name == "basicauth":
		r.requirePassword(owner)
		return blocks.isOnly("basic_auth", segments[1]) && (len(segments) == 3 || caddyAllUsers.MatchString(d.line))
	case name == "forward_auth":
		subdirective := ""
		if len(segments) > 2 {
			subdirective, arguments, _ = strings.Cut(arguments, " ")
		}
		known := subdirective == "" || subdirective == "uri" || subdirective == "copy_headers"
		return known && blocks.isOnly(name, segments[1]) && setOnce(blocks.forward, subdirective, arguments)
	case name == "rate_limit":
		setting := caddyZoneSetting.FindStringSubmatch(d.line)
		return setting != nil && setOnce(blocks.zone, setting[1], setting[2])
	default:
		return false
	}
	return true
}

// isOnly reports whether a label belongs to the site's only block of a directive.
func (b *caddyBlocks) isOnly(directive, label string) bool {
	setOnce(b.labels, directive, label)
	return b.labels[directive] == label
}

// setOnce sets a key, unless it exists. It reports whether it did.
func setOnce(settings map[string]string, key, value string) bool {
	_, exists := settings[key]
	if !exists {
		settings[key] = value
	}
	return !exists
}

// applyCaddyBlocks translates the collected directives.
func (r *proxyRoute) applyCaddyBlocks(blocks *caddyBlocks) {
	if f := blocks.forward; len(f) > 0 {
		upstream := strings.TrimPrefix(f[""], "http://")
		if strings.ContainsAny(upstream, " /@*?#") || !strings.HasPrefix(f["uri"], "/") { // a matcher, several upstreams or no uri
			r.block("the arguments of forward_auth")
		}
		r.requireForwardAuth("http://"+upstream+f["uri"], strings.Fields(f["copy_headers"]))
	}
	if z := blocks.zone; len(z) > 0 {
		events, errEvents := strconv.Atoi(z["events"])
		window, errWindow := time.ParseDuration(z["window"])
		if errEvents != nil || errWindow != nil || z["key"] != "{remote_host}" && z["key"] != "{client_ip}" {
			r.block("the rate limit")
		}
		// The plugin counts requests in a sliding window. In one window, a token bucket admits its
		// burst and its refill, so each may be half of the limit.
		r.limitRate(events/2, window, events/2)
	}
}
