// Package rpc implements the cluster's control protocols and the Control service that the CLI calls
// over the local socket. The protocols share one TLS port, the control port. ALPN splits it into
// raft, calls between members, join requests and remote reads.
//
// The package follows these rules:
//   - It converts and forwards calls. The logic of each method is behind a small interface that is
//     declared here and wired up in cmd/jacod/node.
//   - Any user that can open the local socket is an operator, but calls that change what the node
//     trusts or that reveal backup passwords also require root. Over the network, only the
//     read-only methods of the Control service are available, and they require a read token.
//   - A member is authenticated by its certificate on every call, and may act only in its own name.
//     Requests on behalf of another node are rejected here.
//   - Clients that are not members have separate servers, limits and connection slots, so they
//     cannot exhaust the members' resources.
//   - A token's secret never appears in an error, a String result or a log attribute. Only
//     Token.Text reveals it.
package rpc
