package verified

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// ChooseRestore is like cluster.ChooseRestore, for a volume of a deployment. Unless the line names a cluster, a cluster with
// environments uses another cluster's backups only if it has replaced that cluster, and they are marked with the deployment's
// environment.
func (v *View) ChooseRestore(deployment string, line *desired.VolumeRestore, entries []cluster.BackupEntry, era cluster.Era, now time.Time) (int, error) {
	r := *line
	if r.Cluster == "" && len(v.Environments) > 0 {
		r.Cluster = era.ID
		if own := v.ownEntries(deployment, entries, era); r.Volume == "" && len(own) > 0 && own[0].Cluster != "" && own[0].Environment != "" {
			r.Cluster = own[0].Cluster
		}
	}
	return cluster.ChooseRestore(entries, &r, era.ID, now)
}

// ownEntries returns this cluster's backups in a list, which must be sorted newest first. If there are none, it returns the
// backups of the cluster that this cluster may replace. Such a cluster ran the deployment in the same environment, and has
// made no backup since this cluster was created or recovered.
func (v *View) ownEntries(deployment string, all []cluster.BackupEntry, era cluster.Era) []cluster.BackupEntry {
	of := func(id string) []cluster.BackupEntry {
		return slices.DeleteFunc(slices.Clone(all), func(e cluster.BackupEntry) bool { return e.Cluster != id })
	}
	if own := of(""); len(own) > 0 {
		return own
	}
	_, environment := v.Locate(deployment)
	for _, e := range all {
		other := of(e.Cluster)
		sameEnvironment := environment == "" || other[0].Environment == environment || other[0].Environment == "" && v.ownsName(deployment)
		if sameEnvironment && other[0].At.Before(era.Since) {
			return other
		}
	}
	return nil
}

// ownsName reports whether data of an unknown environment counts as a deployment's own if it has the deployment's name. Each
// cluster's first environment uses the folder's name, so that name is ambiguous if an environment runs only elsewhere.
func (v *View) ownsName(deployment string) bool {
	folder, environment := v.Locate(deployment)
	runsElsewhere := func(declared string) bool { return !slices.Contains(v.Environments, declared) }
	return environment == "" || folder != deployment || len(v.DeclaredEnvironments) > 0 && !slices.ContainsFunc(v.DeclaredEnvironments, runsElsewhere)
}
