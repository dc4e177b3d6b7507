package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// OfflineTarget reads the backups in a target without a cluster. It never writes to the target.
type OfflineTarget struct {
	target *desired.BackupTarget
	client *archive.Client
}

// OfflineBackup is a backup in an OfflineTarget.
type OfflineBackup struct {
	cluster.BackupEntry // Cluster is never ""
	Volume              string
	IsDump              bool

	id           backupID
	repositories *Repositories
}

// NewOfflineTarget parses a target file, as desired.ParseBackupTarget describes it. The directory is for caches.
func NewOfflineTarget(file []byte, directory string) (*OfflineTarget, error) {
	target, err := desired.ParseBackupTarget(file)
	if err != nil {
		return nil, err
	}
	return &OfflineTarget{target, archive.New(thisProgram, directory, archive.Config{})}, nil
}

// Backups lists the backups of a deployment, newest first. The warnings describe repositories that cannot be
// read. If there are only such repositories, the result is an error.
func (t *OfflineTarget) Backups(ctx context.Context, deployment string) (all []OfflineBackup, warnings []string, err error) {
	r, err := plaintextRepositories(t.target, deployment)
	if err != nil {
		return nil, nil, err
	}
	snapshots, failed := r.list(ctx, t.client, r.keys())
	if failed == nil || errors.Is(failed, archive.ErrPassword) { // the shared repository may have an earlier password
		locked, err := r.locked(ctx, t.client)
		switch {
		case err != nil:
			failed = err
		case len(locked) > 0:
			failed = fmt.Errorf("no password in the target file opens %s: %s", describeLocked(locked), PasswordAdvice)
		}
	}
	if failed != nil && len(snapshots) == 0 {
		return nil, nil, fmt.Errorf("%s: %w", r.Top, failed)
	}
	if failed != nil {
		warnings = append(warnings, "some backups cannot be read: "+failed.Error())
	}
	for _, s := range slices.Backward(snapshots) {
		id, err := parseBackupID(s.ID)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, OfflineBackup{
			BackupEntry: cluster.BackupEntry{At: s.At.UTC(), Size: s.Size, Cluster: s.Source.Cluster, Verification: verificationOf(&s), Environment: s.Labels.Environment},
			Volume:      s.Source.Volume, IsDump: s.Stream, id: id, repositories: r,
		})
	}
	return all, warnings, nil
}

// Deployments returns the names of the deployments that have a folder in the target.
func (t *OfflineTarget) Deployments(ctx context.Context) ([]string, error) {
	top, err := placeOf(t.target, func(_, secret string) (string, error) { return secret, nil })
	if err != nil {
		return nil, err
	}
	return t.client.FolderNames(ctx, top, cluster.DeploymentsBackupFolder)
}

// Files lists the files of a backup; see archive.Client.Files.
func (t *OfflineTarget) Files(ctx context.Context, b *OfflineBackup, paths []string) (files []archive.File, err error) {
	err = b.repositories.open(ctx, t.client, b.id.repository, func(place archive.Place) (err error) {
		files, err = t.client.Files(ctx, place, b.id.snapshot, paths)
		return err
	})
	return files, err
}

// ExtractFiles copies files of a backup into a directory; see archive.Client.ExtractFiles.
func (t *OfflineTarget) ExtractFiles(ctx context.Context, b *OfflineBackup, paths []string, directory string) error {
	return b.repositories.open(ctx, t.client, b.id.repository, func(place archive.Place) error {
		return t.client.ExtractFiles(ctx, place, b.id.snapshot, paths, directory)
	})
}

// WriteDump writes the dump in a backup to w.
func (t *OfflineTarget) WriteDump(ctx context.Context, b *OfflineBackup, w io.Writer) error {
	return b.repositories.open(ctx, t.client, b.id.repository, func(place archive.Place) error {
		return t.client.RestoreStream(ctx, place, b.id.snapshot, w)
	})
}
