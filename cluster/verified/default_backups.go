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
		in := desired.BackupContext{Cluster: &v.Cluster, Unnamed: v.Unnamed[name]}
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

// UnnamedVolumes returns the value of View.Unnamed. A false record can cause only a backup of the named
// deployment's own volume, because the Docker name must have the deployment's prefix.
func UnnamedVolumes(records []cluster.Volume) map[string][]desired.UnnamedVolume {
	var all map[string][]desired.UnnamedVolume
	for i := range records {
		record := &records[i]
		if !record.Unnamed() || !record.PinsService() || record.Slot != 1 {
			continue
		}
		name, isOwn := strings.CutPrefix(desired.VolumeFrom(record.DockerName), record.Deployment+"/")
		u := desired.UnnamedVolume{Name: name, Service: record.Service, Target: record.Target}
		if !isOwn || slices.Contains(all[record.Deployment], u) {
			continue
		}
		if all == nil {
			all = map[string][]desired.UnnamedVolume{}
		}
		all[record.Deployment] = append(all[record.Deployment], u)
	}
	return all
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
