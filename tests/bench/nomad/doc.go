// Package nomad compares JACO with Nomad on one node. Each system has its own rig, with the same engine and image and
// without a route to the outside. The systems take turns, because the machine's speed varies.
//
// These differences cannot be removed:
//
//   - Nomad has no ingress, DNS or mesh here. The client reads its service catalogue, which ignores checks, and
//     connects to the host ports. JACO responds through its ingress, and only from healthy replicas.
//   - JACO's times include the push, the signature check and the creation of a network.
//   - Both update one replica at a time. Nomad stops the old replica first, and JACO starts the new replica first.
//   - By default Nomad runs two processes per container to collect logs, so it is also measured without them.
//
// This command keeps jacod's debug log, merged with the engine's events and the client's observations:
//
//	go run ./tests/bench -run vs-nomad -- -timeline /tmp/timeline.log
package nomad
