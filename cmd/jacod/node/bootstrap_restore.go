package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/desired"
)

// restoreJob holds the inputs of a confirmed restore.
type restoreJob struct {
	directory string // holds the verified copy of the state
	about     savedState
	operator  string
	passwords []string  // from the target file
	notes     *[]string // preflight warnings, set by runRestore
	isEarlier bool      // the operator has limited the time of the backup
}

// Restore implements rpc.Initializer.
func (d *Node) Restore(ctx context.Context, operator string, request *rpc.RestoreRequest) (*rpc.RestoreResult, error) {
	if err := d.checkNoCluster(); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w: run the restore on a machine that is not in a cluster", err)
	}
	if !d.restoring.TryLock() {
		return nil, errors.New("another restore is already running on this node: wait for it to finish")
	}
	defer d.restoring.Unlock()
	var result *rpc.RestoreResult
	var notes []string
	err := withDirectory(d.config.DataDir, "restore", func(directory string) error {
		target, err := desired.ParseBackupTarget(request.Target)
		if err != nil {
			return err
		}
		found, err := backupstore.StateRepositories(target)
		if err != nil {
			return err
		}
		reader := d.machine.Repositories(filepath.Join(d.config.DataDir, "backup"))
		fetch := func(saved archive.Snapshot, into string) error { return found.FetchState(ctx, reader, saved, into) }
		backups, err := found.FindState(ctx, reader, d.config.Name, request)
		if err == nil {
			err = fetch(backups.Own, directory)
		}
		if errors.Is(err, archive.ErrPassword) {
			err = fmt.Errorf("%w: %s", err, backupstore.PasswordAdvice)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", found.Top, err)
		}
		about, err := readState(directory, d.clock)
		if errors.Is(err, errBadState) {
			return fmt.Errorf("%w; restore an earlier backup with --before %s", err, backups.Own.At.Add(-time.Minute).UTC().Format(rpc.MinuteFormat))
		}
		if err != nil {
			return err
		}
		state := restoredState{dataDir: d.config.DataDir, directory: directory, about: about, madeBy: about.Member.Node, clock: d.clock}
		skipped, err := state.takeNewest(ctx, backups.Others, fetch)
		if err != nil {
			return err
		}
		record, err := loadTrust(directory)
		if err != nil {
			return err
		}
		result = &rpc.RestoreResult{Backup: backups.Own.ID, Lines: slices.Concat(state.describe(record), skipped, backups.Notes)}
		job := restoreJob{
			directory: directory, about: state.about, operator: operator, passwords: found.TargetPasswords, notes: &notes,
			isEarlier: !request.Before.IsZero(),
		}
		if job.isEarlier {
			result.Lines = append(result.Lines, "All tokens will be revoked, because this backup may lack a later revocation.")
		}
		if !request.Confirmed {
			return nil
		}
		return d.submit(ctx, func(ctx context.Context) (func() error, error) {
			return func() error { return errReopen }, d.runRestore(ctx, job)
		})
	})
	if err != nil || !request.Confirmed {
		return result, err
	}
	lines, err := d.awaitRestored(ctx)
	result.Lines = slices.Concat(lines, notes)
	return result, err
}

// describe explains the backup and the consequences of restoring it to the operator.
func (s *restoredState) describe(trust *verifier.Record) []string {
	about, member := &s.about, s.about.Member
	lines := []string{
		fmt.Sprintf("Found a backup of cluster %s (%s), made by node %s at %s. Its accepted commit is %s. Its last raft log entry is %d, written at %s.",
			about.Name, member.Cluster, s.madeBy, about.Time.Format(time.DateTime), trust.Position.Commit.Short(),
			about.Log.Index, about.Log.Time.UTC().Format(time.DateTime)),
		fmt.Sprintf("Its anchor is commit %s.", trust.Anchor),
		fmt.Sprintf("Node %s will continue from this backup as the cluster's only voter, and fetch newer commits from the repository.", member.Node),
	}
	var lost []string
	for _, peer := range member.Peers {
		if peer.Name != member.Node {
			lost = append(lost, peer.Name)
		}
	}
	lines = append(lines, fmt.Sprintf(cutOffNotice, strings.Join(append(lost, "the previous "+member.Node), ", ")))
	if len(about.Absent) > 0 {
		lines = append(lines, fmt.Sprintf("The backup lacks a part of the cluster's history: %s. "+
			"The cluster runs without it, but cannot export the audit log until you add the files (docs/security/audit.md).",
			cluster.ListNames(about.Absent)))
	}
	if about.Repository != "" {
		lines = append(lines, fmt.Sprintf("The repository was on node %s: push a clone to a git server, then run `jaco bootstrap repo --url URL`. "+
			"New commits are not deployed until then.", about.Repository))
	}
	return lines
}

