// Package histories tests the data safety of the scheduler and the agents together. It runs random
// histories of a cluster in virtual time, and checks every container start.
//
// A history uses the real state machine with encoded entries, the real scheduler on the leader, and
// a real agent on each node. Three parts are in-memory fakes:
//
//   - each machine's engine, whose volumes track what was written to them
//   - the network, which delivers the log late or not at all
//   - the fleet repository, whose commits become views as in cluster/verifier
//
// These invariants must always hold:
//
//   - JACO never starts a second writer on a volume, unless an accepted revision makes the two
//     containers share it.
//   - JACO never starts a container on an empty volume while data of that volume exists and was not
//     given up. The exception is an additional replica of a service whose other replicas have their
//     data.
//   - A slot never returns to older data, except through x-jaco-home or x-jaco-shared.
//   - JACO never removes a volume unless a signed commit released it with x-jaco-prune.
//   - After all faults have ended, each service runs or its status explains why not.
//   - A receipt then names the images that run, and covers no time before their containers started.
//
// JACO_HISTORIES sets the number of histories (default 300), and JACO_HISTORY the number of the
// first. A single history also prints its log:
//
//	JACO_HISTORIES=1 JACO_HISTORY=1308 go test ./tests/sim/histories -v
//
// Events at the same virtual instant have no fixed order, so it may take several runs (-count) to
// reproduce a failure.
package histories
