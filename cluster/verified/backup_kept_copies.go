package verified

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// SwitchAdvice describes the edit that makes a volume in a compose file use the given Docker
// volume.
func (v *View) SwitchAdvice(deployment string, current *desired.Volume, engine string) string {
	return v.switchTo(deployment, current, engine).step()
}

func (v *View) switchTo(deployment string, current *desired.Volume, engine string) Remedy {
	d := v.definition(deployment)
	set, remove := selecting(d, current, engine)
	return Remedy{HidesWrites: true}.Edit(d, current.Name, append(set, Setting{KeyRestore, "none"}), remove)
}

// keptCopyAdvice returns how to return to the copy from before a restore, or nil. That copy is the best source if the
// restored data is lost, and its newest good backup is older than the backup that the restore had selected.
func (w *Witness) keptCopyAdvice(deployment string, v *desired.Volume, entries []cluster.BackupEntry, good cluster.BackupEntry) *Remedy {
	if !v.Restores() || v.Restore.Volume != "" {
		return nil
	}
	if i, err := cluster.ChooseRestore(entries, v.Restore, w.Cluster.ID, w.Now); err != nil || !entries[i].At.After(good.At) {
		return nil
	}
	engine := v.EngineName(deployment)
	for i := range w.Volumes {
		o := &w.Volumes[i]
		isKept := o.DockerName != engine && desired.BaseVolume(o.DockerName) == desired.BaseVolume(engine)
		hasBackup := isKept && good.RelationTo(o) == cluster.RelationSame
		if hasBackup && cluster.LiveCopy(w.Volumes, o.DockerName) == o && w.IsMember(o.Node) {
			back := w.View.switchTo(deployment, v, o.DockerName)
			back.Purpose = "return to " + o.DockerName + " on node " + o.Node + ", which has newer data than the last good backup"
			return &back
		}
	}
	return nil
}

// UsedLatestWarning returns a warning if `latest` selects the volume of an earlier restore, although its source has
// a newer backup. The caller must know that the volume is older than its line. The result is "" otherwise.
func (w *Witness) UsedLatestWarning(deployment string, v *desired.Volume) string {
	engine := v.EngineName(deployment)
	live := cluster.LiveCopy(w.Volumes, engine)
	// The newer backups of a volume's own name have its own writes, and x-jaco-from asks for the existing data.
	if live == nil || !v.Restores() || !v.Restore.At.IsZero() || v.Restore.Volume+v.Restore.Cluster == "" || v.FromEngine() != "" {
		return ""
	}
	source := w.record(RestoreSource(deployment, v))
	entries, restoredAt := source.Listed(), live.AsOf
	if live.Origin != cluster.OriginBackup {
		restoredAt = live.CreatedAt
	}
	i, err := w.View.ChooseRestore(deployment, v.Restore, entries, w.Cluster, w.Now)
	if err != nil || !entries[i].At.After(restoredAt) {
		return ""
	}
	newest := *v.Restore
	newest.At, newest.Started, newest.Exact = entries[i].At, ExactTime(entries, entries[i].At), true
	return fmt.Sprintf("volume %s/%s is not restored again, because `latest` was used before and selects the existing volume %s; "+
		"to restore the newer backup of %s UTC, set `x-jaco-restore: %s` %s; to keep the existing data, %s",
		w.View.DisplayName(deployment), v.Name, engine, entries[i].At.UTC().Format(time.DateTime), w.restoreValue(deployment, v, newest.Setting()),
		w.View.VolumePlace(deployment, v.Name), w.View.SwitchAdvice(deployment, v, engine))
}

// restoreValue returns the text that replaces a volume's x-jaco-restore with a mapping.
func (w *Witness) restoreValue(deployment string, v *desired.Volume, mapping string) string {
	if v.Restore != nil && w.View.definition(deployment).VolumeFile(v.Name).Merged {
		return "!override " + mapping // it would be merged with a mapping in an earlier file
	}
	return mapping
}
