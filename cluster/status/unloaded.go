package status

import (
	"fmt"
	"slices"
)

// localWarningCodes are the codes of the warnings that a node derives without the cluster state.
var localWarningCodes = []Code{
	CodeAddressChanged, CodeCutOff, CodeStateDiverged, CodeLeaderRefused, CodeNodeRemoved, CodeDiskFault, CodeNoLeader, CodeClockSkew,
}

// dropAssessments removes everything that compares the desired state with the cluster state, if the answering node has
// not loaded the cluster state. In an empty state, every node, volume and backup appears to be missing.
func dropAssessments(in Input, status *Status) {
	if !in.Soft.Unloaded {
		return
	}
	for i, d := range status.Deployments {
		reason := fmt.Sprintf("node %s has not loaded the cluster state since jacod started, so the deployment's health is unknown", in.Soft.Node)
		status.Deployments[i] = Deployment{
			Name: d.Name, Folder: d.Folder, Environment: d.Environment, Target: d.Target, Signers: d.Signers, Sync: d.Sync, Ignored: d.Ignored,
			Services: []Service{}, Health: HealthDegraded, Code: CodeNoLeader, Reason: reason,
			Outcome: Outcome{State: OutcomeWaiting, Code: CodeNoLeader, Reason: reason},
		}
	}
	status.Routes, status.Volumes, status.Jobs = []Route{}, []Volume{}, []Job{}
	status.Certificates, status.HostPaths, status.Backups, status.BackupRequests = []Certificate{}, []HostPath{}, []Backup{}, []BackupRequest{}
	status.Unprotected, status.Sync.Tags = nil, nil
	keepWarnings(&status.Cluster, localWarningCodes...)
}

// keepWarnings removes the warnings that have none of the codes.
func keepWarnings(c *Cluster, codes ...Code) {
	kept := slices.DeleteFunc(c.WarningDetails, func(w Warning) bool { return !slices.Contains(codes, w.Code) })
	c.Warnings, c.WarningDetails = []string{}, nil
	c.addWarnings(kept)
}
