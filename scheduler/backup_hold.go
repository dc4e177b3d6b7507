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
	return in.View.BackupHolds(verified.HoldState{
		Format: in.Format, Statuses: in.Deployments, Services: in.Services, Results: in.BackupResults, Nodes: in.Nodes,
		Volumes: in.View.WithPathSources(in.Volumes, in.HostPaths),
	})
}

// activeHolds returns the deployments that must wait for a backup in this pass. It returns nil for
// a preview, which assumes that backups succeed.
func activeHolds(in Input) map[string]*verified.BackupHold {
	if in.Preview {
		return nil
	}
	return BackupHolds(in)
}

// freezeHeld handles a deployment that waits for a backup and cannot be scheduled from its running
// revision, because that revision is unknown or may not start again. Services that
// the new revision does not change are scheduled as usual. All other services are marked
// untouchable.
func (p *pass) freezeHeld() {
	if len(p.backupHolds) == 0 {
		return
	}
	for _, s := range p.services.all {
		if hold := p.backupHolds[s.key.Deployment]; hold != nil && !hold.CanRestart() && (s.spec == nil || s.rec.Rollout.SpecHash != s.spec.SpecHash) {
			s.spec, s.previous, s.untouchable = nil, nil, true
		}
	}
}

// reportHold updates a deployment's health if the deployment waits for a backup.
func (p *pass) reportHold(d *DeploymentHealth) {
	hold := p.backupHolds[d.Deployment]
	if hold == nil {
		return
	}
	reason, failing := hold.Reason(d.Deployment)
	if !hold.CanRestart() {
		reason += "; until then, the services that it changes are not restarted or failed over, because the running revision may no longer be started"
	}
	code := status.CodeAwaitingBackup
	if failing {
		code = status.CodeBackupFailed
	}
	d.setHeld(p.services, code, reason, failing)
}
