package cluster

import (
	"fmt"
	"slices"
	"time"
)

// leftBehind reports whether a completed failover superseded the copy, so that its writes since
// the backup exist nowhere else.
func (v *Volume) leftBehind() bool {
	return v.State == VolumeSuperseded && !v.Restored.IsZero() && !v.FailingOver()
}

// noteFailovers adds a note to each service whose volume failed over, for as long as the
// superseded copy exists.
func noteFailovers(in StatusInput, deployments []DeploymentState) {
	for _, v := range in.Snapshot.Volumes() {
		i := slices.IndexFunc(deployments, func(d DeploymentState) bool { return d.Name == v.Deployment })
		if !v.leftBehind() || i < 0 || in.View == nil || in.View.Deployments[v.Deployment] == nil {
			continue
		}
		files := in.View.Deployments[v.Deployment].Desired
		for k := range deployments[i].Services {
			s := &deployments[i].Services[k]
			if files == nil || !slices.ContainsFunc(VolumesOf(files, files.Service(s.Name)), func(u VolumeUse) bool { return u.Engine == v.Engine }) {
				continue
			}
			s.Note = joinReasons(s.Note, fmt.Sprintf("volume %s was restored from the backup of %s after node %s was lost; later writes exist only on that node",
				v.Name, v.Restored.UTC().Format(time.DateTime), v.Node))
		}
	}
}
