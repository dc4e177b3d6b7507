// Package scheduler decides where replicas run and when they are replaced: from
// the desired state that this node accepted and the state that every node
// shares, it computes a plan that the log applies.
//
// Rules of the package:
//   - Compute is pure. Time is an argument, the order of its input lists does not
//     matter, and equal inputs give equal plans. It decides where and how many,
//     never what: a spec is named by its hash, and only hashes that the view
//     holds are started.
//   - Level-triggered: every decision follows from the state as it is. Nothing is
//     remembered between two calls, so a new leader goes on where the last one
//     stopped, and a lost event costs nothing.
//   - Sticky: a replica is replaced when its spec changed, when its node no longer
//     qualifies, or when it ended. Nothing at all is moved off a node that is NotReady
//     or Suspect.
//   - Rebalanced: once all is at rest, replicas without data move for the sake of the spread,
//     one at a time. No move can undo another, and what only moves risks nothing.
//   - A drained node gives away what has a place elsewhere, as an update would replace it. The
//     rest runs on there, and is as good as any other.
//   - A node that is Down, or removed and not Ready, takes its replicas along:
//     they are Lost for good, in the plan that places their successors.
//   - Data has a home. A slot goes on where the records say that its volumes are,
//     and waits for them, also when their node is removed, until a signed word gives
//     them up; nothing else waits with it. An empty volume is begun only where none
//     of that name may hold data. Services that share a volume run on one node; the
//     replicas of one service have data of their own, on nodes of their own. While
//     a member cannot read the records, those of the replicas say the same.
//   - Who has the network of another service runs beside it, where the data of both are.
//   - Nothing waits for what only its own end can give: where there is no room for two, the
//     old replica stops first, and those that have each other's room stop together. Who
//     made room keeps it for its successor.
//   - What is new is watched like what is replaced, and a revision is deployed once all of
//     it has passed.
//   - A rollback never returns a service to an old image or volume once it has run healthy on a new
//     one (kept.go). A running migration finishes first (migration.go), and a migration runs again
//     when its data is replaced (rerun.go).
//   - Bounded: no plan brings a service, or a slot of it, above cluster.LimitOf,
//     whatever led there. What would exceed it is left out, with a reason.
//   - Connected: a plan that creates a replica brings the slices that its networks
//     lack on its node, and only a node that can be given them takes it. A slice
//     goes back when neither a replica of its network nor the record of one is on
//     the node, and never from a node that is not Ready.
//   - A job is run once for each version, or by its schedule: what is due follows from the
//     time and the record, whoever leads. No run is doubled, and one makes up for what was missed.
//   - Each pass is a file: home, drain, place, move, rollout, restart, schedule, remove, exchange,
//     mesh, converge, rebalance; ranking.go finds the best node in the groups of topology.go,
//     node.go judges nodes for all of them, room.go what they have left, failure.go what failed in a rollout. They
//     share the pass in world.go and write to the plan in plan.go within quota.go, and each
//     decision carries its reason.
//
// A replica is current when it runs the service's spec hash on a node that
// qualifies. The revision does not matter, so an unchanged service never rolls.
package scheduler
