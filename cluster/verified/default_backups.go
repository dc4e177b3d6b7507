package verified

import (
	"maps"
	"slices"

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
		isSavedElsewhere := func(dockerName string) bool { return savers[dockerName] != "" && savers[dockerName] != name }
		out.Deployments[name] = a.withDefaultBackups(&v.Cluster, isSavedElsewhere)
	}
	return &out
}

// withDefaultBackups applies the defaults to a revision and to the earlier revisions. The receiver may be nil.
func (a *Accepted) withDefaultBackups(c *desired.Cluster, isSavedElsewhere func(string) bool) *Accepted {
	if a == nil {
		return nil
	}
	d := a.Desired.WithDefaultBackups(c, isSavedElsewhere)
	previous := a.Previous.withDefaultBackups(c, isSavedElsewhere)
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
