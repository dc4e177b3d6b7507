// Package node implements a cluster node, except for its edge process. It covers creating, joining
// and restoring a cluster, the leader's background work, and the APIs for operators and other
// nodes. Each subpackage has one job, such as writing to the raft log (raftlog), polling the
// repository (reposync) or providing secrets (secrets). It receives only the dependencies that it
// needs, and never the member.
//
// Node is the daemon. Once it belongs to a cluster it runs a member, which opens the stores, connects
// the parts and runs their loops. A new part gets its own type, which holds its state, and a line in member.open.
// While the member leads, it also runs a term.
//
// The package follows two rules:
//   - It connects the packages that make the decisions (state, verifier, scheduler, agent and
//     repository sync) and passes each its dependencies, so that they stay decoupled.
//   - Work that only a leader may do runs inside a term, and stops when the term ends.
package node
