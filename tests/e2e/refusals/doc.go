// Package refusals tests guarantees G2 and G3: a rewritten branch or a commit without an authorized signature changes
// nothing, appears in status with advice on how to fix it, and is recorded in the audit log. It also tests
// guarantee G4, that the history of a container can be verified offline.
package refusals
