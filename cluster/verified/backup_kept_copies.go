package verified

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// SwitchAdvice describes the edit that makes a volume in a compose file use the given Docker
// volume.
func (v *View) SwitchAdvice(deployment string, current *desired.Volume, engine string) string {
	name, from := deployment+"/"+current.Name, desired.VolumeFrom(engine)
	var lines, replaced []string
	if from != name && from != current.From {
		lines = append(lines, "`"+v.TakeOverLine(deployment, engine)+"`")
	}
	// Returning to the original volume needs `x-jaco-restore: none`. Without that line, the
	// scheduler treats the change as a mistake.
	if engine == desired.BaseVolume(engine) || len(lines) == 0 {
		lines = append(lines, "`x-jaco-restore: none`")
	}
	if current.From != "" && current.From != from {
		replaced = append(replaced, "x-jaco-from")
	}
	if current.Restore != nil {
		replaced = append(replaced, "x-jaco-restore")
	}
	if current.Engine != "" && current.FromEngine() == "" && !current.Restores() {
		replaced = slices.Insert(replaced, 0, "name", "external")
	}
	replaced = slices.DeleteFunc(replaced, func(setting string) bool {
		return slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, "`"+setting+":") })
	})
	text := "set " + strings.Join(lines, " and ") + " " + v.VolumePlace(deployment, current.Name)
	if len(replaced) > 0 {
		text += ", and " + v.RemovalAdvice(deployment, replaced)
	}
	return text
}

// keptCopyAdvice returns how to return to the copy from before a restore, or "". That copy is the best source if the
// restored data is lost, and its newest good backup is older than the backup that the restore had selected.
func (w *Witness) keptCopyAdvice(deployment string, v *desired.Volume, entries []cluster.BackupEntry, good cluster.BackupEntry) string {
	if !v.Restores() || v.Restore.Volume != "" || good.Branch == 0 || good.Cluster != "" {
		return ""
	}
	if i, err := cluster.ChooseRestore(entries, v.Restore, w.Cluster.ID, w.Now); err != nil || !entries[i].At.After(good.At) {
		return ""
	}
	engine := v.EngineName(deployment)
	for i := range w.Volumes {
		o := &w.Volumes[i]
		hasBackup := o.Branch == good.Branch && o.DockerName != engine && desired.BaseVolume(o.DockerName) == desired.BaseVolume(engine)
		if hasBackup && cluster.LiveCopy(w.Volumes, o.DockerName) == o && w.IsMember(o.Node) {
			return o.DockerName + " on node " + o.Node + " has newer data than the last good backup; to return to that copy, " +
				w.View.SwitchAdvice(deployment, v, o.DockerName)
		}
	}
	return ""
}
