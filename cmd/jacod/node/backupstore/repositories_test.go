//go:build !race

package backupstore

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// These tests run kopia, which takes ten times as long under the race detector. They run only
// without it.

// testTargetKeys is shared by all tests, because stretching a password is slow.
var testTargetKeys TargetKeys

// fixtureSecrets are the secrets of a voter or, if runs is set, of a non-voter that runs that
// deployment.
type fixtureSecrets struct {
	f    *archiveFixture
	runs string
}

func (fixtureSecrets) Decrypt(_ context.Context, encrypted string) ([]byte, error) {
	return []byte(encrypted), nil
}

func (s fixtureSecrets) TargetPasswords(context.Context, *desired.BackupTarget) ([]string, error) {
	if s.runs != "" {
		return nil, ErrVotersOnly
	}
	return s.f.passwords, nil
}

func (s fixtureSecrets) RepositoryPasswords(_ context.Context, _ *desired.BackupTarget, deployment string, _ bool) ([]string, error) {
	if s.runs != "" && s.runs != deployment {
		return nil, ErrVotersOnly
	}
	return testTargetKeys.RepositoryPasswords(s.f.passwords, deployment)
}

// worker returns the store of a non-voter, for which the fixture's own store is the voter.
func (f *archiveFixture) worker(runs string) *Store {
	config := f.Config
	config.Directory, config.Secrets = f.t.TempDir(), fixtureSecrets{f, runs}
	config.AskVoters = func(ctx context.Context, request *rpc.BackupRequest, w io.Writer) error {
		return f.Serve(ctx, f.target, verified.BackupGrant{}, request, w)
	}
	return New(config)
}

// saveFile backs up a directory with one file, and records the backup as the agent does.
func (f *archiveFixture) saveFile(a *Store, name cluster.DataName, content string) backup.Info {
	f.t.Helper()
	directory := f.t.TempDir()
	f.must(os.WriteFile(filepath.Join(directory, "file"), []byte(content), 0o600))
	saved, err := a.Save(f.t.Context(), f.target, name, backup.Contents{Directory: directory})
	f.must(err)
	f.record(saved)
	return saved
}

// saveShared is like saveFile, but writes to the shared repository, as release 0.2 did.
func (f *archiveFixture) saveShared(name cluster.DataName, content string) backup.Info {
	f.t.Helper()
	directory := f.t.TempDir()
	f.must(os.WriteFile(filepath.Join(directory, "file"), []byte(content), 0o600))
	r, err := f.locate(f.t.Context(), f.target, name, true)
	f.must(err)
	place := r.Top
	place.Password = f.passwords[0]
	source := archive.Source{Cluster: f.Cluster, Deployment: name.Deployment, Volume: name.Volume}
	snapshot, err := f.client.Save(f.t.Context(), place, source, archive.Input{Directory: directory})
	f.must(err)
	snapshot.ID = backupID{name, sharedRepository, snapshot.ID}.String()
	saved := savedData(&snapshot)
	saved.Repository = snapshot.Repository
	saved.Place = f.target.Fingerprint()
	f.record(saved)
	return saved
}

func (f *archiveFixture) wantFile(a *Store, saved backup.Info, want string) {
	f.t.Helper()
	directory := f.t.TempDir()
	f.must(a.Restore(f.t.Context(), f.target, saved.ID, backup.Destination{Directory: directory}))
	if got, err := os.ReadFile(filepath.Join(directory, "file")); string(got) != want {
		f.t.Errorf("backup %s holds %q (error %v), want %q", saved.ID, got, err, want)
	}
}

func (f *archiveFixture) wantListed(a *Store, name cluster.DataName, want ...backup.Info) []backup.Info {
	f.t.Helper()
	listed, err := a.List(f.t.Context(), f.target, name)
	if f.must(err); !slices.EqualFunc(listed, want, func(a, b backup.Info) bool { return a.ID == b.ID }) {
		f.t.Fatalf("listed %+v, want %+v", listed, want)
	}
	return listed
}

