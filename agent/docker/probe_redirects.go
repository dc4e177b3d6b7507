package docker

import (
	"context"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
)

const (
	// maxProbeRedirects limits the redirects that a check follows. A longer chain passes, unless it ends by
	// repeating a path.
	maxProbeRedirects = 8
	// maxProbeVisits is how often a check requests one path. An application may redirect to the same path once, to
	// set a cookie.
	maxProbeVisits = 2
)

// followRedirects follows the redirects that begin with the check's first response, as a browser would. It returns an
// error only for a loop, a timeout or a status from 500. Any other end may be a page that the container rightly refuses
// to the check.
func (p *probe) followRedirects(ctx context.Context, response *probeResponse) error {
	if !isRedirect(response) || p.target.Serves == nil {
		return nil
	}
	scheme := "http"
	if p.check.BehindTLS || p.check.HTTPS {
		scheme = "https"
	}
	at, err := url.Parse(scheme + "://" + p.host + p.check.Path)
	if err != nil {
		return nil
	}
	jar, _ := cookiejar.New(nil) // never fails
	visits := map[string]int{at.RequestURI(): 1}
	pathVisits := map[string]int{} // a login loop adds to its query with each redirect
	for range maxProbeRedirects {
		next := p.redirectTarget(at, response)
		if next == nil {
			return nil
		}
		if visits[next.RequestURI()]++; visits[next.RequestURI()] > maxProbeVisits {
			return p.loopError(response)
		}
		jar.SetCookies(at, response.cookies)
		at = next
		pathVisits[at.Path]++
		response, err = p.get(ctx, at.RequestURI(), jar.Cookies(at))
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("%w after a redirect", probeError(ctx, p.check, err))
		}
		if err != nil {
			return nil
		}
		if response.status >= http.StatusInternalServerError {
			return p.failure(statusText(response) + " after a redirect")
		}
	}
	if isRedirect(response) && pathVisits[at.Path] > maxProbeVisits {
		return p.loopError(response)
	}
	return nil
}

func isRedirect(response *probeResponse) bool {
	return response.status/100 == 3 && response.location != ""
}

// redirectTarget returns the URL to which the response for another URL redirects, if clients get it from the same
// container. Otherwise it returns nil. The result has the scheme and the host of from, because the ingress
// redirects HTTP to HTTPS.
func (p *probe) redirectTarget(from *url.URL, response *probeResponse) *url.URL {
	to, err := from.Parse(response.location)
	if err != nil || !isRedirect(response) {
		return nil
	}
	defaultPort := ":80"
	if to.Scheme == "https" {
		defaultPort = ":443"
	}
	isSameHost := strings.EqualFold(strings.TrimSuffix(to.Host, defaultPort), strings.TrimSuffix(p.host, defaultPort))
	isSameScheme := to.Scheme == from.Scheme || to.Scheme == "http"
	if !isSameHost || !isSameScheme || strings.Contains(to.RequestURI(), " ") {
		return nil
	}
	isCheckedPath := to.RequestURI() == p.check.Path && from.RequestURI() == p.check.Path
	if !isCheckedPath && !p.target.Serves(p.host, to.Path) {
		return nil
	}
	to.Scheme = from.Scheme
	to.Host = from.Host
	return to
}

// loopError describes a loop, given its last response.
func (p *probe) loopError(last *probeResponse) error {
	if strings.HasPrefix(last.location, "https:") && !p.check.HTTPS {
		return p.failure("redirects to HTTPS in a loop; make the application trust the header X-Forwarded-Proto")
	}
	return p.failure("redirects in a loop")
}
