package ingress

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// forwardingHeaders are the headers in which a proxy describes the original request. Only a trusted
// proxy may send them. A final * matches any suffix. docs/reference/http-rules.md has the same list.
var forwardingHeaders = []string{
	"Forwarded", "Forwarded-For", "X-Forwarded", "X-Forwarded-*",
	"X-Real-IP", "Client-IP", "X-Client-IP", "X-Cluster-Client-IP", "True-Client-IP",
	"X-Original-URL", "X-Rewrite-URL",
}

// framingHeaders determine where a request ends. A service that accepts another spelling of such a
// header could read a part of the body as a second request, which no allow list has checked.
var framingHeaders = []string{"Content-Length", "Transfer-Encoding"}

// isHeader reports whether a service could take name for the header in pattern. CGI, WSGI and PHP
// ignore case and do not distinguish "-" from "_" or ".". Some servers treat all punctuation alike.
func isHeader(name, pattern string) bool {
	pattern, anySuffix := strings.CutSuffix(pattern, "*")
	if len(name) < len(pattern) || len(name) > len(pattern) && !anySuffix {
		return false
	}
	for i := range len(pattern) {
		if foldHeaderByte(name[i]) != foldHeaderByte(pattern[i]) {
			return false
		}
	}
	return true
}

// foldHeaderByte converts a letter to lower case, and punctuation to "-".
func foldHeaderByte(c byte) byte {
	switch {
	case 'A' <= c && c <= 'Z':
		return c + 'a' - 'A'
	case 'a' <= c && c <= 'z', '0' <= c && c <= '9':
		return c
	}
	return '-'
}

// isRespelled reports whether a header name has punctuation other than "-".
func isRespelled(name string) bool {
	for i := range len(name) {
		if name[i] != '-' && foldHeaderByte(name[i]) == '-' {
			return true
		}
	}
	return false
}

// removeSpoofedHeaders removes the headers that the sender of a request may not set. A trusted proxy
// may set forwarding headers, but only in their standard spelling: the proxy has probably passed on
// any other spelling from its own client.
func removeSpoofedHeaders(header http.Header, trusted bool) {
	for name := range header {
		matches := func(pattern string) bool { return isHeader(name, pattern) }
		if slices.ContainsFunc(forwardingHeaders, matches) && (!trusted || isRespelled(name)) ||
			slices.ContainsFunc(framingHeaders, matches) && isRespelled(name) {
			delete(header, name)
		}
	}
	// After an upgrade to HTTP/2, the client could send unchecked requests through the tunnel.
	if slices.ContainsFunc(header["Upgrade"], func(protocols string) bool { return strings.Contains(strings.ToLower(protocols), "h2") }) {
		delete(header, "Upgrade")
	}
}

// removeSpoofedTrailers removes the forwarding and identity headers from a request's trailers, because
// some servers merge trailers into the headers. Trailers come from the client, even behind a trusted
// proxy. Before the body has been read, r.Trailer holds only the announced names.
func removeSpoofedTrailers(r *http.Request, to *route) {
	removeSpoofedHeaders(r.Trailer, false)
	removeHeaders(r.Trailer, to.identityHeaders)
	if options := to.config.Options; options != nil {
		removeEdited(r.Trailer, options.RequestHeaders)
	}
}

// fromTrustedProxy reports whether one of Config.TrustedProxies sent the request.
func fromTrustedProxy(r *http.Request) bool {
	trusted, _ := caddyhttp.GetVar(r.Context(), caddyhttp.TrustedProxyVarKey).(bool)
	return trusted
}

// finishHeaders makes the last changes to a request's headers, after Caddy's proxy has made its own.
// The parameter stripped is the prefix that was removed from the path, or "".
func finishHeaders(header http.Header, stripped string) {
	if via := header["Via"]; len(via) > 1 { // the last value is Caddy's
		header["Via"] = via[:len(via)-1]
	} else {
		delete(header, "Via")
	}
	if stripped != "" { // a trusted proxy may have stripped a prefix too
		header.Set("X-Forwarded-Prefix", strings.TrimSuffix(header.Get("X-Forwarded-Prefix"), "/")+stripped)
	}
	// If a request has one of these headers and no body, net/http resends it after a connection
	// failure, whatever its method. net/http looks only for the canonical names.
	for _, name := range [...]string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, found := header[name]; found {
			delete(header, name)
			header[strings.ToLower(name)] = values
		}
	}
}

// keepUserAgents preserves an empty or repeated User-Agent header. Under the canonical name, net/http
// sends only the first value, and only if that value is not empty.
func keepUserAgents(header http.Header) {
	if values := header["User-Agent"]; len(values) > 1 || len(values) == 1 && values[0] == "" {
		header["user-agent"] = values
		delete(header, "User-Agent")
	}
}

// Caddy deletes every header with "_" or "." in its name before it calls a handler, and has no
// setting that keeps all such headers. The only module that Caddy calls earlier is the source of
// trusted proxies. That module therefore hides the headers from Caddy, and the handler restores them.

// hiddenHeadersKey is the entry of http.Header that holds the hidden headers, as alternating names
// and values. A client cannot send a header with this name.
const hiddenHeadersKey = ":hidden"

// hideHeaders moves the headers that Caddy would delete to hiddenHeadersKey.
func hideHeaders(header http.Header) {
	for name, values := range header {
		if strings.ContainsAny(name, "_.") {
			for _, value := range values {
				header[hiddenHeadersKey] = append(header[hiddenHeadersKey], name, value)
			}
			delete(header, name)
		}
	}
}

// restoreHeaders undoes hideHeaders.
func restoreHeaders(header http.Header) {
	for pair := range slices.Chunk(header[hiddenHeadersKey], 2) {
		header[pair[0]] = append(header[pair[0]], pair[1])
	}
	delete(header, hiddenHeadersKey)
}

// proxySource is the Caddy module that provides the addresses of the trusted proxies.
type proxySource struct{ server *Server }

// CaddyModule implements caddy.Module.
func (p *proxySource) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: caddy.ModuleID(namespaceProxies + p.server.options.Name), New: func() caddy.Module { return &proxySource{server: p.server} }}
}

// GetIPRanges implements caddyhttp.IPRangeSource. Caddy calls it at least once for each request.
func (p *proxySource) GetIPRanges(r *http.Request) []netip.Prefix {
	hideHeaders(r.Header)
	return p.server.table.Load().proxies
}

var _ caddyhttp.IPRangeSource = (*proxySource)(nil)
