package notify

import (
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// backupFact returns the notification for the state of a volume's backups: they have a problem or a
// warning, or they succeed again. It returns false while the backup is waiting.
func backupFact(b *status.Backup) (fact, bool) {
	name := b.Deployment + "/" + b.Volume
	f := fact{subject: "backup/" + name, notice: notice{Kind: desired.NoticeBackup, Deployment: b.Deployment, Node: b.Node}}
	if b.State == status.BackupWaits || b.State == status.BackupQueued {
		return f, false
	}
	if b.State == status.BackupOK && len(b.Warnings) > 0 {
		var kinds, texts []string
		for _, w := range b.Warnings {
			kinds, texts = append(kinds, string(w.Kind)), append(texts, w.String())
		}
		f.value = "warning " + strings.Join(kinds, ",") // only the kinds, because the messages change with every backup
		f.notice.Text = fmt.Sprintf("the backup of %s may not be enough to restore its service: %s", name, strings.Join(texts, "; also, "))
		return f, true
	}
	if b.State == status.BackupOK {
		f.value, f.healthy, f.recoveryOnly = string(b.State), true, true // reported only after a problem
		f.notice.Text = fmt.Sprintf("backups of %s succeed again", name)
		return f, true
	}
	last := "no successful backup exists"
	if b.SavedAt != nil {
		last = "last successful backup: " + b.SavedAt.UTC().Format(time.RFC3339)
	}
	f.value = string(b.State)
	problem := map[status.BackupState]string{
		status.BackupFailed: "failed", status.BackupOverdue: "is overdue", status.BackupUnproved: "could not be verified",
	}[b.State]
	f.notice.Text = fmt.Sprintf("the backup of %s %s (%s): %s", name, problem, last, b.Reason)
	return f, true
}

// failoverFact returns the notification that a volume was restored from a backup because its node
// was lost. The parameter v describes one node's copy of the volume. The result is false unless v
// is the old copy that the failover replaced.
func failoverFact(v *status.Volume) (fact, bool) {
	if v.RestoredFrom == nil || v.State != cluster.VolumeSuperseded {
		return fact{}, false
	}
	name, from := v.Deployment+"/"+v.Name, v.RestoredFrom.UTC().Format(time.RFC3339)
	return fact{subject: "failover/" + name, value: "restored " + from, notice: notice{
		Kind: desired.NoticeBackup, Deployment: v.Deployment, Node: v.Node,
		Text: fmt.Sprintf("node %s was lost, so volume %s was restored on another node from its backup of %s: data written after that time exists only on %[1]s", v.Node, name, from),
	}}, true
}
