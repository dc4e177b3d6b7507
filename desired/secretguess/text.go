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
	// secretPart has one group in each alternative, which matches the secret.
	secretPart = regexp.MustCompile(`(?i)(?:pass|passwd|password|pwd|secret|token|key|authorization)\b(?:, value:|[=:])? *(?:bearer |basic )?([^\s,\]}]+)|` +
		`://[^\s/:@]*:([^\s/]+)@|\w:([^\s/]+)@(?:tcp|unix)\(|hooks\.slack\.com/(\S+)`)
	// variableOnly matches ${NAME}. The closing brace is optional, because secretPart may end before it.
	variableOnly = regexp.MustCompile(`^["']?\$\{\w+\}?$`)
)

// HasPasswordArgument reports whether a command passes a literal value to an option such as --password.
func HasPasswordArgument(command string) bool { return literalPassword.MatchString(command) }

// PrecedesPassword reports whether a text ends with an option or a key whose value is a password.
func PrecedesPassword(text string) bool { return beforePassword.MatchString(text) }

// Hidden replaces a secret in the result of Hide.
const Hidden = "(hidden)"

// Hide replaces the parts of a value that look like a secret, or the whole value if its name relates to secrets. A
// reference such as ${NAME} stays. The name may be empty.
func Hide(name, value string) string {
	if value == "" || variableOnly.MatchString(value) {
		return value
	}
	if relatedName.MatchString(name) || IsSecretName(name) {
		return Hidden
	}
	var out strings.Builder
	copied := 0
	for _, match := range secretPart.FindAllStringSubmatchIndex(value, -1) {
		for i := 2; i < len(match); i += 2 {
			if start, end := match[i], match[i+1]; start >= 0 && !variableOnly.MatchString(value[start:end]) {
				out.WriteString(value[copied:start] + Hidden)
				copied = end
			}
		}
	}
	return out.String() + value[copied:]
}
