// Package ingress routes traffic from outside the cluster to service replicas. It embeds Caddy,
// configured with a single catch-all route that calls this package's handler.
//
// The design follows these rules:
//   - Build turns an edgestate.State into a Config. NewPlan and Render convert a Config into
//     Caddy's JSON configuration. All three are pure functions.
//   - Requests are routed by an immutable table behind an atomic pointer. A change of routes,
//     replicas or health swaps the table and does not reload Caddy. Caddy is reloaded only when
//     listeners or TLS settings change. If it rejects a new configuration, the previous one stays
//     in effect.
//   - Per-replica state (connections, requests in flight, failures, open tunnels) is keyed by
//     replica and address, so it survives table swaps.
//   - A request that no replica has received waits while the service's replicas are being replaced; see
//     hold.go.
//   - A service receives a request unchanged, apart from the headers listed in docs/reference/http-rules.md.
//     The client must therefore pass the allow list of every route that the service could take the
//     path for; see path_readings.go.
//   - Only the Caddy modules imported in modules.go are linked. Caddy's state is global to the
//     process, so only one Server can run at a time. Caddy can only call our code through its
//     module registry, so New registers modules that are bound to the Server, under a name unique
//     to that Server.
//   - There is no on-demand TLS. Certificates are ordered only for the domains of routes, never for
//     a host name that a client sends.
//   - A node orders a certificate only while it holds the storage lock for that name, and only if
//     the stored Order allows it. The lock is not held between attempts. Each node schedules
//     retries locally, so waiting causes no load on the cluster.
package ingress
