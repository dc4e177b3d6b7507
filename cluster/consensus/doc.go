// Package consensus replicates the cluster state with hashicorp/raft. It orders commands, stores
// the raft log on disk, and reports which node is the leader.
//
// The package follows these rules:
//   - New does no I/O. Bootstrap writes the first entry of a new log. Run opens the log,
//     participates in the cluster, and owns every goroutine until it returns. A Consensus can run
//     only once.
//   - A node that has lost its log must not participate as if it were new, because it might vote
//     twice in one term. Run therefore refuses an empty directory, unless Config.Join states that
//     the node was just admitted and will receive the log from the leader.
//   - A full disk suspends this node's participation, but stops neither the daemon nor the cluster.
//     A leader with a full disk yields to another voter, and stays out of elections until there is
//     free space. A follower, or the only voter, retries the writes that it cannot do without.
//     Stats reports the fault.
//   - An entry that this version cannot read halts the state machine (see Halted), because skipping
//     the entry would make this node's state diverge. The node still stores the log and votes.
//   - Only the leader changes the membership, one server at a time. NextChange chooses the change,
//     and does not depend on raft.
//   - If a majority of voters is permanently lost, Recover lets one voter continue without them. A
//     recovery starts a new epoch. The epoch is encoded in the raft term, and servers of different
//     epochs reject each other (see epoch.go).
//   - Work that only the leader may do runs in WhileLeader, whose context is canceled when
//     leadership ends.
//   - The FSM is a thin adapter. It passes entries to State.Apply, and snapshots to State.Save and
//     State.Load.
package consensus
