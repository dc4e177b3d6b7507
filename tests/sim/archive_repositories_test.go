package sim

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing/fstest"
	"time"

	repos "github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// targetPasswords returns the passwords that the node knows, starting with the current password.
// The simulation uses them in place of each repository's password, because the derivation is slow.
func (s saver) targetPasswords(ctx context.Context, t *desired.BackupTarget) ([]string, error) {
	var encrypted bool
	if s.set(func() { encrypted = s.encrypted }); !encrypted {
		return []string{""}, nil
	}
	passwords, err := s.config.Secrets.TargetPasswords(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", backup.ErrTargetUnavailable, err)
	}
	s.set(func() {
		if !slices.Contains(s.passwords, passwords[0]) {
			s.passwords = append(s.passwords, passwords[0])
		}
	})
	return passwords, nil
}

// opensWith reports whether one of the passwords opens the backup. A backup without a password
// belongs to another cluster that shares the current password.
func (b *savedBackup) opensWith(passwords []string) bool {
	return b.password == "" || slices.Contains(passwords, b.password)
}

func (s saver) Locked(ctx context.Context, at *desired.BackupTarget, name cluster.DataName) (locked []backup.LockedRepository, err error) {
	passwords, err := s.targetPasswords(ctx, at)
	if err != nil {
		return nil, err
	}
	changed := map[string]time.Time{}
	s.set(func() {
		for i := range s.saved {
			if b := &s.saved[i]; b.Name.Deployment == name.Deployment && !b.opensWith(passwords) {
				changed[cluster.BackupFolder(name.Deployment, b.password)] = b.At.Add(archiveTime)
			}
		}
	})
	for _, folder := range slices.Sorted(maps.Keys(changed)) {
		locked = append(locked, backup.LockedRepository{Folder: folder, Changed: changed[folder]})
	}
	return locked, nil
}

// stateReader gives `jaco bootstrap restore` access to the backups of the cluster's state.
type stateReader struct{ *archive }

// repositories returns the backups of the cluster's state, by the folder of their repository.
func (r stateReader) repositories() (map[string][]savedBackup, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string][]savedBackup{}
	for _, b := range r.saved {
		if b.files == nil || b.removed {
			continue
		}
		if r.stateFolders[b.password] == "" {
			key, err := cluster.NewBackupTargetKey(b.password)
			if err != nil {
				return nil, err
			}
			password, err := key.Password(cluster.StateBackup)
			if err != nil {
				return nil, err
			}
			r.stateFolders[b.password] = cluster.BackupFolder(cluster.StateBackup, password)
		}
		all[r.stateFolders[b.password]] = append(all[r.stateFolders[b.password]], b)
	}
	return all, nil
}

func (stateReader) Probe(context.Context, repos.Place) (repos.TargetInfo, error) {
	return repos.TargetInfo{Identity: "main"}, nil
}

func (r stateReader) Folders(_ context.Context, _ repos.Place, parent string) (folders []repos.Folder, err error) {
	all, err := r.repositories()
	for _, folder := range slices.Sorted(maps.Keys(all)) {
		if path.Dir(folder) == parent {
			folders = append(folders, repos.Folder{Path: folder, Changed: all[folder][len(all[folder])-1].At})
		}
	}
	return folders, err
}

func (r stateReader) Snapshots(_ context.Context, at repos.Place, _ repos.Source) (snapshots []repos.Snapshot, err error) {
	all, err := r.repositories()
	for _, b := range all[at.Folder] {
		snapshots = append(snapshots, repos.Snapshot{ID: b.ID, At: b.At, Source: repos.Source{Cluster: b.Cluster, Deployment: b.Name.Deployment, Volume: b.Name.Volume}})
	}
	return snapshots, err
}

func (r stateReader) RestoreFiles(_ context.Context, at repos.Place, id, directory string) error {
	all, err := r.repositories()
	if err != nil {
		return err
	}
	for _, b := range all[at.Folder] {
		if b.ID == id {
			r.set(func() { r.restoredState = b })
			return writeFiles(directory, b.files)
		}
	}
	return repos.ErrNoRepository
}

// readFiles copies a directory into memory.
func readFiles(directory string) (fstest.MapFS, error) {
	files := fstest.MapFS{}
	return files, fs.WalkDir(os.DirFS(directory), ".", func(name string, entry fs.DirEntry, err error) error {
		files[name] = &fstest.MapFile{Mode: fs.ModeDir}
		if err == nil && !entry.IsDir() {
			files[name].Mode = 0
			files[name].Data, err = os.ReadFile(filepath.Join(directory, name))
		}
		return err
	})
}

// writeFiles is the reverse of readFiles.
func writeFiles(directory string, files fstest.MapFS) (err error) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if files[name].Mode.IsDir() {
			err = os.MkdirAll(filepath.Join(directory, name), 0o700)
		} else {
			err = os.WriteFile(filepath.Join(directory, name), files[name].Data, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
