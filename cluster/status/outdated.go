package status

import (
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// Outdated is a deployment or cluster.yaml that remains in effect although the current trust policy
// would not accept it. If an approval tag cannot fix that, Command is empty and Reason describes
// the remedy.
type Outdated struct {
	Sync SyncAxis `json:"sync"` // AxisPolicyOutdated or AxisSuspect
	Pending
}

func outdatedStatuses(view *verified.View) []Outdated {
	var list []Outdated
	for _, r := range view.Outdated {
		status := Outdated{Sync: AxisPolicyOutdated, Pending: pendingStatus(r.Pending)}
		status.Code = CodePolicyOutdated
		if r.Command != "" {
			status.Review = verified.ApproveCommand(view.DisplayName(r.Unit))
		}
		if r.Suspect {
			status.Sync, status.Code = AxisSuspect, CodeSuspect
		}
		list = append(list, status)
	}
	return list
}

// clusterFileWarnings reports missing approvals of cluster.yaml. Unlike a deployment, cluster.yaml
// has no row in the status output that could show them.
func clusterFileWarnings(view *verified.View) causes {
	if view == nil {
		return nil
	}
	var warnings causes
	if view.SectionsUnguarded {
		warnings.add(CodeOldVersion, "signers who may approve cluster.yaml can also change its upgrade and backup sections, "+
			"which give root access to every node\nUpgrade every node to end this. See docs/operate/upgrade.md.")
	}
	for _, r := range view.Outdated {
		if r.Unit != signing.ClusterUnit {
			continue
		}
		text := "cluster.yaml needs a new approval: " + r.Reason
		if r.Command != "" {
			text += "\n" + verified.ApproveCommand(view.DisplayName(r.Unit))
		}
		warnings.add(CodePolicyOutdated, text)
	}
	return warnings
}
