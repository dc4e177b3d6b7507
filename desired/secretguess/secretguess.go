// Package secretguess guesses from names and values which texts are secret. The compiler's warnings, the plan and the
// import all use it. It cannot find every secret, and some of its guesses are wrong.
package secretguess

import (
	"regexp"
	"strings"
)

// Rating is how likely a value is a secret.
type Rating int

// The ratings, in ascending order.
const (
	Ordinary Rating = iota // clearly not secret, such as a time zone or a port
	Unknown
	Possible // the value looks like a generated key or a password hash
	Likely   // the name suggests a secret, or the value suggests a login
	Certain  // the value contains a password or a private key
)

// Patterns for names.
var (
	// requiredName and descriptiveName define IsRequiredName, and must not change. Add new words to secretName.
	requiredName    = regexp.MustCompile(`(?i)(passw(or)?d|passphrase|secret|apikey)|(^|[_.-])(pass|pw|[a-z]*_pwd|token|salt|credentials?|dsn)($|[_.-])|[_.-]key$`)
	descriptiveName = regexp.MustCompile(`(?i)[_.-](file|path|dir|url|uri|endpoint|name|id|type|length|ttl|timeout|lifetime|expiry|enabled?)$|public_?key`)
	secretName      = regexp.MustCompile(`(?i)(db|sql|pg|redis|admin|root|user|smtp|mail)(pass|pwd?)$|[a-z]token$|(access|auth|license|private)key$`)
	// relatedName matches any name with a word that relates to secrets.
	relatedName = regexp.MustCompile(`(?i)pass|pwd|secret|token|key|credential|private|salt|webhook|dsn|auth(orization)?$`)
	// loginName matches the variables whose value may be a user and a password, or a shared key.
	loginName    = regexp.MustCompile(`(?i)(^|_)(user|auth|cookie)$`)
	ordinaryName = regexp.MustCompile(`(?i)(^|_)(tz|timezone|p?[ug]id|umask|port|host|hostname|(sub)?domain(name)?(_?\d)?|fqdn|dir|path|pwd|home|version|tag|` +
		`level|env|lang|db|database|name|user|username)$`)
)

// Patterns for values.
var (
	credential   = regexp.MustCompile(`://[^\s/:@]*:[^\s/@]+@|-----BEGIN [A-Z ]*PRIVATE KEY`)
	login        = regexp.MustCompile(`^[\w.-]+:[^\s/@]+@`)
	notLogin     = regexp.MustCompile(`^(mailto|sip|xmpp):|@sha256:|^\d+:\d+$`)
	passwordHash = regexp.MustCompile(`:(\$+(2[abxy]|apr1|[156])\$|\{SHA\})`)
	randomText   = regexp.MustCompile(`^[A-Za-z0-9+=_!@#%^&*$-][A-Za-z0-9+/=_!@#%^&*$-]{15,}$`)
	// keyInURL matches a URL with a long word in its path or query, as a webhook has.
	keyInURL = regexp.MustCompile(`://[^\s/]+/\S*?([A-Za-z0-9]{16,}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`)
	// switchValue matches the values that are no secret under any name.
	switchValue   = regexp.MustCompile(`(?i)^(|true|false|yes|no|on|off|[0-9]|/run/secrets/.*)$`)
	ordinaryValue = regexp.MustCompile(`(?i)^(|true|false|yes|no|on|off|[0-9]{1,3}|[0-9]{1,4}(ms|[smhd]|[kmg]b?))$|\{\{`)
)

// Rate rates the value of a variable, a label or another named field. The name may be empty.
func Rate(name, value string) Rating {
	switch {
	case credential.MatchString(value):
		return Certain
	case IsSecretName(name) && !switchValue.MatchString(value), isLogin(name, value):
		return Likely
	case passwordHash.MatchString(value), isRandom(value) && !ordinaryName.MatchString(name), hasKeyInURL(value):
		return Possible
	case strings.ContainsAny(value, "\r\n"):
		return Unknown
	case ordinaryName.MatchString(name), ordinaryValue.MatchString(value):
		return Ordinary
	}
	return Unknown
}

// IsSecretName reports whether a name suggests a password, token or key.
func IsSecretName(name string) bool {
	return IsRequiredName(name) || secretName.MatchString(name) && !descriptiveName.MatchString(name)
}

// IsRequiredName reports whether the compiler requires a value for a variable, in a deployment with encrypted variables.
// Its result must never change, because all versions must accept the same deployments.
func IsRequiredName(name string) bool {
	return requiredName.MatchString(name) && !descriptiveName.MatchString(name)
}

// isLogin reports whether a value seems to hold credentials, although its name does not suggest a secret.
func isLogin(name, value string) bool {
	switch m := loginName.FindStringSubmatch(name); {
	case notLogin.MatchString(value):
		return false
	case login.MatchString(value):
		return true
	case m == nil:
		return false
	case strings.EqualFold(m[2], "cookie"):
		return !ordinaryValue.MatchString(value)
	}
	return strings.ContainsAny(value, ":/") && !strings.Contains(value, "//")
}

func isRandom(value string) bool { return randomText.MatchString(value) && hasDigit(value) }

func hasKeyInURL(value string) bool {
	m := keyInURL.FindStringSubmatch(value)
	return m != nil && hasDigit(m[1])
}

func hasDigit(text string) bool { return strings.ContainsAny(text, "0123456789") }
