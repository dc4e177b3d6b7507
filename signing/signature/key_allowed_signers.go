package signature

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// ErrKeyNotYetValid is returned for a correct signature by a key whose valid-after time is in the
// future.
var ErrKeyNotYetValid = errors.New("key not valid yet")

// allowedSigners is the base name, or the extension, of files in OpenSSH's
// format (ssh-keygen(1), ALLOWED SIGNERS).
const allowedSigners = "allowed_signers"

// maxPrincipals limits the number of principal patterns on one line.
const maxPrincipals = 100

// IsAllowedSigners reports whether a key file is in OpenSSH's format.
func IsAllowedSigners(name string) bool {
	return path.Base(name) == allowedSigners || path.Ext(name) == "."+allowedSigners
}

// ParseAllowedSigners parses an allowed_signers file and returns the principal's keys for the
// git namespace. Every line must be valid, even a line for another principal. Syntax errors start
// with FILE:LINE.
func ParseAllowedSigners(name string, data []byte, principal string) ([]Key, error) {
	var keys []Key
	for number := 1; len(data) > 0; number++ {
		line, rest, _ := bytes.Cut(data, []byte("\n"))
		data = rest
		text := strings.TrimSpace(string(line))
		if text == "" || text[0] == '#' {
			continue
		}
		allowed, err := parseAllowed(text)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", name, number, err)
		}
		if matchList(allowed.principals, principal) && matchList(allowed.namespaces, sshNamespace) {
			keys = append(keys, allowed.key)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s: no key found for principal %q in the git namespace", name, gitobject.Clip([]byte(principal)))
	}
	return keys, nil
}

// allowedLine is one line of an allowed_signers file.
type allowedLine struct {
	principals []string
	namespaces []string // patterns; "*" if the line has no namespaces option
	key        Key
}

// parseAllowed reads "principals [options] type base64 [comment]".
func parseAllowed(text string) (*allowedLine, error) {
	principals, rest := cutQuoted(text)
	a := &allowedLine{principals: strings.Split(strings.Trim(principals, `"`), ","), namespaces: []string{"*"}}
	if len(a.principals) > maxPrincipals || strings.Contains(strings.Trim(principals, `"`), `"`) {
		return nil, fmt.Errorf("principals %q: expected a comma-separated list of names", gitobject.Clip([]byte(principals)))
	}
	word, behind := cutQuoted(rest)
	if word == "" {
		return nil, errors.New("no key found: expected \"principals [options] type base64\"")
	}
	var notBefore, notAfter time.Time
	if !isSSHType(word) && refusedSSHType(word) == "" {
		rest = behind
		seen := make(map[string]bool)
		for option := range splitOptions(word) {
			name, value, err := parseOption(option)
			if err != nil {
				return nil, err
			}
			if seen[name] {
				return nil, fmt.Errorf("duplicate option %q", name)
			}
			seen[name] = true
			switch name {
			case "namespaces":
				a.namespaces = strings.Split(value, ",")
			case "valid-after":
				notBefore, err = parseStamp(value)
			case "valid-before":
				notAfter, err = parseStamp(value)
			}
			if err != nil {
				return nil, fmt.Errorf("option %s: %w", name, err)
			}
		}
	}
	if rest == "" {
		return nil, errors.New("no key found after the options")
	}
	if !notBefore.IsZero() && !notAfter.IsZero() && notAfter.Before(notBefore) {
		return nil, errors.New("valid-before is earlier than valid-after")
	}
	var err error
	if a.key, err = parseSSHKey(rest); err != nil {
		return nil, err
	}
	a.key.notBefore, a.key.notAfter = notBefore, notAfter
	return a, nil
}

// cutQuoted splits at the first blank outside double quotes.
func cutQuoted(text string) (word, rest string) {
	quoted := false
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case !quoted && (c == ' ' || c == '\t'):
			return text[:i], strings.TrimLeft(text[i:], " \t")
		}
	}
	return text, ""
}

