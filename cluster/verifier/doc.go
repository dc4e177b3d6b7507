// Package verifier lets each node verify the desired state for itself, instead of trusting the
// leader. It stores the trust policy that the node has pinned, verifies every claim in the cluster
// state against it, and publishes the result as a view. The view is the node's only source of
// desired state (guarantee G1).
//
// A claim is a raft log entry in which the leader states that a commit is approved. The accepted
// position is the last commit that this node has accepted, with the approved revision of each unit.
// The node keeps it in the trust store (see Record).
//
// The package follows these rules:
//   - The cluster state can advance the accepted position only through evidence that this node has
//     verified. A refused claim is written to the journal and has no other effect.
//   - The accepted position only moves forward, whatever state a leader sends. If a state does not
//     continue the previous one, the node reports that and keeps its position. It resumes at the
//     next claim that leads forward, so a lying leader cannot block it permanently.
//   - A node that has joined publishes no view until the cluster state has matched its checkpoint.
//   - The record is fsynced before a view built from it is published, so a node never acts on a
//     decision that it could lose in a crash.
//   - A View is immutable, and callers may keep it.
package verifier
