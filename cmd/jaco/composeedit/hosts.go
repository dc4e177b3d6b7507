package composeedit

import (
	"regexp"
	"slices"
	"strings"
)

// Hosts maps the domains of production, in lower case, to the domains of a new environment.
type Hosts map[string]string

// hostUse matches a host name with its context. The groups are the prefix, the scheme within it, the host and the port. The prefix
// is the start of a URL up to its host, or a character that shows a different use of the name.
var hostUse = regexp.MustCompile(`(?i)((?:([a-z][a-z0-9+]*):)?//(?:[^/@\s,?#"]*@)?|[/@]|\}\.?)?([\w*-]+(?:\.[\w-]+)+)(:\d+)?`)

// Replace replaces the whole host names in a text. It keeps e-mail addresses, file paths, and addresses with another protocol or
// port than a route's. For example, postgres://shop.example.com would still reach production's port under any name of the nodes.
func (h Hosts) Replace(text string) string {
	return hostUse.ReplaceAllStringFunc(text, func(use string) string {
		groups := hostUse.FindStringSubmatch(use)
		prefix, scheme, host, port := groups[1], groups[2], groups[3], groups[4]
		isHost := prefix == "" || strings.Contains(prefix, "//")
		isWeb := slices.Contains([]string{"", "http", "https", "ws", "wss"}, strings.ToLower(scheme)) && slices.Contains([]string{"", ":80", ":443"}, port)
		if replacement, found := h[strings.ToLower(host)]; found && isHost && isWeb {
			return prefix + replacement + port
		}
		return use
	})
}
