// Package sim runs whole clusters in one process, in virtual time. The nodes are the real
// cmd/jacod/node, with raft, gRPC, TLS, the verifier, the repository sync, the scheduler and the
// agent. The network, the container engines and the edges are simulated. A seed determines each
// run, as far as Go's scheduler allows.
package sim
