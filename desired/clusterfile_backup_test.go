package desired

import (
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"
)

const sealedPassword = "|\n          -----BEGIN AGE ENCRYPTED FILE-----\n          YWdl\n          -----END AGE ENCRYPTED FILE-----\n"

func TestBackupTargets(t *testing.T) {
	c, err := ParseCluster([]byte(strings.ReplaceAll(`
backup:
  targets:
    nas: {path: /mnt/nas/jaco/, generation: 2}
    main:
      s3:
        endpoint: https://s3.example.com/
        bucket: acme-backups
        region: eu
        access_key: acme
        secret_key: SEALED
      password: SEALED
      previous_passwords:
        - SEALED
    box:
      sftp:
        host: box.example.com
        user: acme
        path: /backups
        host_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGQwbmV2ZXJ1c2VkbmV2ZXJ1c2VkbmV2ZXJ1
        key: SEALED
`, "SEALED", sealedPassword)))
	if err != nil {
		t.Fatal(err)
	}
	sealed := "-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n-----END AGE ENCRYPTED FILE-----\n"
	want := &Backup{Targets: []BackupTarget{
		{Name: "box", SFTP: &SFTPTarget{
			Host: "box.example.com", Port: 22, User: "acme", Path: "/backups", Key: sealed,
			HostKey: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGQwbmV2ZXJ1c2VkbmV2ZXJ1c2VkbmV2ZXJ1",
		}},
		{Name: "main", S3: &S3Target{Endpoint: "s3.example.com", Bucket: "acme-backups", Region: "eu", AccessKey: "acme", SecretKey: sealed}, Password: sealed, PreviousPasswords: []string{sealed}},
		{Name: "nas", Path: "/mnt/nas/jaco", Generation: 2},
	}, Default: "nas"}
	if diff := cmp.Diff(want, c.Backup); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for name, want := range map[string]string{"nas": "", "tape": "the configured targets are box, main, nas"} {
		target, err := c.BackupTarget(name)
		if want == "" && (err != nil || target.Name != name) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("target %q: %v, %v", name, target, err)
		}
	}
	if target, err := c.BackupTarget(""); err != nil || target.Name != "nas" {
		t.Errorf("the default target is %v, %v; want the first in the file", target, err)
	}
	if _, err := new(Cluster).BackupTarget(""); err == nil {
		t.Error("BackupTarget succeeded without any targets")
	}
}

func TestSFTPHostIPv6(t *testing.T) {
	for _, host := range []string{"2001:db8::1", "[2001:db8::1]"} {
		target, err := ParseBackupTarget([]byte("{password: p, sftp: {host: '" + host + "', user: u, path: /b, key: k, host_key: ssh-ed25519 " + strings.Repeat("A", 68) + "}}"))
		if err != nil || target.SFTP.Host != "[2001:db8::1]" {
			t.Errorf("%s: got %+v, error %v", host, target, err)
		}
	}
}

// TestTargetFingerprint pins the stored encoding, and checks that each part of a location counts.
func TestTargetFingerprint(t *testing.T) {
	if got := (&BackupTarget{Name: "any", Password: "any", Path: "/mnt/nas/jaco"}).Fingerprint(); got != "f39383e8d8886075" {
		t.Errorf("fingerprint %s", got)
	}
	seen := map[string]bool{}
	for i, target := range []BackupTarget{
		{Path: "/a"}, {Path: "/b"}, {Path: "/a", Generation: 1},
		{S3: &S3Target{Endpoint: "a"}}, {S3: &S3Target{Bucket: "a"}}, {S3: &S3Target{Prefix: "a"}}, {S3: &S3Target{}},
		{SFTP: &SFTPTarget{Host: "a"}}, {SFTP: &SFTPTarget{Port: 1}}, {SFTP: &SFTPTarget{User: "a"}}, {SFTP: &SFTPTarget{Path: "/a"}}, {SFTP: &SFTPTarget{}},
	} {
		if seen[target.Fingerprint()] {
			t.Errorf("target %d has the fingerprint of an earlier target", i)
		}
		seen[target.Fingerprint()] = true
	}
}

// TestInvalidBackupTargets checks the problems of invalid targets, and that they never quote a
// password.
func TestInvalidBackupTargets(t *testing.T) {
	for text, want := range map[string]string{
		"{Main: {path: /x}}":         "invalid target name",
		"{main: {}}":                 "must have exactly one of path, s3 and sftp",
		"{main: {path: /x, s3: {}}}": "must have exactly one of path, s3 and sftp",
		"{main: {path: /}}":          "absolute path of a folder",
		"{main: {path: /x, previous_passwords: [hunter2]}}": "must be an armored age file",
		"{main: {path: /x, previous_passwords: hunter2}}":   "must be a list",
		"{main: {path: backups}}":                           "absolute path of a folder",
		"{main: {path: /x, password: hunter2}}":             "must be an armored age file",
		"{main: {s3: {endpoint: s3.example.com}}}":          "main.s3.bucket: must be set",
		"{main: {s3: {endpoint: 'http://s3.example.com', bucket: abc, access_key: a, secret_key: hunter2}}}": "insecure: true",
		"{main: {s3: {endpoint: 's3.example.com/x', bucket: abc}}}":                                          "is not a host",
		"{main: {s3: {endpoint: s3.example.com, bucket: a/b}}}":                                              "not a valid bucket name",
		"{main: {sftp: {host: 'box:22'}}}":                                                                   "set a port in the port field",
		"{main: {sftp: {host: box, host_key: hunter2}}}":                                                     "ssh-keyscan",
		"[]": "must be a mapping of at most 16 target names",
	} {
		_, err := ParseCluster([]byte("backup: {targets: " + text + "}"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		} else if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the message quotes a secret: %v", text, err)
		}
	}
}

