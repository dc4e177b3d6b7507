package stackimport

import (
	"regexp"
	"slices"
	"strings"
)

// use describes where the compose files refer to a variable.
type use struct {
	structural bool // in a field such as an image, a mount or a port
	text       bool // in free text that cannot hold an encrypted variable, such as a command
	secret     bool // as the value of an option such as --password
	required   bool // at least once without a default
}

var reference = regexp.MustCompile(`\$\$|\$(?:\{(\w+)(:?[-+])?|([A-Za-z_]\w*))`)

// textFields are the fields of a service that hold free text, and cannot hold an encrypted variable.
var textFields = []string{"command", "entrypoint", "healthcheck", "labels", "deploy.labels", "post_start", "pre_stop", "logging"}

func (s *sources) recordUses(steps []string, value string) {
	field := serviceField(steps)
	if len(steps) == 0 || strings.HasPrefix(steps[0], "x-") || strings.HasPrefix(field, "x-") || field == "build" {
		return
	}
	if len(steps) == 3 && steps[2] == "environment" && (steps[0] == "secrets" || steps[0] == "configs") {
		value = "${" + value + "}"
	}
	for _, m := range reference.FindAllStringSubmatch(value, -1) {
		if name := m[1] + m[3]; name != "" {
			u := s.uses[name]
			u.required = u.required || m[2] == ""
			switch {
			case field == "environment", steps[0] == "secrets" && steps[len(steps)-1] == "environment":
			case slices.Contains(textFields, field), steps[0] == "configs":
				u.text, u.secret = true, u.secret || isSecretArgument(value, name)
			default:
				u.structural = true
			}
			s.uses[name] = u
		}
	}
}
