// Package scheduler decides where replicas run and when they are replaced. [Compute] takes the
// desired state that this node has accepted and the replicated cluster state, and returns a plan.
// [Scheduler] runs on the leader and proposes these plans to the raft log. See
// docs/develop/design/scheduler.md for the phases of a pass, and docs/reference/glossary.md for the terms.
//
// # Terms
//
// A pass is one call of Compute. Within a pass, these words describe a replica:
//
//   - current: it runs the service's spec on an eligible node. Only the spec hash matters, not the
//     revision, so a commit never restarts an unchanged service.
//   - old: it has to be replaced, because its spec is outdated, it must leave its node, or a
//     dependency with restart: true has changed (dependency_restart.go).
//   - final: it has ended, and its phase will not change again. Only its record remains.
//   - active: it is not final, so it may still have a container. That includes a replica that is
//     starting or stopping.
//   - serving: it is healthy, and its node is reachable.
//   - stable: it is healthy, and has been for its monitoring period. Rollouts wait for this.
//
// # Guarantees
//
//   - Compute is pure. Time is an argument, the order of the input lists does not matter, and equal
//     inputs give equal plans. It decides where replicas run and how many, but not what they run:
//     it refers to specs by hash, and starts only specs that the view contains.
//   - Compute is level-triggered. It remembers nothing between calls, so a new leader continues
//     where the last one stopped, and a missed notification does no harm.
//   - Placement is sticky. A replica is replaced when its spec changes, its node stops being
//     eligible, or it ends. No replica is moved off a NotReady or Suspect node.
//   - When the cluster is idle, replicas without data are rebalanced one at a time. No move undoes
//     another, and a failed move leaves the service running where it was.
//   - A drained node hands over the replicas that fit elsewhere, under the rules of an update. The
//     others keep running there and count as normal replicas.
//   - The replicas of a node that is Down, or removed and not Ready, are marked Lost by the same
//     plan that places their replacements. Lost is permanent.
//   - A slot is pinned to the node that has its volumes. It waits for that node, even after the
//     node is removed, until a signed commit gives the data up. Other slots do not wait with it. A
//     volume starts empty only if no copy of that name can hold data. Services that share a volume
//     run on one node, while the replicas of one service each have their own copy on their own
//     node.
//   - A service that uses another service's network namespace runs on the same node as that
//     service, and that node must have the data of both.
//   - Rollouts do not deadlock on resources. If there is no room for two replicas, the old one
//     stops first, and replicas that block each other stop together. The freed resources are
//     reserved for the replacement.
//   - New replicas are monitored like replacements. A revision has converged once all its replicas
//     are stable.
//   - A rollback never returns a service to an old image or volume once it has run healthy on a new
//     one (kept.go). The run of a one-shot service finishes first (migration.go). A migration runs
//     again when its data is replaced (migration_rerun.go), and so does a one-shot service whose
//     spec returns after another spec has run (job.go).
//   - No plan takes a service or a slot above verified.LimitOf. A replica that would exceed the
//     limit is not created, and the service records why.
//   - A plan that creates a replica also allocates the address slices that its networks need on the
//     node, and a node that cannot get them is not chosen. A slice is released only from a Ready
//     node, and only if no replica record on that node uses its network.
//   - A job runs once per spec, or by its schedule. Which run is due depends only on the time and
//     the service's record, not on the leader. No run is started twice, and one run makes up for
//     all missed ones.
//   - No decision depends on the text of a reason, only on its code. testdata/wording.golden shows
//     the texts.
//
// # Files
//
// compute.go calls the phases in order. They share the indexed nodes (node.go) and services
// (service.go), and write to the plan builder in plan.go, within the limits of quota.go. pass.go
// connects the parts that make one kind of decision each, such as the placer in place.go, which uses
// filter.go, capacity.go and ranking.go. Every decision carries a reason (reason.go).
//
// Three types handle volumes. The volumeSet (volumes.go) holds the copies and writes their records. The volumePlacer
// (volume_placement.go) decides which copy a slot uses. The volumeMover (volume_move.go and failover.go) brings data
// to another node.
package scheduler
