package backupstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
)

// newerBackupThreshold decides when a restore names a backup that the requested time excludes: that backup
// must be more than this much newer than the chosen backup.
const newerBackupThreshold = 10 * time.Minute

// StateRepositories returns the repositories that may hold backups of a cluster's state, for a
// target whose secrets are in plaintext.
func StateRepositories(t *desired.BackupTarget) (*Repositories, error) {
	return plaintextRepositories(t, cluster.StateBackup)
}

// plaintextRepositories returns the repositories of a deployment in a target whose secrets are in plaintext.
func plaintextRepositories(t *desired.BackupTarget, deployment string) (*Repositories, error) {
	top, err := placeOf(t, func(_, secret string) (string, error) { return secret, nil })
	if err != nil {
		return nil, err
	}
	r := &Repositories{name: cluster.DataName{Deployment: deployment}, target: t, Top: top}
	r.TargetPasswords = append([]string{t.Password}, t.PreviousPasswords...)
	passwords, err := new(TargetKeys).RepositoryPasswords(r.TargetPasswords, deployment)
	r.setPasswords(passwords)
	return r, err
}

// StateBackups are the backups that a restore of the cluster's state can use.
type StateBackups struct {
	Own    archive.Snapshot   // the requested backup of the restoring node
	Others []archive.Snapshot // the newest backup of each other voter up to the requested time, newest first
	Notes  []string           // for the operator
}

// FindState selects the backups for the restore of a cluster on the named node.
func (r *Repositories) FindState(ctx context.Context, client Reader, node string, request *rpc.RestoreRequest) (StateBackups, error) {
	var lines []string
	all, err := r.list(ctx, client, r.keys())
	var locked []backup.LockedRepository
	if err == nil || errors.Is(err, archive.ErrPassword) {
		var unlisted error
		if locked, unlisted = r.locked(ctx, client); unlisted != nil {
			err = unlisted
		}
	}
	switch {
	case len(all) == 0 && len(locked) > 0:
		return StateBackups{}, fmt.Errorf("no password in the target file opens a backup of the cluster state (%s): %s",
			describeLocked(locked), PasswordAdvice)
	case len(all) == 0 && err != nil:
		return StateBackups{}, err
	case len(all) == 0:
		return StateBackups{}, errNoStateBackup
	case err != nil && !errors.Is(err, archive.ErrPassword): // the shared repository may have an earlier password
		lines = append(lines, fmt.Sprintf("Some backups could not be listed, and may be newer: %s.", err))
	}
	chosen, err := chooseState(all, node, request)
	locked = slices.DeleteFunc(locked, func(l backup.LockedRepository) bool { return l.Changed.Before(chosen.At) })
	switch {
	case err != nil && len(locked) > 0:
		return StateBackups{}, fmt.Errorf("%w; the target also has backups that no password in the target file opens (%s): %s",
			err, describeLocked(locked), PasswordAdvice)
	case err != nil:
		return StateBackups{}, err
	case len(locked) > 0:
		lines = append(lines, fmt.Sprintf("Warning: the target may have a newer backup, which no password in the target file opens (%s). "+
			"Unless it belongs to another cluster, stop and %s.",
			describeLocked(locked), PasswordAdvice))
	}
	found := StateBackups{Own: chosen, Notes: lines}
	seen, excluded := map[string]bool{node: true}, map[string]bool{}
	for _, s := range slices.Backward(all) {
		switch voter := s.Source.Volume; {
		case s.Source.Cluster != chosen.Source.Cluster:
		case isInTime(&s, request) && !seen[voter]:
			found.Others, seen[voter] = append(found.Others, s), true
		case !isInTime(&s, request) && !excluded[voter] && s.At.Sub(chosen.At) > newerBackupThreshold:
			found.Notes = append(found.Notes, fmt.Sprintf("Node %s has a newer backup, from %s.", voter, s.At.UTC().Format(time.DateTime)))
			excluded[voter] = true
		}
	}
	return found, nil
}

// isInTime reports whether a backup started no later than the request allows.
func isInTime(s *archive.Snapshot, request *rpc.RestoreRequest) bool {
	return request.Before.IsZero() || s.At.Before(request.Before.Add(time.Minute))
}

// FetchState restores a backup that FindState has returned into a directory.
func (r *Repositories) FetchState(ctx context.Context, client Reader, saved archive.Snapshot, directory string) error {
	id, err := parseBackupID(saved.ID)
	if err != nil {
		return err
	}
	return r.open(ctx, client, id.repository, func(place archive.Place) error {
		return client.RestoreFiles(ctx, place, id.snapshot, directory)
	})
}

// errNoStateBackup is returned for a target without any backup of a cluster's state.
var errNoStateBackup = errors.New("found no backup of the cluster state: use the target named by backup.cluster in cluster.yaml")

// PasswordAdvice is the remedy for a repository of state backups that the target file cannot open.
const PasswordAdvice = "add every password that `jaco bootstrap backup key` has printed to previous_passwords in the target file"

func describeLocked(locked []backup.LockedRepository) string {
	var texts []string
	for _, l := range locked {
		texts = append(texts, fmt.Sprintf("repository %s, last changed at %s", l.Folder, l.Changed.UTC().Format(time.DateTime)))
	}
	return strings.Join(texts, "; ")
}

// chooseState selects the requested backup from a list of state backups, which must be sorted by
// time.
func chooseState(all []archive.Snapshot, node string, request *rpc.RestoreRequest) (chosen archive.Snapshot, err error) {
	own, others := map[string]bool{}, map[string]bool{}
	var first time.Time
	for _, s := range all {
		switch {
		case request.Cluster != "" && s.Source.Cluster != request.Cluster:
			continue
		case s.Source.Volume != node:
			others[s.Source.Volume] = true
			continue
		}
		own[s.Source.Cluster] = true
		if first.IsZero() {
			first = s.At
		}
		if request.Backup == s.ID || request.Backup == "" && isInTime(&s, request) {
			chosen = s
		}
	}
	switch {
	case len(own) == 0 && len(others) == 0:
		return chosen, errNoStateBackup
	case len(own) == 0:
		return chosen, fmt.Errorf("found no backup of node %s, only of %s: set name in jacod.yaml to one of those nodes, then restart jacod and jacod-edge",
			node, strings.Join(slices.Sorted(maps.Keys(others)), ", "))
	case len(own) > 1:
		return chosen, fmt.Errorf("several clusters have backups of a node named %s: choose one with --cluster %s",
			node, strings.Join(slices.Sorted(maps.Keys(own)), " or "))
	case chosen.ID == "" && request.Backup != "":
		return chosen, errors.New("the selected backup no longer exists: run the command again")
	case chosen.ID == "":
		return chosen, fmt.Errorf("found no backup of node %s at or before that time: the oldest is from %s", node, first.UTC().Format(time.DateTime))
	}
	return chosen, nil
}
