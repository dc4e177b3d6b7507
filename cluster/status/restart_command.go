package status

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// RestartCommand returns the shell command that restarts a service. The tag's name has the ID of the replica that
// needs the restart, because git keeps the tags of earlier restarts longer than the cluster records them.
func RestartCommand(v *verified.View, r *cluster.Replica, requests []cluster.TagRequest) string {
	deployment := signing.QualifiedName(signing.SplitUnitName(v.Environments, r.Deployment))
	var name string
	for n := 1; name == "" || slices.ContainsFunc(requests, func(o cluster.TagRequest) bool { return o.Tag == name }); n++ {
		name = fmt.Sprintf("%s/%s/%s/%s-%d", signing.ActionRestart, deployment, r.Service, r.ID, n)
	}
	return tagCommand("-m Restart", name, v.Deployments[r.Deployment].Revision)
}
