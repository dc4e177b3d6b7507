// Package verified holds the desired state that one node has verified (View), and everything that is
// derived from it: the revision that runs after a rollback, the limits on replicas, the secrets that a
// node may read, and whether a volume may be created.
//
// Views differ between nodes, so the replicated state must never depend on one. Package cluster cannot
// import this package, which lets the compiler enforce that rule.
package verified
