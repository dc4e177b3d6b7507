package dryrun

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// leftBehind warns of the backups and the other deployments' readers that stay with a host path whose writer leaves it. The
// gate holds the readers in the same deployment. The parameter was is the revision before a.
func leftBehind(view *verified.View, was *desired.Deployment, a *verified.Accepted, switches []verified.Switch) (warnings []string) {
	for _, s := range switches {
		path := s.From.HostPath
		if path == "" || s.Covers || s.To == (verified.Storage{}) || view.WritesPath(path) {
			continue
		}
		v := a.Desired.Volume(s.Mount.Volume)
		wasBackedUp := was != nil && was.PathBackup(path) != nil
		lacksBackup := v != nil && v.Backup == nil && !v.NoBackup
		if wasBackedUp && lacksBackup {
			warnings = append(warnings, fmt.Sprintf("%s: the data of host path %s will no longer be backed up; move x-jaco-backup to volume %s",
				view.DisplayName(a.Name), path, v.Name))
		}
		for _, reader := range otherReaders(view, a.Name, path) {
			warnings = append(warnings, fmt.Sprintf("%s will keep reading the old files in host path %s, because %s moves that data to %s; change its mount too",
				reader, path, view.DisplayName(a.Name), s.To))
		}
	}
	return warnings
}

// otherReaders returns the services outside a deployment that mount a host path, or a part of it.
func otherReaders(view *verified.View, deployment, path string) (names []string) {
	isInside := func(p desired.HostPath) bool { return desired.PathWithin(p.Path, path) }
	for _, name := range slices.Sorted(maps.Keys(view.Deployments)) {
		d := view.Deployments[name].Desired
		for i := 0; d != nil && name != deployment && i < len(d.Services); i++ {
			if slices.ContainsFunc(d.HostPaths(&d.Services[i], &view.Cluster), isInside) {
				names = append(names, view.DisplayName(name)+"/"+d.Services[i].Name)
			}
		}
	}
	return names
}

// addedWriters warns of each service whose single replica on a host path gets a second replica beside it.
func addedWriters(view *verified.View, was *desired.Deployment, a *verified.Accepted) (warnings []string) {
	for i := 0; was != nil && i < len(a.Desired.Services); i++ {
		s := &a.Desired.Services[i]
		if old := was.Service(s.Name); old == nil || old.Replicas != 1 || s.Replicas < 2 || s.Placement.MaxReplicasPerNode == 1 {
			continue
		}
		for _, m := range verified.DataMounts(a.Desired, s) {
			if m.HostPath != "" && !s.SharesWrites(m.HostPath) {
				warnings = append(warnings, fmt.Sprintf("%s/%s: %d replicas will write to host path %s at once, which destroys a database; "+
					"if they can share the files, add `%s: [%[4]s]` to the service", view.DisplayName(a.Name), s.Name, s.Replicas, m.HostPath, desired.ShareWritesField))
			}
		}
	}
	return warnings
}
