package ingress

import "time"

// Labels identifies a route in metrics.
type Labels struct {
	Deployment, Service string
	Domain, Path        string
}

// Collector receives per-route metrics. Its methods are called concurrently on the request path and
// must not block.
type Collector interface {
	// Request is called after a response was sent, with its status and the request's duration.
	// Status 0 means that the client disconnected.
	Request(route Labels, status int, took time.Duration)
	// UpstreamError is called for each failed attempt to reach a replica.
	UpstreamError(route Labels, replica string)
}

// discard is a Collector that does nothing.
type discard struct{}

func (discard) Request(Labels, int, time.Duration) {}
func (discard) UpstreamError(Labels, string)       {}

func (r *route) labels() Labels {
	return Labels{Deployment: r.config.Deployment, Service: r.config.Service, Domain: r.config.Domain, Path: r.config.Path}
}
