package agenttest

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// leader is a leader that the node never loses contact with.
type leader struct{ fenced list[string] }

func (*leader) Alone() bool              { return false }
func (*leader) Current() bool            { return true }
func (*leader) Silence() time.Duration   { return 0 }
func (*leader) Changed() <-chan struct{} { return nil }

func (l *leader) SetFencedVolumes(volumes []string) error { return l.fenced.Save(volumes) }

func (l *leader) FencedVolumes() []string {
	volumes, _ := l.fenced.Load() // cannot fail
	return volumes
}

// workerState is the cluster state of a worker, which is not backed up.
type workerState struct{}

func (workerState) Complete() bool        { return false }
func (workerState) Keys() cluster.Keyring { return cluster.Keyring{} }

func (workerState) Tokens() []cluster.Token { return nil }

func (workerState) Save(context.Context, func(string, int) error) error { return errors.ErrUnsupported }
func (workerState) Verify(context.Context, func(string) error) error    { return errors.ErrUnsupported }

// noPeers fails every copy.
type noPeers struct{}

func (p noPeers) NewCopier(_, _, _ string) protection.Copier        { return p }
func (noPeers) CopyDirectory(context.Context, string, string) error { return errors.ErrUnsupported }

func (noPeers) Pass(context.Context, uint64, bool, func(done, all int64)) (int64, error) {
	return 0, errUnreachable
}

// emptyArchive has no backups, and cannot store any.
type emptyArchive struct{}

func (emptyArchive) Save(context.Context, *desired.BackupTarget, cluster.DataName, backup.Contents) (backup.Info, error) {
	return backup.Info{}, backup.ErrTargetUnavailable
}

func (emptyArchive) Draft(
	context.Context, *desired.BackupTarget, cluster.DataName, backup.Contents,
) (backup.Draft, error) {
	return nil, backup.ErrTargetUnavailable
}

func (emptyArchive) List(context.Context, *desired.BackupTarget, cluster.DataName) ([]backup.Info, error) {
	return nil, nil
}

func (emptyArchive) Locked(context.Context, *desired.BackupTarget, cluster.DataName) ([]backup.LockedRepository, error) {
	return nil, nil
}

func (emptyArchive) Restore(context.Context, *desired.BackupTarget, string, backup.Destination) error {
	return backup.ErrTargetUnavailable
}

func (emptyArchive) Compare(context.Context, *desired.BackupTarget, string, string) error {
	return backup.ErrTargetUnavailable
}

func (emptyArchive) SetVerification(context.Context, *desired.BackupTarget, string, cluster.Verification) error {
	return backup.ErrTargetUnavailable
}

func (emptyArchive) Remove(context.Context, *desired.BackupTarget, cluster.DataName, []string) error {
	return nil
}