// splitOptions yields the comma-separated parts of text, ignoring commas within double quotes.
func splitOptions(text string) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		quoted, start := false, 0
		for i := range len(text) {
			switch {
			case text[i] == '"':
				quoted = !quoted
			case text[i] == ',' && !quoted:
				if !yield(text[start:i]) {
					return
				}
				start = i + 1
			}
		}
		yield(text[start:])
	}
}

// parseOption parses one option. Unsupported options are errors, because ignoring a restriction
// would give the key more rights than intended.
func parseOption(text string) (name, value string, err error) {
	name, quoted, hasValue := strings.Cut(text, "=")
	name = strings.ToLower(name)
	switch name {
	case "namespaces", "valid-after", "valid-before":
	case "cert-authority":
		return "", "", errors.New("option cert-authority is not supported: list each signer's public key instead of an SSH certificate authority")
	default:
		return "", "", fmt.Errorf("option %q is not supported: the supported options are namespaces, valid-after and valid-before", gitobject.Clip([]byte(text)))
	}
	if !hasValue || len(quoted) < 3 || quoted[0] != '"' || quoted[len(quoted)-1] != '"' || strings.Contains(quoted[1:len(quoted)-1], `"`) {
		return "", "", fmt.Errorf("option %s: expected %s=\"…\"", name, name)
	}
	return name, quoted[1 : len(quoted)-1], nil
}

// parseStamp parses YYYYMMDD[Z] or YYYYMMDDHHMM[SS][Z]. OpenSSH interprets a time without Z as
// local time. Here all times are UTC, because a verdict must be the same on every machine.
func parseStamp(text string) (time.Time, error) {
	bare := strings.TrimSuffix(text, "Z")
	for _, layout := range []string{"20060102", "200601021504", "20060102150405"} {
		if len(bare) != len(layout) {
			continue
		}
		if when, err := time.Parse(layout, bare); err == nil {
			return when, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q: expected YYYYMMDDZ or YYYYMMDDHHMM[SS]Z", gitobject.Clip([]byte(text)))
}

// matchList reports whether name matches an OpenSSH pattern list (ssh_config(5), PATTERNS). The
// wildcards * and ? work as in a shell. A matching pattern that starts with ! excludes the name,
// even if other patterns match.
func matchList(patterns []string, name string) bool {
	found := false
	for _, p := range patterns {
		bare, negated := strings.CutPrefix(p, "!")
		if bare == "" || !matchWild(bare, name) {
			continue
		}
		if negated {
			return false
		}
		found = true
	}
	return found
}

// matchWild reports whether text matches a pattern with the wildcards * and ?. It compares bytes
// and does not recurse.
func matchWild(pattern, text string) bool {
	at, offset := 0, 0
	star, mark := -1, 0
	for offset < len(text) {
		switch {
		case at < len(pattern) && pattern[at] == '*':
			star, mark = at, offset
			at++
		case at < len(pattern) && (pattern[at] == '?' || pattern[at] == text[offset]):
			at++
			offset++
		case star >= 0:
			mark++
			at, offset = star+1, mark
		default:
			return false
		}
	}
	return strings.Trim(pattern[at:], "*") == ""
}

// CheckTime returns an error if now is outside the key's validity period from allowed_signers. Both
// ends are inclusive, as in ssh-keygen.
func (k Key) CheckTime(now time.Time) error {
	switch {
	case !k.notBefore.IsZero() && now.Before(k.notBefore):
		return fmt.Errorf("%w: %s is valid from %s (valid-after)", ErrKeyNotYetValid, k.Fingerprint, k.notBefore.Format(time.RFC3339))
	case !k.notAfter.IsZero() && now.After(k.notAfter):
		return fmt.Errorf("%w: %s was valid until %s (valid-before)", ErrKeyExpired, k.Fingerprint, k.notAfter.Format(time.RFC3339))
	}
	return nil
}
