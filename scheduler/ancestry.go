package scheduler

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// recordRestores stores the ancestry of each restored copy that has none yet. A node reports only the name and the
// time of the backup that it has restored.
func (vs *volumeSet) recordRestores() {
	lacksAncestry := func(v cluster.Volume) bool {
		isRestored := v.State == cluster.VolumePresent && v.Origin == cluster.OriginBackup && !v.AsOf.IsZero()
		return isRestored && v.Ancestry == cluster.Ancestry{}
	}
	if vs.in.OmitsAncestry || !slices.ContainsFunc(vs.in.Volumes, lacksAncestry) {
		return
	}
	for _, d := range vs.allCopies() {
		if !lacksAncestry(d.Volume) {
			continue
		}
		fork := d.Forks()[0]
		fork.Branch = restoredBranch(vs.in.Backups, &d.Lineage)
		l := d.Lineage
		l.Ancestry = cluster.NewAncestry(fork, forksOfBranch(vs.in.Volumes, fork.Branch))
		vs.setLineage(d, l)
	}
}

// restoredBranch returns the branch of the backup from which a copy was restored, or 0 if no record lists that backup.
func restoredBranch(records []cluster.Backup, restored *cluster.Lineage) uint64 {
	for i := range records {
		name := cluster.DataName{Deployment: records[i].Deployment, Volume: records[i].Volume}
		for _, e := range records[i].Entries {
			if e.Cluster == "" && e.At.Equal(restored.AsOf) && cmp.Or(e.FormerName, name.String()) == restored.Parent {
				return e.Branch
			}
		}
	}
	return 0
}

// forksOfBranch returns the known forks of a branch. They are stored with its copies and with their descendants.
func forksOfBranch(records []cluster.Volume, branch uint64) (longest []cluster.Fork) {
	if branch == 0 {
		return nil
	}
	for i := range records {
		forks := records[i].Forks()
		at := slices.IndexFunc(forks, func(f cluster.Fork) bool { return f.Branch == branch })
		if earlier := forks[at+1:]; (at >= 0 || records[i].Branch == branch) && len(earlier) > len(longest) {
			longest = earlier
		}
	}
	return longest
}
