//go:build !race

package backupstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// These tests run kopia, which takes ten times as long under the race detector. They run only
// without it.

// archiveFixture is a Store with a path target below the mount point nas.
type archiveFixture struct {
	*Store
	t         *testing.T
	nas       string
	target    *desired.BackupTarget
	records   []cluster.Backup
	passwords []string // of the target, newest first
	settings  desired.Backup
	cutOff    bool
}

var archivedVolume = cluster.DataName{Deployment: "shop", Volume: "data"}

func newArchiveFixture(t *testing.T) *archiveFixture {
	t.Helper()
	f := &archiveFixture{t: t, nas: t.TempDir(), passwords: []string{"first"}}
	f.target = &desired.BackupTarget{Name: "nas", Path: filepath.Join(f.nas, "jaco"), Local: true}
	f.Store = NewForAgent(Config{
		Cluster: "c1", Directory: t.TempDir(), Records: func() []cluster.Backup { return f.records },
		Secrets: fixtureSecrets{f: f},
		Node:    "n1", HasQuorum: func() bool { return !f.cutOff },
		Settings: func() *desired.Cluster { return &desired.Cluster{Backup: &f.settings} },
	}).(*Store)
	f.fstab = filepath.Join(t.TempDir(), "fstab")
	return f
}

func (f *archiveFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// save makes a backup and records it as the agent does.
func (f *archiveFixture) save() (backup.Info, error) {
	saved, err := f.Save(f.t.Context(), f.target, archivedVolume, backup.Contents{Stream: strings.NewReader("dump")})
	if err == nil {
		f.record(saved)
	}
	return saved, err
}

func (f *archiveFixture) record(saved backup.Info) {
	f.records = []cluster.Backup{{
		Deployment: saved.Name.Deployment, Volume: saved.Name.Volume, Target: f.target.Name, Saved: saved.At,
		Repository: saved.Repository, Place: saved.Place, Folder: saved.Folder,
	}}
}

// unmount leaves an empty mount point, and returns a function that brings the old content back.
func (f *archiveFixture) unmount() (mount func()) {
	away := filepath.Join(f.t.TempDir(), "away")
	f.must(errors.Join(os.Rename(f.nas, away), os.Mkdir(f.nas, 0o700)))
	return func() { f.must(errors.Join(os.RemoveAll(f.nas), os.Rename(away, f.nas))) }
}

// wantRefused checks that Save, List and Restore fail with a remedy and may succeed later.
func (f *archiveFixture) wantRefused(id, remedy string) {
	f.t.Helper()
	_, saveErr := f.save()
	_, listErr := f.List(f.t.Context(), f.target, archivedVolume)
	restoreErr := f.Restore(f.t.Context(), f.target, id, backup.Destination{Stream: io.Discard})
	for call, err := range map[string]error{"Save": saveErr, "List": listErr, "Restore": restoreErr} {
		if !errors.Is(err, backup.ErrTargetUnavailable) || errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), remedy) {
			f.t.Errorf("%s: error %v, want ErrTargetUnavailable with %q", call, err, remedy)
		}
	}
}

func (f *archiveFixture) wantEmpty(directory string) {
	f.t.Helper()
	if found, err := os.ReadDir(directory); err != nil || len(found) > 0 {
		f.t.Errorf("%s holds %v (error %v), want nothing", directory, found, err)
	}
}

func TestArchiveTargetIsOneRepository(t *testing.T) {
	t.Parallel()
	f := newArchiveFixture(t)
	first, err := f.save()
	f.must(err)
	remembered := f.records

	mount := f.unmount()
	f.wantRefused(first.ID, "mount the target's file system")
	f.wantEmpty(f.nas)

	// A record from before identities were recorded protects the target too.
	f.records = []cluster.Backup{{Target: "nas", Saved: first.At}}
	f.must(os.Mkdir(f.target.Path, 0o700))
	f.wantRefused(first.ID, "backup.targets.nas.generation to 1")
	f.wantEmpty(f.target.Path)

	f.records, f.target.Generation = remembered, 1
	second, err := f.save()
	f.must(err)
	if second.Repository == first.Repository || second.Place == first.Place {
		t.Errorf("the new generation has repository %s at %s, like the old one", second.Repository, second.Place)
	}

	mount()
	f.wantRefused(first.ID, "has repository "+first.Repository+", expected "+second.Repository)

	f.records, f.target.Generation = remembered, 0
	f.must(f.Restore(t.Context(), f.target, first.ID, backup.Destination{Stream: io.Discard}))
}

