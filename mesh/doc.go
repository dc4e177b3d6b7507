// Package mesh builds a node's network from the state that the node has accepted: WireGuard tunnels
// to the other nodes, a bridge for each slice, the firewall that isolates the networks, and DNS for
// service names.
//
// The package keeps these invariants:
//
//   - The printable Plan is a pure function of the state and local settings. The planner refuses a
//     state in which two nodes or two networks share an address, because no firewall rule could
//     distinguish them. The previous configuration then stays in place.
//   - Reconciliation is level-triggered: every pass starts from the latest state. If an event is
//     missed, the next periodic pass catches up within 30 s.
//   - A bridge never exists without its firewall rules. They are loaded before the bridge is
//     created, and removed after it is deleted.
//   - A slice is ready for containers only after its bridge was verified and the firewall was read
//     back afterwards. If the firewall cannot be loaded, no slice is ready, but running containers
//     are left alone.
//   - DNS is updated immediately. It never waits for changes to the kernel or the engine.
//   - WireGuard, the firewall and the bridges each have their own repair loop. It reverts external
//     changes immediately and records an event that describes them. Changes that no watch reports,
//     such as those to WireGuard's peers, are reverted by the next periodic pass.
//   - The network outlives the process: Run leaves the host unchanged when it returns. Only a
//     userspace WireGuard interface disappears with the process.
package mesh
