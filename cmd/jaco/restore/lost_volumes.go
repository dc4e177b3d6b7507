package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// lostVolume is a volume whose data no node of the cluster has.
type lostVolume struct {
	label      string // DEPLOYMENT/VOLUME, as users write it
	deployment *status.Deployment
	edit       composeedit.Volume
	backup     time.Time
	note       string
	steps      string   // status.Backup.RestoreSteps of a host path
	service    string   // of an unnamed volume
	giveUps    []string // the trailers that discard the copies of a volume without backups
	problem    string   // why the volume is left out, or ""
}

// findLostVolumes returns the lost volumes of the cluster's deployments.
func findLostVolumes(st *status.Status) []lostVolume {
	var all []lostVolume
	for i := range st.Deployments {
		d := &st.Deployments[i]
		backedUp := map[string]bool{}
		for j := range st.Backups {
			if b := &st.Backups[j]; b.Deployment == d.Name {
				if b.Service != "" && len(b.Entries) == 0 {
					continue // an unnamed volume without backups can only be given up
				}
				if backedUp[b.Volume] = true; b.Lost != nil && !isBeingRestored(st, b) {
					all = append(all, chooseRestore(d, b))
				}
			}
		}
		for name, copies := range missingVolumes(st, d.Name) {
			_, unnamed, _ := strings.Cut(desired.VolumeFrom(name), "/")
			if !backedUp[name] && !backedUp[unnamed] {
				all = append(all, withoutBackup(st, d, name, copies))
			}
		}
		all = append(all, lostPathsWithoutBackup(st, d)...)
	}
	slices.SortFunc(all, func(a, b lostVolume) int { return cmp.Compare(a.label, b.label) })
	return all
}

// isBeingRestored reports whether a member is restoring the volume of a backup now.
func isBeingRestored(st *status.Status, b *status.Backup) bool {
	return slices.ContainsFunc(st.Volumes, func(v status.Volume) bool {
		isOwn := v.Deployment == b.Deployment && v.Name == b.Volume
		return isOwn && v.State == cluster.VolumePlanned && v.Origin == cluster.OriginBackup && v.AsOf != nil && len(v.UsedBy) > 0 && !v.NodeLeft
	})
}

// lostPathsWithoutBackup returns the host paths of a deployment whose data is gone, and that have no backups.
func lostPathsWithoutBackup(st *status.Status, d *status.Deployment) (lost []lostVolume) {
	for _, u := range st.Unprotected {
		for _, h := range st.HostPaths {
			gone := h.State == status.HostPathMissing ||
				h.State == status.HostPathLive && !slices.ContainsFunc(st.Nodes, func(n status.Node) bool { return n.Name == h.Node })
			if u.Deployment == d.Name && u.HostPath == h.Path && slices.Contains(u.Nodes, h.Node) && gone {
				lost = append(lost, lostVolume{label: d.DisplayName() + u.Label(), deployment: d,
					problem: cluster.JoinReasons("the host path is not backed up", "on node "+h.Node+": "+h.Reason)})
			}
		}
	}
	return lost
}

// missingVolumes returns the lost copies of a deployment's volumes that have no copy in use. The key is a volume's
// name, or the Docker name of an unnamed volume.
func missingVolumes(st *status.Status, deployment string) map[string][]*status.Volume {
	missing := map[string][]*status.Volume{}
	present := map[string]bool{}
	for i := range st.Volumes {
		v := &st.Volumes[i]
		name := cmp.Or(v.Name, v.Engine)
		switch {
		case v.Deployment != deployment || v.Orphan || v.GivenUp != "":
		case v.State == cluster.VolumeMissing || !slices.ContainsFunc(st.Nodes, func(n status.Node) bool { return n.Name == v.Node }):
			missing[name] = append(missing[name], v)
		case v.Live:
			present[name] = true
		}
	}
	maps.DeleteFunc(missing, func(name string, _ []*status.Volume) bool { return present[name] })
	return missing
}

