package verified

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// WithDefaultBackups returns a view in which the cluster's state and all data of production have backups, if
// cluster.yaml has a target. The given recovery keys apply unless cluster.yaml lists its own.
//
// The compiler cannot add these defaults, because it reads each deployment without cluster.yaml.
func (v *View) WithDefaultBackups(recoveryKeys []string) *View {
	if !v.HasDefaultBackups() {
		return v
	}
	out := *v
	out.Cluster.Backup = v.Cluster.Backup.WithDefaults(recoveryKeys)
	out.Deployments = make(map[string]*Accepted, len(v.Deployments))
	savers := v.volumeSavers()
	for name, a := range v.Deployments {
		in := desired.BackupContext{Cluster: &v.Cluster, FoundData: v.Found[name]}
		for d := range a.Revisions() {
			for i := range d.Volumes {
				if dockerName := d.Volumes[i].EngineName(name); cmp.Or(savers[dockerName], name) != name {
					in.SavedElsewhere = append(in.SavedElsewhere, dockerName)
				}
			}
		}
		out.Deployments[name] = a.withDefaultBackups(in)
	}
	return &out
}

// FindData returns the value of View.Found. A false record can cause only a backup of the named deployment's own data,
// because the Docker name must have the deployment's prefix or be declared by it.
func (v *View) FindData(s *cluster.Snapshot) map[string]desired.FoundData {
	all := map[string]desired.FoundData{}
	for name, a := range v.Deployments {
		if mayHaveCopyPerNode(a) {
			all[name] = desired.FoundData{VolumeNodes: volumeNodes(s, a), ServiceNodes: serviceNodes(s, name)}
		}
	}
	for _, record := range s.Volumes() {
		name, isOwn := strings.CutPrefix(desired.VolumeFrom(record.DockerName), record.Deployment+"/")
		if !isOwn || !record.Unnamed() || !record.PinsService() {
			continue
		}
		u := desired.UnnamedVolume{Name: name, Service: record.Service, Slot: record.Slot, Target: record.Target}
		if !record.Found() { // a node's own report gives it no access to backups
			u.Node = record.Node
		}
		found := all[record.Deployment]
		found.Unnamed = append(found.Unnamed, u)
		all[record.Deployment] = found
	}
	return all
}

// mayHaveCopyPerNode reports whether a service of any retained revision may have separate data in each replica.
func mayHaveCopyPerNode(a *Accepted) bool {
	for d := range a.Revisions() {
		for i := range d.Services {
			if d.Services[i].MayHaveCopyPerNode() {
				return true
			}
		}
	}
	return false
}

// volumeNodes returns the nodes on which the cluster has used each volume of a deployment, by Docker name.
func volumeNodes(s *cluster.Snapshot, a *Accepted) map[string][]string {
	nodes := map[string][]string{}
	for d := range a.Revisions() {
		for i := range d.Volumes {
			dockerName := d.Volumes[i].EngineName(a.Name)
			nodes[dockerName] = nil
			for _, c := range s.VolumeCopies(dockerName) {
				if c.PinsService() && !c.Found() {
					nodes[dockerName] = append(nodes[dockerName], c.Node)
				}
			}
		}
	}
	return nodes
}

// serviceNodes returns the sorted nodes on which each service of a deployment has run a replica that still exists, or
// has data in a host path.
func serviceNodes(s *cluster.Snapshot, deployment string) map[string][]string {
	nodes := map[string][]string{}
	for _, r := range s.ReplicasOf(deployment) {
		if service := cluster.DeclaredService(r.Service); !r.StartedAt.IsZero() {
			nodes[service] = append(nodes[service], r.Node)
		}
	}
	for _, h := range s.HostPaths() {
		for _, w := range h.Writers {
			if w.Deployment == deployment && h.HadData() {
				nodes[w.Service] = append(nodes[w.Service], h.Node)
			}
		}
	}
	for service, names := range nodes {
		slices.Sort(names)
		nodes[service] = slices.Compact(names)
	}
	return nodes
}

// withDefaultBackups applies the defaults to a revision and to the earlier revisions. The receiver may be nil.
func (a *Accepted) withDefaultBackups(in desired.BackupContext) *Accepted {
	if a == nil {
		return nil
	}
	d := a.Desired.WithDefaultBackups(in)
	previous := a.Previous.withDefaultBackups(in)
	if d == a.Desired && previous == a.Previous {
		return a
	}
	out := *a
	out.Desired = d
	out.Previous = previous
	return &out
}

// volumeSavers returns the deployment that decides about the backups of each Docker volume. Of several deployments
// that mount a volume, that is one with x-jaco-backup, or else the one that has created the volume.
func (v *View) volumeSavers() map[string]string {
	savers := map[string]string{}
	ranks := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(v.Deployments)) {
		a := v.Deployments[name]
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Volumes {
			volume := &a.Desired.Volumes[i]
			dockerName := volume.EngineName(name)
			rank := rankOf(!a.Removed, volume.HasBackupSetting(), a.Desired.IsProduction(), !volume.External)
			if savers[dockerName] == "" || rank > ranks[dockerName] {
				savers[dockerName] = name
				ranks[dockerName] = rank
			}
		}
	}
	return savers
}
