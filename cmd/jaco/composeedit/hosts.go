package composeedit

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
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

// plainAssignment matches a line of an env file whose value ends on that line.
var plainAssignment = regexp.MustCompile(`(?m)^(?:export )?(\w+)=("[^"\\\r\n]*"|'[^'\r\n]*'|[^\s"']+)(?:[ \t]+#.*|[ \t]*\r?)$`)

// Assignments returns the assignments of an env file that name a domain of production, with the new domain. It omits the
// values that look like secrets.
func (h Hosts) Assignments(text []byte) (lines []string) {
	values := map[string]string{} // the last assignment wins
	for _, match := range plainAssignment.FindAllStringSubmatch(string(text), -1) {
		values[match[1]] = match[2]
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if value := h.Replace(values[name]); value != values[name] && !desired.LooksSecret(name, strings.Trim(value, `"'`)) {
			lines = append(lines, name+"="+value)
		}
	}
	return lines
}
