package stackimport

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// The functions in this file guess which texts are secret. They cannot find every secret, so the import also
// lists what it writes in plaintext.

var (
	// randomText matches a value that could be a generated key, and passwordHash a line of htpasswd.
	randomText   = regexp.MustCompile(`^[A-Za-z0-9+/=_!@#%^&*$-]{16,}$`)
	passwordHash = regexp.MustCompile(`:(\$+(2[abxy]|apr1|[156])\$|\{SHA\})`)
	// login matches user:password@host.
	login = regexp.MustCompile(`^[\w.-]+:[^\s/@]+@`)
	// ordinaryName and ordinaryValue match the variables that are clearly not secret.
	ordinaryName = regexp.MustCompile(`(?i)(^|_)(tz|timezone|p?[ug]id|umask|port|host|hostname|domain|dir|path|pwd|home|version|tag|level|env|lang|db|database|name|` +
		`user|username)$`)
	ordinaryValue = regexp.MustCompile(`(?i)^(|true|false|yes|no|on|off|[0-9]{1,3})$|\{\{`)
)

// looksSecret reports whether the name or the value of a variable suggests a secret.
func looksSecret(name, value string) bool {
	random := randomText.MatchString(value) && value[0] != '/' && strings.ContainsAny(value, "0123456789") && !ordinaryName.MatchString(name)
	return desired.LooksSecret(name, value) || isLogin(name, value) || passwordHash.MatchString(value) || random
}

// loginName matches the variables whose value may be a user and a password, or a shared key.
var loginName = regexp.MustCompile(`(?i)(^|_)(user|auth|cookie)$`)

// isLogin reports whether a variable seems to hold credentials, although its name does not say so.
func isLogin(name, value string) bool {
	m := loginName.FindStringSubmatch(name)
	return m != nil && (strings.ContainsAny(value, ":/") && !strings.Contains(value, "//") && !numericUser.MatchString(value) ||
		strings.EqualFold(m[2], "cookie") && !ordinaryValue.MatchString(value)) || login.MatchString(value) && !strings.Contains(value, "@sha256:")
}

// secretOption matches the options that are followed by a password.
const secretOption = `(?i:--?[\w.-]*(?:password|requirepass|token|secret)[= ]+|\b(?:mysql|mariadb)\S* .*\B-p|\b(?:redis|valkey)-cli .*\B-a +)["']?`

var (
	numericUser    = regexp.MustCompile(`^\d+:\d+$`)
	secretLiteral  = regexp.MustCompile(secretOption + `[^\s"'$/-]`)
	secretVariable = regexp.MustCompile(secretOption + `\$\{?(\w+)`)
	withDefault    = regexp.MustCompile(`\$\{(\w+):?-([^${}]+)\}`)
	commentedOut   = regexp.MustCompile(`^\s*#[\s-]*["']?([\w.]+)(?:=|: +)["']?([^\s"'$]+)["']?\s*$`)
)

// isSecretArgument reports whether a command passes a variable to an option such as --password.
func isSecretArgument(command, variable string) bool {
	return slices.ContainsFunc(secretVariable.FindAllStringSubmatch(command, -1), func(m []string) bool { return m[1] == variable })
}

// isLiteralSecret reports whether a value of a compose file seems to contain a secret, which may be a variable's default.
func isLiteralSecret(steps []string, value string) bool {
	if len(steps) == 0 {
		return false
	}
	if slices.ContainsFunc(withDefault.FindAllStringSubmatch(value, -1), func(m []string) bool { return desired.LooksSecret(m[1], m[2]) }) {
		return true
	}
	value = withDefault.ReplaceAllString(value, "$2")
	if strings.Contains(strings.ReplaceAll(value, "$$", ""), "$") {
		return secretLiteral.MatchString(value)
	}
	key := ""
	if len(steps) > 1 && slices.Contains([]string{"environment", "labels", "args"}, steps[len(steps)-2]) || strings.HasPrefix(steps[0], "x-") {
		key = steps[len(steps)-1]
	}
	return desired.LooksSecret(key, value) || key != "" && isLogin(key, value) || secretLiteral.MatchString(value)
}

// secretComments returns the comments of a compose file that seem to set a secret.
func secretComments(data []byte) (found []literal) {
	for i, line := range strings.Split(string(data), "\n") {
		if m := commentedOut.FindStringSubmatch(line); m != nil && desired.LooksSecret(m[1], m[2]) {
			found = append(found, literal{name: m[1], place: fmt.Sprintf("the comment in line %d", i+1)})
		}
	}
	return found
}

// literal is a text in a compose file that seems to be a secret.
type literal struct {
	name  string // of the variable, label or field
	place string
}

// secretLiterals returns the secrets that one value of a compose file seems to contain.
func secretLiterals(steps []string, value string) []literal {
	if !isLiteralSecret(steps, value) {
		return nil
	}
	return []literal{{name: steps[len(steps)-1], place: strings.Join(steps, ".")}}
}

// checkLiterals reports the secrets that a compose file seems to contain.
func (d *deployment) checkLiterals(file string) {
	var places []string
	for _, l := range d.sources.literals[file] {
		places = append(places, l.place)
	}
	if len(places) > 0 && !d.options.AllowPlaintext && !d.git.has(file) {
		d.failf("%s may have a secret in %s; pass it as ${VAR}, or pass --allow-plaintext", file, strings.Join(places, ", "))
	} else if len(places) > 0 {
		d.todof("%s may be a secret in plaintext; move it to an encrypted variable", strings.Join(places, ", "))
	}
}
