package verified

import (
	"maps"
	"path"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// RevisionState is whether the newest revision of a deployment runs, and if not, why.
type RevisionState int

// The states of a revision. In every state but Current, the revision's RollbackTarget runs in its place.
const (
	Current   RevisionState = iota
	Held                    // the DataGate has not let it start
	Failed                  // its rollout has failed
	Withdrawn               // a tag has requested a rollback
)

// State returns the state of the newest revision a, which may be nil. A revision that is both held and rolled back is Held.
func (a *Accepted) State(s cluster.DeploymentStatus) RevisionState {
	switch {
	case !a.RunsEarlierRevision(s):
		return Current
	case a.isHeld(s):
		return Held
	case s.OnRequest:
		return Withdrawn
	}
	return Failed
}

// StateReason returns the recorded reason for the State of the newest revision a, which must not be Current.
func (a *Accepted) StateReason(s cluster.DeploymentStatus) string {
	if a.isHeld(s) {
		return s.Hold.Reason
	}
	return s.Failure
}

func (a *Accepted) isHeld(s cluster.DeploymentStatus) bool {
	return !s.Hold.Revision.IsZero() && s.Hold.Revision == a.Revision
}

// returnsToFailure reports whether revision a only undoes a held revision, and so runs the same as the revision that
// had failed before it. Such a revert cancels the hold, and is no request to try the failed revision again.
func (a *Accepted) returnsToFailure(s cluster.DeploymentStatus) bool {
	held := a.Find(s.Hold.Revision)
	failed := held.withdrawn(s)
	if failed == nil || a.Desired == nil {
		return false
	}
	return RunsTheSame(failed.Desired, a.Desired) && !RunsTheSame(held.Desired, a.Desired)
}

// HoldState is the part of the shared state that decides whether a revision is held, by the DataGate or for a backup.
type HoldState struct {
	Era       cluster.Era
	Now       time.Time
	Nodes     []cluster.Node
	Statuses  []cluster.DeploymentStatus
	Services  []cluster.Service
	Replicas  []cluster.Replica
	Volumes   []cluster.Volume
	HostPaths []cluster.HostPath
	Results   []cluster.BackupResult
	Backups   []cluster.Backup
}

// NewHoldState returns the HoldState of a snapshot.
func NewHoldState(s *cluster.Snapshot, now time.Time) HoldState {
	return HoldState{
		Era:       s.Era(),
		Now:       now,
		Nodes:     s.Nodes(),
		Statuses:  s.DeploymentStatuses(),
		Services:  s.Services(),
		Replicas:  s.Replicas(),
		Volumes:   s.Volumes(),
		HostPaths: s.HostPaths(),
		Results:   s.BackupResults(),
		Backups:   s.Backups(),
	}
}

// withoutFrozen replaces each revision that waits for a host path, but is not in the state Held, with the revision
// whose replicas still run. The receiver is a result of accepted.InForce.
func (v *View) withoutFrozen(accepted *View, statuses []cluster.DeploymentStatus) *View {
	out := *v
	for _, s := range statuses {
		a := v.Deployments[s.Name]
		if a == nil || !slices.ContainsFunc(s.Hold.Awaits, path.IsAbs) || accepted.Deployments[s.Name].State(s) != Current {
			continue
		}
		if running := a.Fallback(); running != nil && running.Desired != nil && running.NoReturn == "" {
			out.Deployments = maps.Clone(out.Deployments)
			out.Deployments[s.Name] = running
		}
	}
	return &out
}
