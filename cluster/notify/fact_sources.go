package notify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// backupFact returns the notification for the state of a volume's backups: they have a problem or a
// warning, or they succeed again. It returns false while the backup is waiting.
func backupFact(c *status.Cluster, b *status.Backup) (fact, bool) {
	name := b.Deployment + "/" + b.Volume
	f := fact{subject: "backup/" + name, notice: notice{Kind: desired.NoticeBackup, Deployment: b.Deployment, Node: b.Node}}
	name = c.DisplayName(name)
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
	kind, at := "saved", b.SavedAt
	if b.State == status.BackupUnproved { // the newest backup may be useless
		kind, at = "verified", b.ProvedAt
	}
	last := "no " + kind + " backup exists"
	if at != nil {
		last = "last " + kind + " backup: " + at.UTC().Format(time.RFC3339)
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
func failoverFact(c *status.Cluster, v *status.Volume) (fact, bool) {
	if v.RestoredFrom == nil || v.State != cluster.VolumeSuperseded {
		return fact{}, false
	}
	name, from := v.Deployment+"/"+v.Name, v.RestoredFrom.UTC().Format(time.RFC3339)
	return fact{subject: "failover/" + name, value: "restored " + from, notice: notice{
		Kind: desired.NoticeBackup, Deployment: v.Deployment, Node: v.Node,
		Text: fmt.Sprintf("node %s was lost, so volume %s was restored on another node from its backup of %s: data written after that time exists only on %[1]s",
			v.Node, c.DisplayName(name), from),
	}}, true
}

// jobFact returns the notification for the result of a job's last finished run that a schedule or a
// tag started. It returns false if no such run has finished. A run that was lost with its node is
// skipped, because that run is started again. Jobs that run once per spec are reported through
// their deployment.
func jobFact(c *status.Cluster, j *status.Job) (fact, bool) {
	for i := range j.Runs {
		r := &j.Runs[i]
		if r.Due == nil || r.EndedAt == nil || r.Phase == cluster.Lost {
			continue
		}
		due := r.Due.UTC().Format(time.RFC3339)
		name := j.Deployment + "/" + j.Job
		f := fact{subject: "job/" + name, notice: notice{Kind: desired.NoticeJobFailed, Deployment: j.Deployment, Node: r.Node, Revision: r.Revision}}
		name = c.DisplayName(name)
		if r.Phase == cluster.Complete {
			f.value, f.healthy, f.recoveryOnly = string(r.Phase), true, true // reported only after a failure
			f.notice.Text = fmt.Sprintf("job %s succeeded again in the run due at %s", name, due)
			return f, true
		}
		f.value = "failed " + due
		f.notice.Text = fmt.Sprintf("job %s failed on node %s in the run due at %s", name, r.Node, due)
		switch {
		case r.Reason != "":
			f.notice.Text += ": " + r.Reason
		case r.ExitCode != nil:
			f.notice.Text += fmt.Sprintf(": exit status %d", *r.ExitCode)
		}
		return f, true
	}
	return fact{}, false
}

// repositoryDelay is how long fetches must keep failing before a notification is sent. The delay
// avoids notifications for a brief outage of the git host.
const repositoryDelay = 5 * time.Minute

// repositoryFact returns the notification that the cluster cannot fetch the fleet repository, or
// that it can again. It returns false before the first fetch has ended.
func repositoryFact(s *status.Status) (fact, bool) {
	f := fact{subject: "fetch", notice: notice{Kind: desired.NoticeRepository}}
	if s.Sync.State == cluster.SyncUnreachable || stalledByFetch(s) {
		f.value, f.delay = "failing", repositoryDelay
		f.notice.Text = "the cluster cannot fetch the fleet repository, so new commits are not deployed: " + s.Sync.Reason
		return f, true
	}
	f.value, f.healthy, f.recoveryOnly = "working", true, true
	f.notice.Text = "the cluster can fetch the fleet repository again"
	return f, s.Sync.State != ""
}

// stalledByFetch reports whether the sync is stalled although no commit was refused or awaits
// approval. For example, the branch may have been deleted.
func stalledByFetch(s *status.Status) bool {
	return s.Sync.State == cluster.SyncStalled && headRefusal(s) == nil &&
		!slices.ContainsFunc(s.Sync.Pending, func(p status.Pending) bool {
			return p.Deployment == signing.TrustUnit || p.Deployment == signing.ReanchorUnit
		})
}

// upgradeDelay is how long a node must keep failing to obtain a new jacod before a notification is
// sent. The delay avoids notifications for a brief outage of the download server.
const upgradeDelay = time.Minute

// upgradeFact returns the notification that a node failed to upgrade to the version that a commit
// requires, or that it succeeded after a failure. It returns false if the node has no upgrade
// status.
func upgradeFact(n *status.Node) (fact, bool) {
	u := n.Upgrade
	if u == nil {
		return fact{}, false
	}
	f := fact{subject: "upgrade/" + n.Name, notice: notice{Kind: desired.NoticeUpgradeFailed, Node: n.Name}}
	switch {
	case u.GivenUp:
		f.value, f.notice.Text = "given-up "+u.Version, fmt.Sprintf("the upgrade of node %s failed: %s", n.Name, u.Text())
	case u.Failed:
		f.value, f.delay = "failed "+u.Version, upgradeDelay
		f.notice.Text = fmt.Sprintf("node %s failed to upgrade to jacod %s and will retry: %s", n.Name, u.Version, u.Reason)
	case u.Done:
		f.value, f.healthy, f.recoveryOnly = "done", true, true // a routine upgrade is not reported
		f.notice.Text = fmt.Sprintf("node %s now runs jacod %s", n.Name, n.Version)
	default:
		f.keepLast = true
	}
	return f, true
}
