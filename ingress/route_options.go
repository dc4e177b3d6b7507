package ingress

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/jaco-sh/jaco/desired"
)

// serveWithHeaders is like serve, but applies the route's `headers` to every response, including errors.
func (h *handler) serveWithHeaders(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, m match) error {
	options := m.route.config.Options
	if options == nil || len(options.Headers) == 0 {
		return h.serve(w, r, next, m)
	}
	editor := &headerEditor{ResponseWriter: w, edit: func(header http.Header) { editAnyResponse(header, options.Headers) }}
	err := h.serve(editor, r, next, m)
	if !editor.sent {
		editor.edit(w.Header()) // Caddy sends the response for an error
	}
	return err
}

// redirectOrLimit applies `redirect_from` and `rate_limit`. It reports whether it has sent a response.
func (h *handler) redirectOrLimit(w http.ResponseWriter, r *http.Request, m *match) bool {
	if options := m.route.config.Options; options != nil && options.RedirectTo != "" {
		h.redirectToDomain(w, r, options.RedirectTo)
		return true
	}
	return !h.server.rateLimiter.admit(w, r, m)
}

// proxyWithOptions proxies a request, and applies the options that affect the service's response.
func (h *handler) proxyWithOptions(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, x *exchange) error {
	options := x.route.config.Options
	if options == nil {
		return h.forward(w, r, next, x)
	}
	if options.Sticky {
		x.sticky = newStickySession(r, x.route)
	}
	// The headers are changed before compression, which depends on Content-Type and extends Vary.
	proxy := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		if len(options.Headers) > 0 {
			w = &headerEditor{ResponseWriter: w, edit: func(header http.Header) { editServiceResponse(header, options.Headers) }}
		}
		return h.forward(w, r, next, x)
	})
	var err error
	if options.Compress {
		err = h.server.compressor.serve(w, r, proxy)
	} else {
		err = proxy(w, r)
	}
	// A replica that has crashed stays in the table until jacod reports the crash.
	if _, unreachable := errors.AsType[reverseproxy.DialError](err); unreachable && options.UnavailablePage.ContentType != "" {
		serveUnavailablePage(w, &options.UnavailablePage)
		return nil
	}
	return err
}

// serveUnavailablePage responds with 503 and a route's `unavailable_page`.
func serveUnavailablePage(w http.ResponseWriter, page *desired.Page) {
	w.Header().Set("Retry-After", retryAfter)
	w.Header().Set("Content-Type", page.ContentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(page.Body)))
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = w.Write(page.Body) // the client may have disconnected
}

// redirectToDomain redirects the client to the same path and query on another domain. It uses status
// 308, which preserves the method and body.
func (h *handler) redirectToDomain(w http.ResponseWriter, r *http.Request, domain string) {
	location, port, defaultPort := "http://"+domain, h.server.options.HTTPPort, uint16(httpPort)
	if cameByTLS(r) {
		location, port, defaultPort = "https://"+domain, h.server.options.HTTPSPort, httpsPort
	}
	if port != defaultPort {
		location += ":" + strconv.Itoa(int(port))
	}
	location += "/" + strings.TrimPrefix(rawPath(r.URL), "/")
	if r.URL.ForceQuery || r.URL.RawQuery != "" {
		location += "?" + r.URL.RawQuery
	}
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusPermanentRedirect)
}
