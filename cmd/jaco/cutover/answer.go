package cutover

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Answer is the response of a Target. The zero value means that there was none.
type Answer struct {
	// Open is set if the target responded, or kept a connection open.
	Open bool `json:"open"`
	// Status is the HTTP status after the redirects within the domain, or 0 for another protocol.
	Status int `json:"status,omitempty"`
	// RedirectHost is the other domain to which the target redirects.
	RedirectHost string `json:"redirect_host,omitempty"`
	// Trusted is set if the machine trusts the certificate.
	Trusted bool `json:"trusted,omitempty"`
}

func (a Answer) String() string {
	switch {
	case !a.Open:
		return "no answer"
	case a.Status == 0:
		return "an open port"
	case a.RedirectHost != "":
		return "a redirect to " + a.RedirectHost
	}
	return strings.TrimSpace(fmt.Sprint(a.Status, " ", http.StatusText(a.Status)))
}

// works reports whether the answer came from a working service.
func (a Answer) works() bool { return a.Open && a.Status < http.StatusInternalServerError }

// Serves reports whether clients would miss the answer. A proxy responds with 404 to a domain that it does not serve.
func (a Answer) Serves() bool { return a.works() && a.Status != http.StatusNotFound }

// difference describes how an answer is worse than the earlier one. It returns "" if it is not.
func difference(target Target, before, after Answer) string {
	// A proxy may listen on port 80 or 443 for other domains only, and the ingress need not.
	isProxyDefault := target.Scheme != TCP && !before.Serves() && !after.Open
	var same bool
	switch {
	case !before.works(), isProxyDefault:
		return ""
	case !before.Serves(), before.Status == 0:
		same = after.works()
	case before.RedirectHost != "":
		same = after.RedirectHost == before.RedirectHost
	default:
		same = after.Status == before.Status
	}
	switch {
	case !same:
		return fmt.Sprintf("%s: %s before, %s now", target, before, after)
	case before.Trusted && !after.Trusted && before.Serves():
		return fmt.Sprintf("%s: a trusted certificate before, an untrusted one now; see jaco status routes", target)
	}
	return ""
}

// Answers holds the answer of each target.
type Answers map[Target]Answer

// Targets returns the targets, sorted.
func (a Answers) Targets() []Target {
	return slices.SortedFunc(maps.Keys(a), func(x, y Target) int { return strings.Compare(x.String(), y.String()) })
}

// Differences describes each answer that is worse in after.
func (a Answers) Differences(after Answers) []string {
	var lines []string
	for _, target := range a.Targets() {
		if line := difference(target, a[target], after[target]); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
