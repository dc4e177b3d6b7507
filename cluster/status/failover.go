package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// supersededByFailover reports whether a completed failover replaced the volume copy with a
// restored backup. Writes made after that backup exist only in this copy.
func supersededByFailover(v *cluster.Volume) bool {
	return v.State == cluster.VolumeSuperseded && !v.Restored.IsZero() && !v.FailingOver()
}

// addFailoverNotes adds a note to each service whose volume failed over, for as long as the
// superseded copy exists.
func addFailoverNotes(in Input, deployments []Deployment) {
	for _, v := range in.Snapshot.Volumes() {
		i := slices.IndexFunc(deployments, func(d Deployment) bool { return d.Name == v.Deployment })
		if !supersededByFailover(&v) || i < 0 || in.View == nil || in.View.Deployments[v.Deployment] == nil {
			continue
		}
		files := in.View.Deployments[v.Deployment].Desired
		for k := range deployments[i].Services {
			s := &deployments[i].Services[k]
			if files == nil || !slices.ContainsFunc(verified.VolumesOf(files, files.Service(s.Name)), func(u verified.VolumeUse) bool { return u.DockerName == v.DockerName }) {
				continue
			}
			s.Note = cluster.JoinReasons(s.Note, fmt.Sprintf("volume %s was restored from the backup of %s after node %s was lost; later writes exist only on that node",
				v.Name, v.Restored.UTC().Format(time.DateTime), v.Node))
		}
	}
}
