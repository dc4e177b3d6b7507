package verified

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// This file has the part of the DataGate that concerns a switch between a host path and a volume.

// releasedPath returns the host path with content that the running revision, which may be nil, has in the place of the
// mount m. It returns nil if there is none, or if the volume v has a line that selects its data.
func (g *DataGate) releasedPath(running *desired.Deployment, v *desired.Volume, m *mountPoint) *cluster.HostPath {
	if running == nil || v.Engine != "" || v.From != "" {
		return nil
	}
	next := g.view.Deployments[m.deployment].Desired
	for _, old := range Predecessors(running, next, next.Service(m.service)) {
		source := writtenPaths(running, old, &g.view.Cluster)[m.Path]
		for i := range g.hostPaths {
			if h := &g.hostPaths[i]; h.Path == source && h.MayHaveDataOf(cluster.ServiceKey{Deployment: m.deployment, Service: old.Name}) {
				return h
			}
		}
	}
	return nil
}

// pathVerdict describes why the volume v of d is held, although only a host path goes out of use.
func pathVerdict(d *desired.Deployment, v *desired.Volume, path *cluster.HostPath) Verdict {
	return Verdict{
		Code:    WouldStartEmpty,
		Problem: fmt.Sprintf("volume %s would start empty in place of the host path %s on node %s", v.Name, path.Path, path.Node),
		Remedies: []Remedy{
			Remedy{Purpose: "copy the path into the volume"}.Edit(d, v.Name, []Setting{{KeyFrom, path.Path}}, nil),
			Remedy{Purpose: "start empty", HidesWrites: true}.Edit(d, v.Name, []Setting{{KeyFrom, desired.FromNothing}}, nil),
		},
	}
}

// checkNewPaths returns a hold for each mount that changes from a released volume in the running revision, which may be
// nil, to a host path in the next revision. The request for that switch is to stop the service first, which copying
// its data needs anyway.
func (g *DataGate) checkNewPaths(running, next *desired.Deployment) *DataHold {
	hold := &DataHold{}
	for i := 0; running != nil && len(running.Volumes) > 0 && i < len(next.Services); i++ {
		s := &next.Services[i]
		paths := writtenPaths(next, s, &g.view.Cluster)
		for _, old := range Predecessors(running, next, s) {
			if old.Mode != desired.Global && old.Replicas == 0 {
				continue
			}
			for _, u := range VolumesOf(running, old) {
				v, declared := g.byName[u.DockerName], running.Volume(u.Name)
				isLeft := v != nil && !u.ReadOnly && !g.onBranch(v) && declared != nil && declared.Options["device"] == ""
				if isLeft && paths[u.Path] != "" {
					hold.Volumes = append(hold.Volumes, HeldVolume{Service: s.Name, Verdict: newPathVerdict(s.Name, paths[u.Path], v)})
					hold.Awaits = append(hold.Awaits, v.DockerName)
				}
			}
		}
	}
	return hold
}

// newPathVerdict describes why a service may not leave the volume v for a host path.
func newPathVerdict(service, path string, v *boundVolume) Verdict {
	return Verdict{
		Code:    WouldUseOldData,
		Problem: fmt.Sprintf("service %s would start on the host path %s, and no service would use the data in %s", service, path, v.describe()),
		Remedies: []Remedy{
			{Purpose: "to keep the data, mount volume " + v.Name + " again"},
			{Purpose: "to switch to the path, first push the service with its volume and `replicas: 0`, and copy the data that you need", HidesWrites: true},
		},
	}
}
