package docker

import (
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/moby/moby/client"
)

// api returns the client for the next request.
func (e *Engine) api() *client.Client { return e.client.Load() }

// newClient returns a client that replaces itself when the engine's API version changes, as it does in an
// upgrade of Docker. A client negotiates its version only once, and cannot raise it. Every response has the
// engine's version, including the refusal of a version that is too old.
func (e *Engine) newClient(host string) (api *client.Client, err error) {
	var first atomic.Pointer[string]
	api, err = client.New(client.WithHost(host), client.WithHTTPResponseHook(func(response *http.Response) {
		version := response.Header.Get("Api-Version")
		if version == "" || first.CompareAndSwap(nil, &version) || *first.Load() == version {
			return
		}
		if next, err := e.newClient(host); err == nil && e.client.CompareAndSwap(api, next) {
			_ = api.Close() // closes only idle connections, and never fails
		}
	}))
	if err != nil {
		return nil, fmt.Errorf("docker client for %s: %w", host, err)
	}
	return api, nil
}
