// Package edge implements the edge process, which runs a node's WireGuard mesh, firewall, bridges,
// DNS and ingress. It receives its desired state from jacod, and keeps working from the last state
// while jacod is unavailable.
package edge