// withoutBackup describes a lost volume that has no backups, given its name and its copies.
func withoutBackup(st *status.Status, d *status.Deployment, name string, copies []*status.Volume) lostVolume {
	last := copies[len(copies)-1]
	v := lostVolume{label: d.DisplayName() + "/" + name, deployment: d, edit: composeedit.Volume{Name: last.Name},
		problem: cluster.JoinReasons("the volume is not backed up", last.Reason)}
	if last.Name == "" {
		v.service = last.Service
		v.label = fmt.Sprintf("%s/%s.%d:%s", d.DisplayName(), last.Service, last.Slot, last.Path)
		v.problem = "the unnamed volume has no backup"
	}
	_, environment := signing.SplitUnitName(st.Cluster.Environments, d.Name)
	for _, c := range copies {
		v.giveUps = append(v.giveUps,
			"Give-Up: "+signing.QualifiedName(signing.GiveUp{Node: c.Node, Volume: c.Engine}.String(), environment))
	}
	return v
}

// chooseRestore follows the cluster's advice for a lost volume, unless the operator has to decide.
func chooseRestore(d *status.Deployment, b *status.Backup) lostVolume {
	lost := b.Lost
	v := lostVolume{label: d.DisplayName() + "/" + b.Volume, deployment: d, edit: composeedit.Volume{Name: b.Volume, Value: lost.Restore, Remove: lost.Remove}}
	switch kept := slices.DeleteFunc(slices.Clone(lost.Remove), composeedit.Removable); {
	case b.File:
		v.problem = b.FileAdvice(d.DisplayName())
	case d.Sync == status.AxisAwaitingApproval: // the change may rename the volume, or remove it
		v.problem = "a change of this deployment is not in force yet, and may reveal newer backups; approve or confirm it first, as jaco status shows"
	case lost.LaterCopy != "":
		v.problem = fmt.Sprintf("node %s has a later copy; use it with `x-jaco-home: %[1]s` in place of any x-jaco-node or x-jaco-failover", lost.LaterCopy)
	case !lost.Listed || lost.Locked != "":
		v.problem = lost.Advice
	case lost.Restore == "" || lost.BackupAt == nil:
		v.problem = cmp.Or(lost.Advice, "JACO has found no backup under this name at target "+b.Target+
			"; if the volume was renamed or its deployment is held, follow the advice of jaco status first")
	case lost.Verification.Doubtful():
		v.problem = "no backup has passed verification; " + lost.Advice
	case len(kept) > 0 && !lost.Local:
		v.problem = fmt.Sprintf("the volume has %s, so its data may still exist outside the lost nodes; otherwise, %s", strings.Join(kept, " and "), lost.Advice)
	default:
		v.backup = *lost.BackupAt
		if i := slices.IndexFunc(b.Entries, func(e status.BackupEntry) bool { return e.At.After(v.backup) && e.Verification.Doubtful() }); i >= 0 {
			v.note = fmt.Sprintf("skips the backup of %s (verification: %s)", b.Entries[i].At.UTC().Format(time.DateTime), b.Entries[i].Verification.Describe())
		}
		v.note = cluster.JoinReasons(v.note, lost.Note)
		for _, warning := range b.Warnings {
			if warning.Kind == cluster.BackupShrank {
				v.note = cluster.JoinReasons(v.note, warning.Message)
			}
		}
		if b.HostPath != "" {
			v.steps = b.RestoreSteps
			v.note = cluster.JoinReasons(v.note, "a volume replaces host path "+b.HostPath+"; if the path's disk is only unmounted, mount it instead")
		}
		// The import gives each external volume x-jaco-home, also if it has only one copy.
		if slices.Contains(lost.Remove, "x-jaco-home") && !slices.Contains(lost.Remove, "external") {
			v.note = cluster.JoinReasons(v.note, "x-jaco-home selected one of several copies, and this backup may be from another copy")
		}
	}
	return v
}

