// Package cluster implements the replicated state machine of a JACO cluster. Every node has the
// same state because it applies the same raft log.
//
// The package follows these rules:
//   - Apply is deterministic. It takes an encoded entry and its index, and updates in-memory
//     tables. It uses no clock and no randomness, and reaches the disk only through the stores that
//     it was given. Commands carry decisions that were already made, so Apply only checks
//     preconditions and sets fields.
//   - The state stores claims without verifying them. A stored claim only records what a leader
//     asserted. Each node verifies claims itself (see cluster/verifier), and only verified.View holds
//     the result.
//   - All reads go through a Snapshot, which is immutable.
//   - Only transitions are written to the log. Fast-changing data such as heartbeats, fetch times
//     and resource pressure is soft state, which is not replicated. On the leader, cluster/liveness
//     turns heartbeats into transitions.
package cluster
