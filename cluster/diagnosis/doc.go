// Package diagnosis computes the status document, which package status defines. Build combines the replicated state,
// the answering node's verified desired state and the leader's in-memory state, and explains problems in text for
// people. It only reads its input, and takes the time as an argument.
//
// A deployment's health starts as the scheduler's assessment of its replicas (Input.Health). Only setHealth lowers
// it, for the faults between clients and replicas that findRouteFaults finds, and for failing requests.
package diagnosis
