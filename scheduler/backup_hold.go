package scheduler

import (
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// While a revision waits for its before_update backups, the whole deployment is scheduled from
// the revision that it already runs. Restarts, drains and failover therefore work as they did
// before the commit, and nothing of the new revision starts.

// BackupHolds returns the deployments whose newest revision waits for a backup.
func BackupHolds(in Input) map[string]*verified.BackupHold {
	return in.View.BackupHolds(in.holdState())
}

// activeHolds returns the deployments that must wait for a backup in this pass. It returns nil for
// a preview, which assumes that backups succeed.
func activeHolds(in Input) map[string]*verified.BackupHold {
	if in.DryRun {
		return nil
	}
	return BackupHolds(in)
}

// backupWait describes the wait of a deployment for a backup.
func backupWait(deployment string, hold *verified.BackupHold) rolloutWait {
	w := rolloutWait{code: status.CodeAwaitingBackup, freezes: !hold.CanRestart()}
	if w.reason, w.stuck = hold.Reason(deployment); w.stuck {
		w.code = status.CodeBackupFailed
	}
	if w.freezes {
		w.reason += "; until then, the services that it changes are not restarted or failed over, because the running revision may no longer be started"
	}
	return w
}
