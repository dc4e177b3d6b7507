// Package fleet answers the questions that commands have about a fleet repository: which trust policy is in force, which
// deployments and environments exist, what is approved, what runs, and what their files compile to. It calls the code
// with which nodes decide, so commands must not work these facts out for themselves.
//
// A deployment can have three different contents at once, and each has its own type:
//
//   - a Draft is in a Tree that may be unapproved, such as the working tree;
//   - an Approved revision has its signatures, but the cluster may have refused it or rolled it back;
//   - a Running revision has containers.
//
// Only a node knows what is approved and what runs, so those two come from a Cluster. Without a node, a Branch
// estimates the approvals from the history, and its results state why they may be wrong.
//
// All content comes from the caller's git objects. A node only names commits.
package fleet
