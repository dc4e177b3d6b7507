package scheduler

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// While a revision waits for its before_update backups, the whole deployment is scheduled from
// the revision that it already runs. Restarts, drains and failover therefore work as they did
// before the commit, and nothing of the new revision starts.
//
// The backups must miss as few writes as possible. They therefore begin only once the nodes have pulled the new images,
// which the scheduler records in DeploymentStatus.Pulled.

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
	w := rolloutWait{code: status.CodeAwaitingBackup, freezes: !hold.CanRestart(), backup: hold}
	if w.reason, w.stuck = hold.Reason(deployment); w.stuck {
		w.code = status.CodeBackupFailed
	}
	if w.freezes {
		w.reason += "; until then, the services that it changes are not restarted or failed over, because the running revision may no longer be started"
	}
	return w
}

// explainPulls makes a pull the reason for each wait for backups that may not begin before that pull has ended.
func (ic *imageChecker) explainPulls(waits rolloutWaits, services *serviceSet) {
	for name, w := range waits {
		if w.backup == nil || !w.backup.AwaitsImages {
			continue
		}
		why, trouble := ic.updateImagesWait(w.backup.Changed, services, name)
		if why != "" {
			w.reason = "revision " + w.backup.Revision.Short() + " waits for its images: " + why
			w.stuck = trouble
		}
		w.hasJustPulled = why == ""
		waits[name] = w
	}
}

// recordPulled lets the backups of each held revision begin once its images are pulled. If a revision is rolled back or
// held for its data, its backups are repeated afterwards.
func (ic *imageChecker) recordPulled(waits rolloutWaits) {
	for _, recorded := range ic.in.Deployments {
		a := ic.accepted.Deployments[recorded.Name]
		isInterrupted := a != nil && recorded.Pulled == a.Revision && a.RunsEarlierRevision(recorded)
		if isInterrupted && !recorded.Pulled.IsZero() && !ic.out.writesStatus(recorded.Name) {
			recorded.Pulled = signing.Hash{}
			ic.out.status(recorded)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(waits)) {
		if w := waits[name]; w.hasJustPulled && !ic.out.writesStatus(name) {
			recorded := ic.in.statusOf(name)
			recorded.Pulled = w.backup.Revision
			ic.out.status(recorded)
		}
	}
}

// updateImagesWait is like imageWait for all replicas of a deployment's changed services. It does not wait for an image
// that the registry lacks, because the rollout then fails with that cause.
func (ic *imageChecker) updateImagesWait(changed []*desired.Service, services *serviceSet, deployment string) (
	why string, trouble bool) {
	for _, spec := range changed {
		running := services.find(deployment, spec.Name)
		if running == nil {
			continue
		}
		next := &service{spec: spec, accepted: ic.accepted.Deployments[deployment]}
		for _, r := range running.replicas {
			if !active(r) || !ic.nodes.isReady(r.Node) {
				continue
			}
			why, trouble = ic.imageWait(next, r)
			isUnknown := trouble && slices.Contains(ic.reports()[r.Node].Unknown, spec.Container.Image)
			if why != "" && !isUnknown {
				return why, trouble
			}
		}
	}
	return "", false
}
