// Package cookies removes and renames the cookies of requests. Unlike net/http's parser, it leaves the other
// cookies byte for byte as the client sent them.
package cookies

import (
	"net/http"
	"strings"
)

// Remove calls remove for each cookie of a request, and deletes the cookies for which it returns true.
func Remove(header http.Header, remove func(name, value string) bool) {
	rewrite(header, func(pair, name, value string) (string, bool) { return pair, !remove(name, value) })
}

// Rename gives each cookie of a request the name that rename returns. It deletes the cookie if that name is "".
func Rename(header http.Header, rename func(name string) string) {
	rewrite(header, func(pair, name, _ string) (string, bool) {
		next := rename(name)
		return strings.Replace(pair, name, next, 1), next != "" || name == ""
	})
}

// rewrite replaces the text of each cookie with the result of edit, or deletes the cookie.
func rewrite(header http.Header, edit func(pair, name, value string) (text string, keep bool)) {
	var lines []string
	for _, line := range header["Cookie"] {
		var kept []string
		for pair := range strings.SplitSeq(line, ";") {
			name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
			if text, keep := edit(pair, strings.TrimSpace(name), value); keep {
				kept = append(kept, text)
			}
		}
		if len(kept) > 0 {
			lines = append(lines, strings.TrimLeft(strings.Join(kept, ";"), " "))
		}
	}
	if header["Cookie"] = lines; lines == nil {
		delete(header, "Cookie")
	}
}