func TestArchiveFirstBackupNeedsItsMount(t *testing.T) {
	f := newArchiveFixture(t)
	f.must(os.WriteFile(f.fstab, []byte("server:/export "+f.nas+" nfs nofail 0 0\n"), 0o600))
	f.wantRefused("shop/data/shared/any", "run: mount "+f.nas)
	f.wantEmpty(f.nas)

	f.must(os.WriteFile(f.fstab, []byte("/dev/root / ext4 defaults 0 0\nserver:/export "+f.nas+"-other nfs nofail 0 0\n"), 0o600))
	_, err := f.save()
	f.must(err)
}

func TestArchiveTargetError(t *testing.T) {
	for cause, want := range map[error]error{
		archive.ErrUnreachable: backup.ErrTargetUnavailable, archive.ErrWrongRepository: backup.ErrTargetUnavailable,
		archive.ErrDamaged: backup.ErrDamaged, archive.ErrDiffers: backup.ErrDamaged, archive.ErrPassword: nil,
	} {
		err := targetError(&desired.BackupTarget{Name: "nas"}, cause)
		for _, sentinel := range []error{backup.ErrTargetUnavailable, backup.ErrDamaged} {
			if errors.Is(err, sentinel) != (sentinel == want) {
				t.Errorf("%v: matches %q is %v", err, sentinel, sentinel != want)
			}
		}
	}
}

func TestArchiveExpectedRepository(t *testing.T) {
	target := &desired.BackupTarget{Name: "nas", Path: "/mnt/nas/jaco"}
	at := func(repository string, index uint64) cluster.Backup {
		return cluster.Backup{Target: "nas", Repository: repository, Place: target.Fingerprint(), CreateIndex: index}
	}
	old := cluster.Backup{Target: "nas", Saved: time.Unix(1, 0)}
	for name, test := range map[string]struct {
		records []cluster.Backup
		id      string
		used    bool
	}{
		"no backups":          {nil, "", false},
		"only failed runs":    {[]cluster.Backup{{Target: "nas"}}, "", false},
		"another target":      {[]cluster.Backup{{Target: "s3", Saved: old.Saved}}, "", false},
		"no identity yet":     {[]cluster.Backup{old}, "", true},
		"identity":            {[]cluster.Backup{old, at("a", 1)}, "a", true},
		"renamed target":      {[]cluster.Backup{{Target: "was", Repository: "a", Place: target.Fingerprint()}}, "a", true},
		"moved target":        {[]cluster.Backup{old, {Target: "nas", Repository: "a", Place: "elsewhere"}}, "", false},
		"majority":            {[]cluster.Backup{at("a", 1), at("b", 2), at("b", 3)}, "b", true},
		"oldest breaks a tie": {[]cluster.Backup{at("a", 2), at("b", 1)}, "b", true},
	} {
		if id, used := expectedRepository(test.records, target); id != test.id || used != test.used {
			t.Errorf("%s: got %q, %v; want %q, %v", name, id, used, test.id, test.used)
		}
	}
}

func TestArchivePlaceOfIPv6Host(t *testing.T) {
	target := &desired.BackupTarget{SFTP: &desired.SFTPTarget{Host: "[2001:db8::1]", Port: 22, HostKey: "ssh-ed25519 AAAA"}}
	place, err := placeOf(target, func(_, secret string) (string, error) { return secret, nil })
	if err != nil || place.SFTP.Host != "2001:db8::1" || place.SFTP.KnownHosts != "[2001:db8::1]:22 ssh-ed25519 AAAA\n" {
		t.Errorf("got %+v, error %v", place.SFTP, err)
	}
}