// TestArchiveRepositorySequence has a backup of release 0.2, a later one, and one after a change
// of the target's password. A non-voter lists, restores, marks and deletes all three.
func TestArchiveRepositorySequence(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	shared := f.saveShared(archivedVolume, "shared")
	worker := f.worker("shop")
	first := f.saveFile(worker, archivedVolume, "first password")
	f.passwords = []string{"second", "first"}
	second := f.saveFile(worker, archivedVolume, "second password")

	if shared.Folder != "" || first.Folder == "" || first.Folder == second.Folder || second.Repository != shared.Repository {
		t.Errorf("saved %+v, %+v and %+v; want three repositories in one target", shared, first, second)
	}
	stolen, err := testTargetKeys.RepositoryPasswords([]string{"first"}, "shop")
	f.must(err)
	for _, folder := range []string{"", second.Folder} {
		place := archive.Place{Path: f.target.Path, Folder: folder, Password: stolen[0]}
		if _, err := f.client.Snapshots(t.Context(), place, archive.Source{}); !errors.Is(err, archive.ErrPassword) {
			t.Errorf("open folder %q with the deployment's first password: error %v, want ErrPassword", folder, err)
		}
	}
	f.must(worker.SetVerification(t.Context(), f.target, shared.ID, cluster.VerifiedChecked))
	if listed := f.wantListed(worker, archivedVolume, shared, first, second); listed[0].Verification != cluster.VerifiedChecked {
		t.Errorf("the shared backup has verification %q", listed[0].Verification)
	}
	f.wantFile(worker, shared, "shared")
	f.wantFile(f.Store, shared, "shared")
	f.wantFile(worker, first, "first password")
	f.must(worker.Remove(t.Context(), f.target, archivedVolume, []string{shared.ID, first.ID}))
	f.wantListed(f.Store, archivedVolume, second)
}

func TestArchiveAsWitness(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	if _, err := f.List(t.Context(), f.target, archivedVolume); !errors.Is(err, backup.ErrTargetUnused) {
		t.Errorf("list a new target: error %v, want ErrTargetUnused", err)
	}
	saved, err := f.Save(t.Context(), f.target, archivedVolume, backup.Contents{Stream: strings.NewReader("dump"), Pending: true})
	f.must(err)
	for _, want := range []cluster.Verification{cluster.VerificationPending, cluster.NotVerified} {
		if got := f.wantListed(f.Store, archivedVolume, saved)[0].Verification; got != want {
			t.Errorf("verification %q, want %q", got, want)
		}
		f.must(f.SetVerification(t.Context(), f.target, saved.ID, cluster.NotVerified))
	}
	for password, want := range map[string]int{"first": 0, "second": 1} {
		f.passwords = []string{password}
		if locked, err := f.worker("shop").Locked(t.Context(), f.target, archivedVolume); err != nil || len(locked) != want {
			t.Errorf("with the password %s: locked %v, %v", password, locked, err)
		}
	}
}

// TestArchiveVoterServesOneVolume checks that a request for one volume reaches no other backup in
// the same repository, even with that backup's snapshot ID.
func TestArchiveVoterServesOneVolume(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	state := cluster.DataName{Deployment: cluster.StateBackup, Volume: "n1"}
	secret := f.saveShared(state, "the CA's key")
	worker := f.worker("shop")
	id, err := parseBackupID(secret.ID)
	f.must(err)
	id.name = archivedVolume

	if err := worker.Restore(t.Context(), f.target, id.String(), backup.Destination{Directory: t.TempDir()}); !errors.Is(err, rpc.ErrNotFound) {
		t.Errorf("restore the state as a backup of shop: error %v, want ErrNotFound", err)
	}
	request := &rpc.BackupRequest{Action: rpc.BackupReadFiles, Series: verified.BackupSeries{Target: "nas", Name: archivedVolume}, IDs: []string{secret.ID}}
	if err := f.Serve(t.Context(), f.target, verified.BackupGrant{}, request, io.Discard); !errors.Is(err, rpc.ErrNotFound) {
		t.Errorf("read the state in a request for shop: error %v, want ErrNotFound", err)
	}
	request.Series.Name = state
	if err := f.Serve(t.Context(), f.target, verified.BackupGrant{DockerName: "jaco_shop_data"}, request, io.Discard); !errors.Is(err, rpc.ErrNotFound) {
		t.Errorf("read a backup of another engine volume: error %v, want ErrNotFound", err)
	}
	f.must(worker.Remove(t.Context(), f.target, archivedVolume, []string{id.String()}))
	f.wantListed(f.Store, state, secret)
}