// TestClusterBackup checks that backup.cluster accepts the settings it shares with volume backups.
func TestClusterBackup(t *testing.T) {
	c, err := ParseCluster([]byte(`backup:
  targets: {main: {path: /b}}
  cluster: {to: main, schedule: "*/30 * * * *", jitter: 1m, keep: {hourly: 24, daily: 14}}
`))
	if err != nil {
		t.Fatal(err)
	}
	want := &VolumeBackup{Target: "main", Schedule: Schedule{Cron: "*/30 * * * *", Timezone: "UTC"}, Jitter: time.Minute, Keep: BackupKeep{Hourly: 24, Daily: 14}}
	if diff := cmp.Diff(want, c.Backup.Cluster); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for text, want := range map[string]string{
		`{schedule: {cron: "0 3 * * *", timezone: Europe/Paris, missed_fires: skip}}`: "",
		`{}`:                                "",
		`none`:                              "",
		`never`:                             "must be a mapping",
		`{schedule: soon}`:                  "is not a valid schedule",
		`{schedule: {timezone: UTC}}`:       "schedule.cron: must be set",
		`{schedule: {cron: [1]}}`:           "must be a non-empty string",
		`{schedule: "0 3 * * *", to: nas}`:  "no backup.targets.nas: the configured targets are main",
		`{schedule: "0 3 * * *", keep: {}}`: "would keep no backups",
		`{schedule: "0 3 * * *", dump: [pg_dump]}`: "dump",
	} {
		_, err := ParseCluster([]byte("backup: {targets: {main: {path: /b}}, cluster: " + text + "}"))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// TestParseBackupTarget parses targets with plaintext secrets, as used to restore a cluster.
func TestParseBackupTarget(t *testing.T) {
	s3 := "s3: {endpoint: s3.example.com, bucket: acme, access_key: a, secret_key: hunter2}\npassword: hunter3\n"
	for name, text := range map[string]string{"": s3, "main": "main:\n  " + strings.ReplaceAll(strings.TrimSpace(s3), "\n", "\n  ")} {
		target, err := ParseBackupTarget([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		want := &BackupTarget{Name: orTarget(name), S3: &S3Target{Endpoint: "s3.example.com", Bucket: "acme", AccessKey: "a", SecretKey: "hunter2"}, Password: "hunter3"}
		if diff := cmp.Diff(want, target); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
	for text, want := range map[string]string{
		"":                                  "must have exactly one of path, s3 and sftp",
		"path: /b":                          "password: must be set",
		"{path: /b, password: }":            "must be the plaintext secret",
		"{path: /b, password: [hunter2]}":   "must be the plaintext secret",
		"{path: b, password: hunter2}":      "absolute path",
		"{path: /b, pasword: hunter2}":      "pasword",
		"main: {path: /b}\nnas: {path: /c}": "main",
		"path: /b\npassword: " + strings.ReplaceAll(sealedPassword, "          ", "  "): "not encrypted",
	} {
		_, err := ParseBackupTarget([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		} else if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: the error shows the secret: %v", text, err)
		}
	}
}

func orTarget(name string) string {
	if name == "" {
		return "target"
	}
	return name
}

func TestRecoveryKeys(t *testing.T) {
	const (
		sshKey  = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILnD073/LaAZGfGollySDp+0KxgKGpTLRmdpbBSpb/Q6"
		state   = ", cluster: {schedule: '0 * * * *'}"
		invalid = "backup.recovery_keys[0]: must be a public key"
	)
	private, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	ageKey := private.Recipient().String()
	for _, test := range []struct{ fields, problem string }{
		{"[]", ""},
		{"[" + sshKey + " alice@laptop, " + ageKey + "]" + state, ""},
		{"[" + sshKey + "]", ""},
		{"[" + sshKey + "], cluster: none", "needs a backup of the cluster's state"},
		{"null" + state, "must be a list"},
		{sshKey + state, "must be a list"},
		{`["` + sshKey + `\n` + sshKey + `"]` + state, "several lines"},
		{"[" + ageKey[:len(ageKey)-1] + "]" + state, invalid},
		{"[" + private.String() + "]" + state, invalid},
		{"[alice]" + state, invalid},
	} {
		c, err := ParseCluster([]byte("backup: {targets: {nas: {path: /nas}}, recovery_keys: " + test.fields + "}"))
		switch {
		case err == nil && (test.problem != "" || c.Backup.RecoveryKeys == nil):
			t.Errorf("%s: got the keys %#v, want the problem %q", test.fields, c.Backup.RecoveryKeys, test.problem)
		case err == nil:
		case test.problem == "" || !strings.Contains(err.Error(), test.problem) || strings.Contains(err.Error(), "SECRET-KEY"):
			t.Errorf("%s: %v, want the problem %q", test.fields, err, test.problem)
		}
	}
}
