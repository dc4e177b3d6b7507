package secretguess

import "strings"

// This file finds credentials without regular expressions. Each function reads a byte at most a few times, so it can
// check a whole value of any length.

// spaces are the characters that end a word.
const spaces = " \t\n\f\r"

// hasCredential reports whether a value contains a URL with a password, or a private key in PEM format.
func hasCredential(value string) bool {
	return anyAfter(value, "://", startsWithUserinfo) || anyAfter(value, "-----BEGIN ", startsWithPrivateKey)
}

// anyAfter reports whether match accepts the text after any occurrence of marker.
func anyAfter(text, marker string, match func(string) bool) bool {
	for {
		_, after, found := strings.Cut(text, marker)
		if !found {
			return false
		}
		if match(after) {
			return true
		}
		text = after
	}
}

// startsWithUserinfo reports whether a text starts with USER:PASSWORD@, where the user may be empty.
func startsWithUserinfo(text string) bool {
	_, found := cutUser(text)
	return found
}

// startsWithLogin reports whether a text starts with USER:PASSWORD@, where the user is a plain name.
func startsWithLogin(text string) bool {
	user, found := cutUser(text)
	return found && user != "" && strings.TrimLeft(user, nameCharacters) == ""
}

const (
	upperCase      = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	nameCharacters = upperCase + "abcdefghijklmnopqrstuvwxyz0123456789_.-"
)

// cutUser returns the user of a text that starts with USER:PASSWORD@.
func cutUser(text string) (user string, found bool) {
	end := strings.IndexAny(text, spaces+"/@")
	if end < 0 || text[end] != '@' {
		return "", false
	}
	user, password, _ := strings.Cut(text[:end], ":")
	return user, password != ""
}

// startsWithPrivateKey reports whether a text starts with the label of a private key, such as RSA PRIVATE KEY.
func startsWithPrivateKey(text string) bool {
	rest := strings.TrimLeft(text, upperCase+" ")
	return strings.Contains(text[:len(text)-len(rest)], "PRIVATE KEY")
}
