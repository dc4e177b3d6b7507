package secretguess

import (
	"regexp"
	"strings"
)

// This file finds secrets inside a longer text, such as a command.

// passwordOption matches the options that are followed by a password.
const passwordOption = `(?i:--?[\w.-]*(?:password|requirepass|token|secret)[= ]+|\b(?:mysql|mariadb)\S* .*\B-p|\b(?:redis|valkey)-cli .*\B-a +)["']?`

var (
	literalPassword = regexp.MustCompile(passwordOption + `[^\s"'$/-]`)
	beforePassword  = regexp.MustCompile(`(?:` + passwordOption + `|(?i:passw(?:or)?d)["']? *[=:] *["']?)$`)
	// secretPart and driverPassword have one group in each alternative, which matches the secret.
	secretPart = regexp.MustCompile(`(?i)(?:pass|passwd|password|pwd|secret|token|key|authorization)\b(?:, value:|[=:])? *(?:bearer |basic )?([^\s,\]}]+)|` +
		`://[^\s/:@]*:([^\s/]+)@|hooks\.slack\.com/(\S+)`)
	// driverPassword matches the address of Go's MySQL driver. As an alternative of secretPart, it would read to the end
	// of the word again for each match of another alternative.
	driverPassword = regexp.MustCompile(`(?i)\w:([^\s/]+)@(?:tcp|unix)\(`)
	// variableOnly matches ${NAME}. The closing brace is optional, because secretPart may end before it.
	variableOnly = regexp.MustCompile(`^["']?\$\{\w+\}?$`)
)

// HasPasswordArgument reports whether a command passes a literal value to an option such as --password.
func HasPasswordArgument(command string) bool { return literalPassword.MatchString(command) }

// PrecedesPassword reports whether a text ends with an option or a key whose value is a password.
func PrecedesPassword(text string) bool {
	return beforePassword.MatchString(text[max(len(text)-maxValue, 0):])
}

// Hidden replaces a secret in the result of Hide.
const Hidden = "(hidden)"

// Hide replaces the parts of a value that look like a secret, or the whole value if its name relates to secrets. A
// reference such as ${NAME} stays. The name may be empty. Of a long value, only the words in the first maxValue bytes
// are checked, and the rest is hidden.
func Hide(name, value string) string {
	if value == "" || len(value) <= maxValue && variableOnly.MatchString(value) {
		return value
	}
	if IsSecretName(name) || relatedName.MatchString(name) {
		return Hidden
	}
	rest := ""
	if len(value) > maxValue {
		// No secret part contains a space, so the cut does not leave half of a secret.
		value = value[:strings.LastIndexAny(value[:maxValue], spaces)+1]
		rest = Hidden
	}
	if strings.Contains(value, "@") {
		value = hideGroups(driverPassword, value)
	}
	return hideGroups(secretPart, value) + rest
}

// hideGroups replaces the text that the groups of a pattern match, except for references to variables.
func hideGroups(pattern *regexp.Regexp, value string) string {
	var out strings.Builder
	copied := 0
	for _, match := range pattern.FindAllStringSubmatchIndex(value, -1) {
		for i := 2; i < len(match); i += 2 {
			if start, end := match[i], match[i+1]; start >= 0 && !variableOnly.MatchString(value[start:end]) {
				out.WriteString(value[copied:start] + Hidden)
				copied = end
			}
		}
	}
	return out.String() + value[copied:]
}
