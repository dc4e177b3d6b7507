package cluster

import "fmt"

// UpgradeBeat is a node's progress in upgrading to the version of jacod that cluster.yaml names. A
// node reports it once it has accepted such a file, and always while it runs a version on trial.
type UpgradeBeat struct {
	Version string `json:"version"`
	// Done is true if the node runs that version, or a newer installed package.
	Done bool `json:"done,omitempty"`
	// Trial is true if the node runs a new version that it may still roll back.
	Trial bool `json:"trial,omitempty"`
	// GivenUp is true if the version failed on the node, and the previous version is running again.
	GivenUp bool `json:"given_up,omitempty"`
	// Failed is true if the binary could not be downloaded or verified. The node retries.
	Failed bool `json:"failed,omitempty"`
	// Reason explains why the upgrade was rolled back or is delayed.
	Reason string `json:"reason,omitempty"`
}

// Text describes the upgrade for an operator. It returns "" if there is nothing to report.
func (b *UpgradeBeat) Text() string {
	switch {
	case b == nil || b.Done:
		return ""
	case b.Trial:
		return fmt.Sprintf("jacod %s is on trial", b.Version)
	case b.GivenUp:
		return fmt.Sprintf("jacod %s was given up, and the version before runs: %s; no node is upgraded to it: name another version in cluster.yaml", b.Version, b.Reason)
	case b.Reason != "":
		return fmt.Sprintf("the upgrade to jacod %s waits: %s", b.Version, b.Reason)
	}
	return ""
}

// OnTrial reports whether the node may still roll back to the previous version. While it may,
// nothing must be written that only the new version can read.
func (b *UpgradeBeat) OnTrial() bool { return b != nil && b.Trial }
