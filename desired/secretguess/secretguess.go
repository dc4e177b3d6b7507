// Package secretguess guesses from names and values which texts are secret. The compiler's warnings, the plan and the
// import all use it. It cannot find every secret, and some of its guesses are wrong.
//
// Variable expansion can turn a small file into megabytes of values, and a regular expression needs about a second per
// megabyte. The patterns therefore run only on short texts. A text that is too long for them counts as a secret.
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

// The longest name and the longest value that the patterns are applied to, in bytes.
const (
	maxName  = 256
	maxValue = 4 << 10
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
	passwordHash = regexp.MustCompile(`:(\$+(2[abxy]|apr1|[156])\$|\{SHA\})`)
	randomText   = regexp.MustCompile(`^[A-Za-z0-9+=_!@#%^&*$-][A-Za-z0-9+/=_!@#%^&*$-]{15,}$`)
	// keyInURL matches a URL with a long word in its path or query, as a webhook has.
	keyInURL = regexp.MustCompile(`://[^\s/]+/\S*?([A-Za-z0-9]{16,}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`)
	// The patterns below are anchored and match only a few bytes, so they are cheap for values of any length.

	// switchValue matches the values that are no secret under any name.
	switchValue   = regexp.MustCompile(`(?i)^(?:(?:|true|false|yes|no|on|off|[0-9])$|/run/secrets/)`)
	ordinaryValue = regexp.MustCompile(`(?i)^(|true|false|yes|no|on|off|[0-9]{1,3}|[0-9]{1,4}(ms|[smhd]|[kmg]b?))$`)
	// notLogin matches addresses, and a pair of a user ID and a group ID.
	notLogin = regexp.MustCompile(`^(?:(?:mailto|sip|xmpp):|\d{1,10}:\d{1,10}$)`)
)

// Rate rates the value of a variable, a label or another named field. The name may be empty.
func Rate(name, value string) Rating {
	switch {
	case hasCredential(value):
		return Certain
	case suggestsSecret(name, value):
		return Likely
	case len(value) > maxValue, len(name) > maxName:
		return Possible
	case passwordHash.MatchString(value), isRandom(value) && !ordinaryName.MatchString(name), hasKeyInURL(value):
		return Possible
	case strings.ContainsAny(value, "\r\n"):
		return Unknown
	case ordinaryName.MatchString(name), isOrdinary(value):
		return Ordinary
	}
	return Unknown
}

// IsLikely reports whether Rate returns at least Likely. It is much cheaper than Rate.
func IsLikely(name, value string) bool { return hasCredential(value) || suggestsSecret(name, value) }

// suggestsSecret reports whether the name suggests a secret, or the value suggests a login.
func suggestsSecret(name, value string) bool {
	if IsSecretName(name) && !switchValue.MatchString(value) {
		return true
	}
	return isLogin(name, value)
}

// IsSecretName reports whether a name suggests a password, token or key.
func IsSecretName(name string) bool {
	if len(name) > maxName {
		return true
	}
	return IsRequiredName(name) || secretName.MatchString(name) && !descriptiveName.MatchString(name)
}

// IsRequiredName reports whether the compiler requires a value for a variable, in a deployment with encrypted variables.
// Its result must never change, because all versions must accept the same deployments.
func IsRequiredName(name string) bool {
	return requiredName.MatchString(name) && !descriptiveName.MatchString(name)
}

// isLogin reports whether a value seems to hold credentials, although its name does not suggest a secret.
func isLogin(name, value string) bool {
	switch {
	case notLogin.MatchString(value), strings.Contains(value, "@sha256:"):
		return false
	case startsWithLogin(value):
		return true
	case len(name) > maxName:
		return false
	}
	switch m := loginName.FindStringSubmatch(name); {
	case m == nil:
		return false
	case strings.EqualFold(m[2], "cookie"):
		return !isOrdinary(value)
	}
	return strings.ContainsAny(value, ":/") && !strings.Contains(value, "//")
}

// isOrdinary reports whether a value is a switch, a small quantity or a template.
func isOrdinary(value string) bool {
	return ordinaryValue.MatchString(value) || strings.Contains(value, "{{")
}

func isRandom(value string) bool { return randomText.MatchString(value) && hasDigit(value) }

func hasKeyInURL(value string) bool {
	m := keyInURL.FindStringSubmatch(value)
	return m != nil && hasDigit(m[1])
}

func hasDigit(text string) bool { return strings.ContainsAny(text, "0123456789") }
