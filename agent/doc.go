// Package agent runs the replicas that are assigned to one node as containers, and reports their
// state to the cluster.
//
// The core is a pure function, diff, and a loop around it. diff compares the node's assignments,
// the desired state that this node has verified itself (verified.View), and the last known state of
// the containers. It returns a printable plan of actions, outcomes and reports. The loop gathers
// the input and executes the plan, with bounded concurrency and at most one action per replica at a
// time. A pass leaves out the deployments whose plan was empty and whose inputs have not changed since
// (see settledSet).
//
// Package images manages the images. Package protection makes backups, restores and copies, and
// prepares the volumes of each start. Neither package can access the loop's state.
//
// The package keeps these invariants:
//   - A container's spec comes from the node's own View, looked up by the hash in the assignment.
//     The agent never starts an assignment with an unknown hash (guarantee G1), or one that exceeds
//     the cluster-wide replica count of the accepted revisions. It rejects such an assignment after
//     it has verified every claim that the assignment could be based on, and reports the leader
//     unless an honest leader could have made it. Without a View, the loop starts and stops
//     nothing.
//   - A replica that is Lost or missing from the state may already have been replaced. The agent
//     stops its container and cancels any start in progress.
//   - Everything is level-triggered. A report describes the current state, and is sent whenever the
//     replicated state differs. A lost event, a lost report or a crash only causes a delay. After a
//     crash, the next process finds containers by their labels and names. Each replica has a unique
//     container name, so it never has two containers.
//   - A replica is started once. When its container exits for any reason, the replica has ended,
//     and the scheduler creates a new replica. Only without a leader does the agent give the same
//     replica a new container (see planResume).
//   - An exited container is removed only after the state has the replica's final phase, so that
//     the exit reason cannot be lost. If the scheduler requested the stop, the container is removed
//     as soon as its traffic has drained.
//   - Container output stays on the node. Reasons and events never quote it.
//   - A volume has one writer, unless an accepted revision shares it deliberately. Before every
//     start, the agent asks the engine which containers mount the volume, regardless of the plan or
//     its own memory, and waits for possible writers to end.
//   - No container is created or started until the mesh confirms that its networks are isolated on
//     this node (guarantee G6). This never affects running containers or delays a stop. The mesh
//     creates and removes networks. The agent only checks that external networks exist.
//   - The loop does not poll containers. They are listed when the engine's event stream opens, and
//     inspected when an event names them. Disk usage is polled once a minute.
package agent
