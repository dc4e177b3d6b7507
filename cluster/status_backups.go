package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// BackupStatus is a volume that is to be backed up. Of the cluster's own state, which each voter
// backs up, Deployment is StateBackup and Volume the node.
type BackupStatus struct {
	Deployment string     `json:"deployment"`
	Volume     string     `json:"volume"`
	Node       string     `json:"node"`   // that has the data; "" when none does
	Target     string     `json:"target"` // of cluster.yaml
	Schedule   string     `json:"schedule"`
	Next       *time.Time `json:"next"`
	// BeganAt and EndedAt are of the last run, whatever came of it; null before the first.
	BeganAt *time.Time `json:"began_at"`
	EndedAt *time.Time `json:"ended_at"`
	// SavedAt is when the newest backup was begun: what was written since is in none.
	SavedAt *time.Time `json:"saved_at"`
	Size    int64      `json:"size"`  // bytes of data in it
	Added   int64      `json:"added"` // how many of them were new to the target
	// ProvedAt is when the newest backup was begun that was restored and found right.
	ProvedAt *time.Time  `json:"proved_at"`
	Kept     []time.Time `json:"kept"` // those that can be restored, the newest first
	State    BackupState `json:"state"`
	Reason   string      `json:"reason"`
}

// BackupState is how the backups of a volume stand.
type BackupState string

// The states of backups. Of several that hold, the first is told.
const (
	BackupFailed   BackupState = "failed"   // the last run made none
	BackupOverdue  BackupState = "overdue"  // none was made when it was due
	BackupUnproved BackupState = "unproved" // the last one could not be restored
	BackupWaits    BackupState = "waits"    // none was due yet
	BackupOK       BackupState = "ok"
)

// backupPatience is how long after it was due a backup may take before it counts as overdue.
const backupPatience = time.Hour

// backupStatuses lists the volumes that are to be backed up, and what each voter keeps of the
// cluster, by deployment and name.
func backupStatuses(in StatusInput) []BackupStatus {
	out := []BackupStatus{}
	if in.View == nil {
		return out
	}
	for name, a := range in.View.InForce(in.Snapshot.DeploymentStatuses()).Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Volumes {
			if v := &a.Desired.Volumes[i]; v.Backup != nil {
				out = append(out, volumeBackupStatus(in, name, v, a.Desired.EngineVolume(v.Name)))
			}
		}
	}
	if b := in.View.Cluster.Backup; b != nil && b.Cluster != nil {
		for node, votes := range in.Soft.Voters {
			if votes {
				out = append(out, stateBackupStatus(in, node, b.Cluster))
			}
		}
	}
	slices.SortFunc(out, func(a, b BackupStatus) int {
		return cmp.Or(cmp.Compare(a.Deployment, b.Deployment), cmp.Compare(a.Volume, b.Volume))
	})
	return out
}

func volumeBackupStatus(in StatusInput, deployment string, v *desired.Volume, engine string) BackupStatus {
	record, _ := in.Snapshot.Backup(deployment, v.Name)
	record.Deployment, record.Volume, record.Node = deployment, v.Name, ""
	since := record.Saved
	if holder := LiveCopy(in.Snapshot.Volumes(), engine); holder != nil {
		record.Node, since = holder.Node, latestTime(since, holder.CreatedAt)
	}
	return backupStatus(in, &record, v.Backup, since)
}

func stateBackupStatus(in StatusInput, node string, plan *desired.VolumeBackup) BackupStatus {
	record, _ := in.Snapshot.Backup(StateBackup, node)
	record.Deployment, record.Volume, record.Node = StateBackup, node, node
	return backupStatus(in, &record, plan, record.Saved)
}

// backupStatus says how the backups of a volume stand, which has what is to be kept since a time.
func backupStatus(in StatusInput, record *Backup, plan *desired.VolumeBackup, since time.Time) BackupStatus {
	s := BackupStatus{
		Deployment: record.Deployment, Volume: record.Volume, Node: record.Node, Target: cmp.Or(plan.Target, record.Target), Schedule: plan.Schedule.String(), State: BackupOK,
		BeganAt: known(record.Began), EndedAt: known(record.Ended), SavedAt: known(record.Saved), Size: record.Size, Added: record.Added,
		ProvedAt: known(record.Proved), Kept: append([]time.Time{}, record.Kept...),
	}
	s.Next = known(plan.Schedule.Next(in.Now))
	due := plan.Schedule.Last(since, in.Now.Add(-plan.Jitter-backupPatience))
	target, err := in.View.Cluster.BackupTarget(plan.Target)
	if err == nil {
		s.Target = target.Name
	}
	switch {
	case err != nil:
		s.State, s.Reason = BackupFailed, err.Error()
	case record.Problem != "":
		s.State, s.Reason = BackupFailed, record.Problem
	case !due.IsZero() && !since.IsZero():
		s.State, s.Reason = BackupOverdue, "due at "+due.UTC().Format(time.RFC3339)+", and not made"
		if s.Node == "" {
			s.Reason += ": no node has the volume"
		}
	case record.Unproved != "":
		s.State, s.Reason = BackupUnproved, record.Unproved
	case record.Saved.IsZero():
		s.State = BackupWaits
	}
	return s
}

func latestTime(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// backupWarnings says which volumes have no backup that can be relied on.
func backupWarnings(in StatusInput) []string {
	var out []string
	for _, s := range backupStatuses(in) {
		if s.State == BackupFailed || s.State == BackupOverdue || s.State == BackupUnproved {
			last := "there is none"
			if s.SavedAt != nil {
				last = "the last one is of " + s.SavedAt.UTC().Format(time.RFC3339)
			}
			out = append(out, fmt.Sprintf("backup of %s/%s %s, %s: %s", s.Deployment, s.Volume, s.State, last, s.Reason))
		}
	}
	const most = 5
	if more := len(out) - most; more > 0 {
		out = append(out[:most], fmt.Sprintf("%d more backups need a look: jaco status backups", more))
	}
	return out
}