// runRestore turns a copy of the state into the data directory. The caller then opens the member as
// in a normal start. On failure, all changes are undone.
func (d *Node) runRestore(ctx context.Context, job restoreJob) (err error) {
	dataDir, info := d.config.DataDir, job.about.Member
	machine := PreflightInput(d.config, d.machine.Addresses)
	if machine.AddressProblem != nil {
		return machine.AddressProblem
	}
	port, notes, undo, err := d.beginBootstrap(ctx, machine.Address, func() error {
		return d.checkRoutes(edgestate.ReservedRange(poolOrDefault(job.about.Pool)), "renumber those networks")
	})
	if err != nil {
		return err
	}
	defer func() { err = undo(err) }()
	for _, part := range []string{datadir.IdentityDirectory, datadir.TrustDirectory, datadir.AuditDirectory} {
		if err := os.Rename(filepath.Join(job.directory, part), filepath.Join(dataDir, part)); err != nil {
			return fmt.Errorf("move the restored files into the data directory: %w", err)
		}
	}
	before := info.Peers
	info.Address, info.Joining, info.Recovery, info.CutOff, info.Peers = d.address, false, nil, nil, nil
	m, err := d.openMember(info, port)
	if err != nil {
		return err
	}
	var passwords cluster.SealedItem
	if err = m.loadSavedState(filepath.Join(job.directory, stateFile), job.about.Log); err == nil {
		passwords, err = m.identity.SealRestorePasswords(m.state.Read(), job.passwords)
	}
	if err := errors.Join(err, m.Close()); err != nil {
		return err
	}
	info.Recovery = d.restoreOrder(&job, before)
	info.Recovery.Passwords = passwords.Ciphertext
	info.Peers, *job.notes = info.Recovery.Servers, notes
	return errors.Join(datadir.SaveMembership(dataDir, info), datadir.EndInit(dataDir))
}

// loadSavedState initializes the raft log from a saved state. It decodes the state first, so that
// an unreadable file never becomes this node's snapshot.
func (m *member) loadSavedState(path string, end cluster.LogEnd) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := m.state.Load(file); err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return m.consensus.Restore(end, file)
}

// restoreOrder returns a recovery order that makes this node the only voter, like `jaco bootstrap
// recover`.
func (d *Node) restoreOrder(job *restoreJob, before []rpc.MemberKey) *datadir.Recovery {
	node := job.about.Member.Node
	plan := consensus.Restored(consensus.Server{Name: node, Address: d.address}, job.about.Log, d.clock())
	order := &datadir.Recovery{Epoch: plan.Epoch, Term: plan.Term, Log: plan.Log, Time: d.clock().UTC(), Operator: job.operator, Restored: job.about.Time}
	order.RevokesTokens = job.isEarlier
	for _, peer := range before {
		if peer.Name == node {
			order.Servers = []rpc.MemberKey{{Name: node, Address: d.address, Key: peer.Key}}
		}
		if peer.Name != node || peer.Address != d.address { // includes this node's former machine, if the address differs
			order.Lost = append(order.Lost, peer)
		}
	}
	return order
}

// awaitRestored waits until this node is the leader and has recorded the recovery in the log.
func (d *Node) awaitRestored(ctx context.Context) ([]string, error) {
	m, order := awaitRecorded(ctx, d.member.Load, nil)
	if order == nil {
		return nil, errors.New("the cluster state was restored to disk, " + notLeadingYet)
	}
	return []string{fmt.Sprintf("Node %s is now the leader (recovery epoch %d).", m.info.Node, order.Epoch), addNodesAdvice, restoreVolumesAdvice}, nil
}
