package stackimport

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
	"github.com/jaco-sh/jaco/desired/secretguess"
)

// use records that the compose files refer to a variable.
type use struct {
	required bool // at least once without a default
}

var reference = regexp.MustCompile(`\$\$|\$(?:\{(\w+)(:?[-+])?|([A-Za-z_]\w*))`)

func (s *sources) recordUses(steps []string, value string) {
	for _, m := range reference.FindAllStringSubmatch(withReference(steps, value), -1) {
		if name := m[1] + m[3]; name != "" {
			s.uses[name] = use{required: s.uses[name].required || m[2] == "" && !isIgnoredField(steps)}
		}
	}
}

// withReference returns ${NAME} for the fields that name a variable without that syntax, and otherwise the value.
func withReference(steps []string, value string) string {
	switch {
	case len(steps) == 3 && steps[2] == "environment" && (steps[0] == "secrets" || steps[0] == "configs"):
		return "${" + value + "}"
	case len(steps) == 5 && steps[3] == "environment" && value == "": // of a hook
		return "${" + steps[4] + "-}"
	}
	return value
}

// isIgnoredField reports whether JACO ignores a field of a compose file.
func isIgnoredField(steps []string) bool {
	field := serviceField(steps)
	isExtension := strings.HasPrefix(field, "x-") && !strings.HasPrefix(field, "x-jaco-")
	return len(steps) == 0 || strings.HasPrefix(steps[0], "x-") || isExtension || field == "build"
}

// fieldUse describes the fields in which a deployment uses a variable.
type fieldUse struct {
	readable  string // a field that cannot hold an encrypted variable, or ""
	dropped   bool   // in a label that the container does not get if the variable is encrypted
	freeText  bool   // one of those fields or labels may hold any text, unlike an image or a port
	password  bool   // after an option such as --password
	secretKey bool   // as the value of another name that suggests a secret
}

// fieldUses collects the uses of a deployment's variables.
type fieldUses struct {
	byName map[string]fieldUse
	// inactive lists the services that JACO will not run.
	inactive []string
	// dropsProxyLabels is set if routes replace the labels of another proxy.
	dropsProxyLabels bool
}

// readFieldUses returns the uses of the variables in the compose files and the label files.
func (d *deployment) readFieldUses() map[string]fieldUse {
	uses := fieldUses{
		byName: map[string]fieldUse{}, inactive: slices.AppendSeq(slices.Clone(d.replaced), maps.Keys(d.model.DisabledServices)),
		dropsProxyLabels: len(d.settings.routes)+len(d.replaced) > 0,
	}
	for _, file := range slices.Sorted(maps.Keys(d.sources.compose)) {
		var list, earlier []string
		walkValues(d.sources.compose[file], func(steps []string, value string) {
			if !slices.Equal(steps, list) {
				list, earlier = steps, nil
			}
			uses.add(steps, earlier, withReference(steps, value))
			earlier = append(earlier, value)
		})
	}
	for _, service := range d.services() {
		for _, file := range service.LabelFiles {
			data, _ := os.ReadFile(file) // copyComposeFiles has reported any error
			for line := range strings.Lines(string(data)) {
				key, value, _ := strings.Cut(line, "=")
				uses.add([]string{"services", service.Name, "labels", strings.TrimSpace(key)}, nil, value)
			}
		}
	}
	return uses.byName
}

// walkValues visits each scalar of a compose file that sources.add has accepted.
func walkValues(data []byte, visit func(steps []string, value string)) {
	var document yaml.Node
	if yaml.Unmarshal(data, &document) == nil {
		newSources(nil).walk(&document, nil, visit)
	}
}

// insideHostRule matches the start of a Traefik rule, up to a place in the argument of Host.
var insideHostRule = regexp.MustCompile(`\bHost(SNI)?\([^)]*$`)

// add records the variables in one value. The parameter earlier holds the items before it, if it is in a list.
func (f fieldUses) add(steps, earlier []string, value string) {
	field := serviceField(steps)
	if isIgnoredField(steps) || field != "" && slices.Contains(f.inactive, steps[1]) {
		return
	}
	key, previous := steps[len(steps)-1], ""
	if len(earlier) > 0 {
		previous = earlier[len(earlier)-1] + " "
	}
	visitReferences(key, func(name, _ string) { // the name of a label or variable
		u := f.byName[name]
		u.readable = strings.Join(steps[:len(steps)-1], ".")
		f.byName[name] = u
	})
	visitReferences(value, func(name, before string) {
		u := f.byName[name]
		u.password = u.password || secretguess.PrecedesPassword(previous+before)
		u.secretKey = u.secretKey || key != name && secretguess.IsSecretName(key)
		isDomain := insideHostRule.MatchString(before) || key == "caddy"
		switch {
		case allowsSecret(steps, earlier, before):
		case field == "deploy.labels", field == "labels" && f.dropsProxyLabels && proxyimport.IsLabel(key):
			u.dropped, u.freeText = true, u.freeText || !isDomain
		default:
			u.readable, u.freeText = strings.Join(steps, "."), u.freeText || isFreeText(steps) && !isDomain
		}
		f.byName[name] = u
	})
}

// visitReferences visits each variable in a text, with the text before it.
func visitReferences(text string, visit func(name, before string)) {
	for _, at := range reference.FindAllStringSubmatchIndex(text, -1) {
		if name := reference.ExpandString(nil, "$1$3", text, at); len(name) > 0 {
			visit(string(name), text[:at[0]])
		}
	}
}

// allowsSecret reports whether a place in a field can hold an encrypted variable. The place follows the list items in
// earlier, and the text before.
func allowsSecret(steps, earlier []string, before string) bool {
	inFirstWord := len(earlier) == 0 && !strings.ContainsAny(strings.TrimSpace(before+"$"), " \t\n")
	switch serviceField(steps) {
	case "environment":
		return len(steps) == 4
	case "labels":
		return len(steps) == 4 && desired.LabelAllowsSecret(steps[3])
	case "entrypoint":
		return !inFirstWord
	case "command": // the first word may name the program
		return !inFirstWord || strings.HasPrefix(before, "-")
	case "healthcheck":
		return steps[len(steps)-1] == "test" && !slices.Equal(earlier, []string{"CMD"})
	}
	return steps[0] == "secrets" && steps[len(steps)-1] == "environment"
}

// isFreeText reports whether a field may hold any text.
func isFreeText(steps []string) bool {
	textFields := []string{"command", "entrypoint", "labels", "annotations", "post_start", "pre_stop", "logging", "x-jaco-backup"}
	return slices.Contains(textFields, serviceField(steps)) || steps[0] == "configs" || slices.Contains(steps, "driver_opts")
}
