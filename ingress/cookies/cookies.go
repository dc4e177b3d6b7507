// Package cookies removes cookies from requests. Unlike net/http's parser, it leaves the other
// cookies byte for byte as the client sent them.
package cookies

import (
	"net/http"
	"strings"
)

// Remove calls remove for each cookie of a request, and deletes the cookies for which it returns true.
func Remove(header http.Header, remove func(name, value string) bool) {
	var lines []string
	for _, line := range header["Cookie"] {
		var kept []string
		for pair := range strings.SplitSeq(line, ";") {
			if name, value, _ := strings.Cut(strings.TrimSpace(pair), "="); !remove(strings.TrimSpace(name), value) {
				kept = append(kept, pair)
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
