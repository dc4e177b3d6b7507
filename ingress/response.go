package ingress

import (
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// forward passes a request to Caddy's proxy, and undoes the changes that the proxy and net/http make to
// the response. docs/reference/http-rules.md lists the remaining differences.
func (h *handler) forward(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, x *exchange) error {
	header := w.Header()
	delete(header, "Server")
	header["Content-Type"] = nil // keeps net/http from guessing a type
	err := h.proxy.ServeHTTP(&headerEditor{ResponseWriter: w, edit: removeProxyVia}, r, next)
	if err == nil && x.response != nil {
		// The proxy appends a trailer's values to those of a header with the same name.
		for name, values := range x.response.Trailer {
			delete(header, name)
			header[http.TrailerPrefix+name] = values
		}
	}
	return err
}

// removeProxyVia removes the value that Caddy's proxy puts in front of a response's Via header.
func removeProxyVia(header http.Header) {
	if via := header["Via"]; len(via) > 0 && strings.HasSuffix(via[0], " Caddy") {
		header["Via"] = via[1:]
	}
}
