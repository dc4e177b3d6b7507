package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Save implements backup.Archive.
func (a *Store) Save(
	ctx context.Context, to *desired.BackupTarget, of cluster.DataName, from backup.Contents,
) (backup.Info, error) {
	u, err := a.prepareUpload(ctx, to, of, &from)
	if err != nil {
		return backup.Info{}, err
	}
	var warnings []cluster.BackupWarning
	if of.Deployment == cluster.StateBackup {
		// The recovery files come first, so that they open this backup even after a crash.
		writer := recoveryWriter{store: a, stateTarget: to, keysChanged: from.KeysChanged}
		if warnings, err = writer.writeAll(ctx); err != nil {
			return backup.Info{}, err
		}
	}
	saved, err := u.result(a.client.Save(ctx, u.place, u.source, inputOf(&from)))
	if err == nil {
		saved.Warnings = warnings
	}
	return saved, err
}

// Draft implements backup.Archive.
func (a *Store) Draft(
	ctx context.Context, to *desired.BackupTarget, of cluster.DataName, from backup.Contents,
) (backup.Draft, error) {
	u, err := a.prepareUpload(ctx, to, of, &from)
	if err != nil {
		return nil, err
	}
	uploaded, err := a.client.Draft(ctx, u.place, u.source, inputOf(&from))
	if err != nil {
		return nil, targetError(to, err)
	}
	return draft{Draft: uploaded, upload: u}, nil
}

// draft adapts archive.Draft to backup.Draft.
type draft struct {
	*archive.Draft
	upload *upload
}

func (d draft) Capture(ctx context.Context) (backup.Changes, error) {
	changes, err := d.Draft.Capture(ctx)
	return backup.Changes(changes), err
}

func (d draft) Save(ctx context.Context, at time.Time) (backup.Info, error) {
	return d.upload.result(d.Draft.Save(ctx, at))
}

// upload is the destination of a new backup.
type upload struct {
	target *desired.BackupTarget
	name   cluster.DataName
	place  archive.Place
	source archive.Source
}

// prepareUpload selects the repository for a new backup.
func (a *Store) prepareUpload(
	ctx context.Context, to *desired.BackupTarget, of cluster.DataName, from *backup.Contents,
) (*upload, error) {
	// A stopped service must not wait for a voter, so its backup uses the cached passwords.
	r, err := a.locate(ctx, to, of, !from.WritersStopped)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(r.checkPasswords(), a.checkSeparate(ctx, to, from.Directory)); err != nil {
		return nil, err
	}
	if len(r.Own) == 0 {
		return nil, fmt.Errorf("target %s: this node does not hold the live copy of %s, "+
			"so it has no password for its backups", to.Name, of)
	}
	source := archive.Source{Cluster: a.Cluster, Deployment: of.Deployment, Volume: of.Volume}
	return &upload{target: to, name: of, place: r.Own[0], source: source}, nil
}

// result converts the result of a save.
func (u *upload) result(saved archive.Snapshot, err error) (backup.Info, error) {
	if err != nil {
		return backup.Info{}, targetError(u.target, err)
	}
	saved.ID = backupID{u.name, repositoryKey(u.place), saved.ID}.String()
	info := savedData(&saved)
	info.Repository = saved.Repository
	info.Place = u.target.Fingerprint()
	info.Folder = u.place.Folder
	return info, nil
}

func inputOf(from *backup.Contents) archive.Input {
	return archive.Input{
		Directory: from.Directory, FileName: from.FileName, Stream: from.Stream,
		WritersStopped: from.WritersStopped, Urgent: from.Urgent, Repair: from.Repair, At: from.At,
		Labels: archive.Labels{
			Engine: from.Engine, Branch: from.Branch, Generation: from.Generation, KeepUntil: from.KeepUntil,
			Environment: from.Environment, Reason: from.Reason, Gaps: from.Gaps, Pending: from.Pending,
		},
	}
}
