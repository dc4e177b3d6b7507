package verified

import (
	"maps"
	"path"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// maxSubset is the largest number of deployments in a subset. Finding a deployment's relatives can take a
// pass over the view, so a larger subset would save nothing.
const maxSubset = 32

// Subset returns copies of a state and a view that have only the named deployments and their relatives.
// The health and the routes of the named deployments are the same as in the originals. If there are too
// many relatives, or if the DataGate may hold one of them, Subset returns the originals.
//
// The relatives of a deployment are those that use one of its volumes or host paths, declare a network
// that it uses, or check its logins, and its SharingEnvironments. Their relatives count too.
func Subset(s *cluster.Snapshot, v *View, names []string) (*cluster.Snapshot, *View) {
	if v == nil {
		return s, v
	}
	part := *v
	part.Deployments = map[string]*Accepted{}
	members, networks := slices.Clone(names), map[string]bool{}
	for i := 0; i < len(members); i++ {
		if len(members) > maxSubset {
			return s, v
		}
		if status, _ := s.DeploymentStatus(members[i]); mayBeHeld(v.Deployments[members[i]], status) {
			return s, v
		}
		if a := v.Deployments[members[i]]; a != nil {
			part.Deployments[members[i]] = a
		}
		r := resourcesOf(s, v, members[i])
		maps.Copy(networks, r.networks)
		relatives, known := r.relatives(s, v)
		if !known {
			return s, v
		}
		for _, other := range v.SharingEnvironments(v.Deployments[members[i]]) {
			relatives = append(relatives, other.Name)
		}
		for _, name := range relatives {
			if !slices.Contains(members, name) {
				members = append(members, name)
			}
		}
	}
	return s.Subset(members, slices.Collect(maps.Keys(networks))), &part
}

// mayBeHeld reports whether the DataGate decides about a revision, which may be nil. The gate needs the whole view, because
// it takes the data of a missing deployment for released data.
func mayBeHeld(a *Accepted, status cluster.DeploymentStatus) bool {
	if a == nil || a.Desired == nil || status.Converged == a.Revision {
		return false
	}
	hasData := func(s desired.Service) bool { return len(DataMounts(a.Desired, &s)) > 0 }
	return len(status.Hold.Awaits) > 0 || slices.ContainsFunc(a.Desired.Services, hasData)
}

// resources holds what any revision or replica of a deployment may share with other deployments.
type resources struct {
	volumes  map[string]bool // engine names
	networks map[string]bool // engine names
	named    bool            // a network has a name that the deployment has chosen
	paths    []string        // host paths that may hold data
	logins   []string        // the deployments of auth services
}

func resourcesOf(s *cluster.Snapshot, v *View, name string) resources {
	r := resources{volumes: map[string]bool{}, networks: map[string]bool{}}
	for _, record := range s.VolumesOf(name) {
		r.volumes[record.DockerName] = true
	}
	status, _ := s.DeploymentStatus(name)
	for _, released := range status.Hold.Awaits {
		if path.IsAbs(released) {
			r.paths = append(r.paths, released)
		} else {
			r.volumes[released] = true
		}
	}
	for _, replica := range s.ReplicasOf(name) {
		for network := range replica.Addresses.All() {
			r.networks[network] = true
		}
	}
	for a := v.Deployments[name]; a != nil && a.Desired != nil; a = a.Previous {
		d := a.Desired
		for i := range d.Volumes {
			r.volumes[d.EngineVolume(d.Volumes[i].Name)] = true
		}
		for i := range d.Services {
			for _, at := range d.Services[i].Container.Networks {
				r.networks[d.EngineNetwork(at.Network)] = true
			}
			if mayNeedRouteNetwork(d, &d.Services[i]) {
				r.networks[RouteNetworkName(d.Name, d.Services[i].Name)] = true
			}
			for _, path := range d.HostPaths(&d.Services[i], &v.Cluster) {
				r.paths = append(r.paths, path.Path)
			}
		}
		r.named = r.named || slices.ContainsFunc(d.Networks, func(n desired.Network) bool { return n.Engine != "" })
	}
	r.logins = v.Deployments[name].AuthDeployments()
	return r
}

// relatives returns the deployments that share one of the resources. The list may have duplicates. The
// result known is false if a volume has a record without a deployment, which Snapshot.Subset would omit.
func (r *resources) relatives(s *cluster.Snapshot, v *View) (names []string, known bool) {
	names = slices.Clone(r.logins)
	for volume := range r.volumes {
		for _, record := range s.VolumeCopies(volume) {
			if record.Deployment == "" {
				return nil, false
			}
			names = append(names, record.Deployment)
		}
	}
	if len(r.paths) > 0 {
		for _, record := range s.HostPaths() {
			for i := 0; i < len(record.Writers) && r.overlaps(record.Path); i++ {
				names = append(names, record.Writers[i].Deployment)
			}
		}
	}
	if len(r.volumes)+len(r.paths) == 0 && !r.named {
		return names, true
	}
	for name, a := range v.Deployments {
		for ; a != nil && a.Desired != nil; a = a.Previous {
			if r.sharedWith(a.Desired, &v.Cluster) {
				names = append(names, name)
				break
			}
		}
	}
	return names, true
}

// sharedWith reports whether a revision uses one of the volumes or host paths, or declares one of the networks.
func (r *resources) sharedWith(d *desired.Deployment, c *desired.Cluster) bool {
	for i := 0; i < len(d.Volumes) && len(r.volumes) > 0; i++ {
		if r.volumes[d.EngineVolume(d.Volumes[i].Name)] {
			return true
		}
	}
	for i := 0; i < len(d.Services) && (r.named || len(r.paths) > 0); i++ {
		s := &d.Services[i]
		if len(r.paths) > 0 && slices.ContainsFunc(d.HostPaths(s, c), func(p desired.HostPath) bool { return r.overlaps(p.Path) }) {
			return true
		}
		if r.named && slices.ContainsFunc(s.Container.Networks, func(at desired.Attachment) bool {
			return r.networks[d.EngineNetwork(at.Network)] && !networkOf(d, at.Network).External
		}) {
			return true
		}
	}
	return false
}

func (r *resources) overlaps(path string) bool {
	return slices.ContainsFunc(r.paths, func(own string) bool { return desired.PathsOverlap(own, path) })
}

// AuthDeployments returns the other deployments whose services check the logins of this revision or an
// earlier one. The list may have duplicates, and the receiver may be nil.
func (a *Accepted) AuthDeployments() (names []string) {
	for ; a != nil && a.Desired != nil; a = a.Previous {
		for i := range a.Desired.Routes {
			if auth := a.Desired.Routes[i].Auth; auth != nil && auth.Forward != nil && auth.Forward.Deployment != "" {
				names = append(names, auth.Forward.Deployment)
			}
		}
	}
	return names
}
