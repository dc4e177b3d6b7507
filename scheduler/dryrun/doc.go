// Package dryrun predicts what a cluster would do with an unsigned working tree: who would have to
// sign it, what would be refused, and which replicas would be created, replaced or removed. It
// implements jaco status plan.
//
// [Compute] changes nothing, and queries nodes only through the callbacks in its Input. It adds
// warnings, but makes no decisions: package signing evaluates the trust policy, package desired
// compiles and checks the deployments, and scheduler.Compute places the replicas. The scheduler runs
// to completion against a simulated cluster in which every replica starts successfully.
//
// Approvals are evaluated under the trust policy in force. The trust.yaml in the working tree has
// no influence on them, not even on the approvals for its own change.
package dryrun