// editLostVolumes returns the changes that restore the volumes, sorted by path. They also let the services of the
// volumes without backups start on other nodes, once those volumes are given up. If a deployment's files cannot be
// edited, it sets the problem of that deployment's volumes.
func editLostVolumes(st *status.Status, tree *worktree.Tree, drafts map[string]fleet.Draft, volumes []lostVolume) []cli.FileChange {
	folders := map[string]composeedit.Files{} // by path; environments share a folder
	byDeployment := map[string][]*lostVolume{}
	for i := range volumes {
		if v := &volumes[i]; v.problem == "" || len(v.giveUps) > 0 {
			byDeployment[v.deployment.Name] = append(byDeployment[v.deployment.Name], v)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byDeployment)) {
		if err := editDeployment(st, tree, folders, drafts, byDeployment[name]); err != nil {
			for _, v := range byDeployment[name] {
				if len(v.giveUps) > 0 {
					v.problem = cluster.JoinReasons(v.problem, err.Error())
					continue
				}
				v.problem = fmt.Sprintf("%v\nFix this and run the command again, or set `x-jaco-restore: %s` manually.", err, v.edit.Value)
				if v.steps != "" {
					v.problem += " To do that, " + v.steps + "."
				}
			}
		}
	}
	var changes []cli.FileChange
	for _, prefix := range slices.Sorted(maps.Keys(folders)) {
		changes = append(changes, tree.FolderChanges(prefix, folders[prefix])...)
	}
	return changes
}

// editDeployment restores volumes of one deployment, and stores its folder among the edited folders.
func editDeployment(st *status.Status, tree *worktree.Tree, folders map[string]composeedit.Files, drafts map[string]fleet.Draft, volumes []*lostVolume) error {
	r, err := newFolderRestore(st, drafts, volumes[0].deployment)
	if err != nil {
		return err
	}
	if folders[r.Prefix] == nil {
		folders[r.Prefix] = tree.Folder(r.Prefix)
	}
	files := folders[r.Prefix]
	for _, v := range volumes {
		var unpinned []string
		if files, unpinned, err = r.Unpin(files, v.edit.Name, v.service, goneNodes(st)); err != nil {
			return err
		}
		if len(unpinned) > 0 {
			v.note = cluster.JoinReasons(v.note, "unpins "+cluster.ListNames(unpinned))
		}
		if declared, err := r.Declared(files, v.edit.Name); err == nil && len(v.giveUps) > 0 {
			v.edit.Remove = composeedit.GoneNodeSettings(declared, goneNodes(st))
		}
		if v.edit.Value != "" || len(v.edit.Remove) > 0 {
			r.Volumes = append(r.Volumes, v.edit)
		}
	}
	edited, err := r.Apply(files)
	maps.Copy(folders[r.Prefix], edited)
	return err
}

// newFolderRestore returns an empty edit of a deployment.
func newFolderRestore(st *status.Status, drafts map[string]fleet.Draft,
	d *status.Deployment) (*composeedit.Restore, error) {
	draft, found := drafts[d.Name]
	if !found {
		return nil, fmt.Errorf("this clone has no deployment %s", d.DisplayName())
	}
	edit := &composeedit.Restore{Deployment: draft.Name, Prefix: draft.Path(), Environment: draft.Environment}
	for i := range st.Backups {
		if b := &st.Backups[i]; b.Deployment == d.Name && b.Service != "" {
			edit.Unnamed = append(edit.Unnamed, desired.UnnamedVolume{Name: b.Volume, Service: b.Service, Target: b.Path})
		}
	}
	return edit, nil
}

// restoreEdit returns an edit that may change only the deployments whose volumes it restores.
func restoreEdit(st *status.Status, changes []cli.FileChange, restored ...fleet.Draft) worktree.Edit {
	e := worktree.Edit{
		Changes: changes,
		Advice:  "Set x-jaco-restore manually, in a file that only this environment reads.",
		Cluster: &worktree.Cluster{Environments: st.Cluster.Environments},
	}
	e.Allows = func(effect worktree.Effect) bool { return slices.ContainsFunc(restored, effect.IsOf) }
	return e
}