// TestArchiveOtherDeploymentThroughVoter restores a dump of a deployment that the node does not
// run.
func TestArchiveOtherDeploymentThroughVoter(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	saved, err := f.save()
	f.must(err)
	staging := f.worker("staging")
	f.wantListed(staging, archivedVolume, saved)
	var dump strings.Builder
	if f.must(staging.Restore(t.Context(), f.target, saved.ID, backup.Destination{Stream: &dump})); dump.String() != "dump" {
		t.Errorf("restored %q", dump.String())
	}
	if _, err := staging.Save(t.Context(), f.target, archivedVolume, backup.Contents{Stream: strings.NewReader("x")}); err == nil {
		t.Error("a node saved a backup of a deployment that it does not run")
	}
}

// TestArchiveListWithoutOlderRepository lists the new backups when the voter does not see the same
// target.
func TestArchiveListWithoutOlderRepository(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	f.saveShared(archivedVolume, "shared")
	worker := f.worker("shop")
	saved := f.saveFile(worker, archivedVolume, "new")
	worker.AskVoters = func(ctx context.Context, request *rpc.BackupRequest, w io.Writer) error {
		return f.Serve(ctx, &desired.BackupTarget{Name: "nas", Path: t.TempDir()}, verified.BackupGrant{}, request, w)
	}
	listed, err := worker.List(t.Context(), f.target, archivedVolume)
	if len(listed) != 1 || listed[0].ID != saved.ID || !errors.Is(err, backup.ErrListIncomplete) || !errors.Is(err, backup.ErrTargetUnavailable) {
		t.Errorf("listed %+v, error %v; want the new backup, ErrListIncomplete and ErrTargetUnavailable", listed, err)
	}
	f.must(worker.Remove(t.Context(), f.target, archivedVolume, nil))
}

// TestArchiveLostRepositoryIsNoticed checks that neither a replaced password nor a deleted folder
// silently starts a new repository.
func TestArchiveLostRepositoryIsNoticed(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	saved, err := f.save()
	f.must(err)
	f.passwords = []string{"second"}
	if _, err := f.save(); err == nil || !strings.Contains(err.Error(), "backup.targets.nas.previous_passwords") {
		t.Errorf("save after the password was replaced: error %v", err)
	}
	f.passwords = []string{"first"}
	f.must(os.RemoveAll(filepath.Join(f.target.Path, saved.Folder)))
	f.wantRefused(saved.ID, "backup.targets.nas.generation to 1")
	f.target.Generation = 1
	_, err = f.save()
	f.must(err)
}

// TestArchiveStateRepositories finds backups of the cluster's state, old and new, with the target's
// password only.
func TestArchiveStateRepositories(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	state := cluster.DataName{Deployment: cluster.StateBackup, Volume: "n1"}
	f.saveShared(state, "shared")
	f.saveFile(f.Store, state, "isolated")
	r, err := StateRepositories(&desired.BackupTarget{Path: f.target.Path, Password: "first"})
	f.must(err)
	if all, err := r.list(t.Context(), f.client, r.keys()); len(all) != 2 || err != nil {
		t.Errorf("listed %+v, error %v; want two backups", all, err)
	}
}
