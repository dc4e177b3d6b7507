package desired

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired/recovery"
	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// Backup is the backup section of cluster.yaml.
type Backup struct {
	Targets []BackupTarget // sorted by name
	// Default names the target of the backups that name none: backup.cluster.to, or else the first target in the file.
	Default string `json:",omitempty"`
	// Cluster configures how each voter backs up the cluster state. It is nil if the file does not set it; see
	// WithDefaults. Only Target, Schedule, Jitter and Keep can be configured.
	Cluster *VolumeBackup `json:",omitempty"`
	// NoStateBackup is set by `cluster: none`.
	NoStateBackup bool `json:",omitempty"`
	// RecoveryKeys lists the public keys for which the voters store each target's passwords in that target. It is
	// nil if the field is absent. An empty list confirms that the passwords are stored elsewhere.
	RecoveryKeys []string `json:",omitzero"`
}

// BackupTarget is a place that stores backups. Exactly one of Path, S3 and SFTP is set.
type BackupTarget struct {
	Name string
	Path string // a directory on each node, such as a mounted file system
	// Local accepts a Path that is on a node's own disk.
	Local bool        `json:",omitempty"`
	S3    *S3Target   `json:",omitempty"`
	SFTP  *SFTPTarget `json:",omitempty"`
	// Password is the secret from which the passwords of the target's repositories are derived. It
	// is an armored age file, encrypted to the cluster's public key. If it is "", the cluster's
	// default password is used.
	Password string `json:",omitempty"`
	// PreviousPasswords are earlier values of Password. They keep older backups readable.
	PreviousPasswords []string `json:",omitempty"`
	// Generation is a counter that an operator raises to make the cluster forget the repository at
	// this target and accept a new repository there.
	Generation int `json:",omitempty"`
}

// S3Target is a bucket on an S3-compatible server.
type S3Target struct {
	Endpoint  string // host, or host:port
	Bucket    string
	Prefix    string `json:",omitempty"` // prepended to object names
	Region    string `json:",omitempty"`
	AccessKey string
	SecretKey string // an armored age file
	Insecure  bool   `json:",omitempty"` // connect without TLS
}

// SFTPTarget is a directory on an SSH server.
type SFTPTarget struct {
	Host    string // an IPv6 address is in brackets
	Port    int    // default 22
	User    string
	Path    string
	Key     string // the private key, as an armored age file
	HostKey string // the server's public keys, one per line: "ssh-ed25519 AAAA…"
}

// Fingerprint identifies the target's location and generation, regardless of its name and its
// secrets. Fingerprints are stored in the cluster's state, so the encoding must not change.
func (t *BackupTarget) Fingerprint() string {
	parts := []string{"path", t.Path}
	switch {
	case t.S3 != nil:
		parts = []string{"s3", t.S3.Endpoint, t.S3.Bucket, t.S3.Prefix}
	case t.SFTP != nil:
		parts = []string{"sftp", t.SFTP.Host, strconv.Itoa(t.SFTP.Port), t.SFTP.User, t.SFTP.Path}
	}
	if t.Generation != 0 {
		parts = append(parts, strconv.Itoa(t.Generation))
	}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:8])
}

// maxBackupTargets bounds backup.targets.
const maxBackupTargets = 16

var (
	bucketName = lazyRegexp(`^[a-zA-Z0-9][a-zA-Z0-9._-]{1,254}$`)
	hostPort   = regexp.MustCompile(`^([a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?$`)
	hostKey    = regexp.MustCompile(`^(ssh-ed25519|ecdsa-sha2-nistp(256|384|521)|ssh-rsa) [A-Za-z0-9+/]{32,}={0,2}$`)
)

// BackupTarget returns the target with the given name. An empty name selects the default target.
// An error explains which setting to change.
func (c *Cluster) BackupTarget(name string) (*BackupTarget, error) {
	var names []string
	if c.Backup != nil {
		for i := range c.Backup.Targets {
			t := &c.Backup.Targets[i]
			if t.Name == cmp.Or(name, c.Backup.Default, t.Name) {
				return t, nil
			}
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%s has no backup.targets: add a target to store backups", ClusterFile)
	}
	return nil, fmt.Errorf("%s has no backup.targets.%s: the configured targets are %s", ClusterFile, name, strings.Join(names, ", "))
}

func readBackup(v *value, name string, rep *report) *Backup {
	b := &Backup{}
	rep.fields(v, name, map[string]func(entry, string){
		"targets": func(e entry, name string) { b.Targets = readBackupTargets(e.value, name, rep) },
		"cluster": func(e entry, name string) {
			rep.expect(name, yamlschema.Of(yamlschema.String))
			if b.NoStateBackup = isBackupNone(&e); !b.NoStateBackup {
				b.Cluster = newStateBackup()
				rep.fields(e.value, name, b.Cluster.fields(rep))
			}
		},
		"recovery_keys": func(e entry, name string) { b.RecoveryKeys = readRecoveryKeys(e.value, name, rep) },
	})
	if len(b.RecoveryKeys) > 0 && b.NoStateBackup {
		rep.addf(v.child("recovery_keys").line, join(name, "recovery_keys"),
			"needs a backup of the cluster's state: remove `cluster: none` from this section")
	}
	if len(b.Targets) > 0 {
		b.Default = v.child("targets").entries[0].key
	}
	if b.Cluster != nil && !rep.failed() {
		b.Default = cmp.Or(b.Cluster.Target, b.Default)
		if _, err := (&Cluster{Backup: b}).BackupTarget(b.Cluster.Target); err != nil {
			rep.addf(v.child("cluster").line, join(name, "cluster.to"), "%s", err)
		}
	}
	return b
}

// maxRecoveryKeys bounds backup.recovery_keys.
const maxRecoveryKeys = 64

func readRecoveryKeys(v *value, name string, rep *report) []string {
	rep.expect(name, yamlschema.Of(yamlschema.Array))
	if v.shape != list || len(v.items) > maxRecoveryKeys {
		rep.addf(v.line, name, "must be a list of at most %d public keys", maxRecoveryKeys)
		return nil
	}
	keys := []string{}
	for i, item := range v.items {
		here := fmt.Sprintf("%s[%d]", name, i)
		text, ok := rep.text(item, here)
		key := strings.TrimSpace(text)
		if err := recovery.CheckKey(key); ok && err != nil {
			rep.addf(item.line, here, "%s", err)
		} else if strings.Contains(key, "\n") {
			rep.addf(item.line, here, "has several lines: give each key its own entry")
		}
		keys = append(keys, key)
	}
	return keys
}

// ParseBackupTarget parses one entry of backup.targets with its secrets in plaintext, as an
// operator supplies it to restore a cluster. The error is of type Problems and contains no secret.
func ParseBackupTarget(data []byte) (*BackupTarget, error) {
	return parsePlaintextTarget(data, func(v *value, rep *report) { rep.required(v, "", "password") })
}

// ParseBackupLocation is like ParseBackupTarget, for an entry whose passwords come from a recovery file.
func ParseBackupLocation(data []byte) (*BackupTarget, error) {
	return parsePlaintextTarget(data, func(v *value, rep *report) {
		if v.child("password") != nil || v.child("previous_passwords") != nil {
			rep.addf(v.line, "", "a recovery key replaces password and previous_passwords: remove them, or omit the key")
		}
	})
}

func parsePlaintextTarget(data []byte, checkPasswords func(*value, *report)) (*BackupTarget, error) {
	rep := newReport("the target")
	rep.plaintextSecrets = true
	t := &BackupTarget{}
	if tree := parseDocument(data, rep); tree != nil {
		// The entry may be nested under the target's name, as in cluster.yaml.
		e := entry{key: "target", value: tree, line: tree.line}
		if tree.shape == mapping && len(tree.entries) == 1 && tree.entries[0].value.shape == mapping && tree.child("s3") == nil && tree.child("sftp") == nil {
			e = tree.entries[0]
		}
		*t = readBackupTarget(e, "", rep)
		if !rep.failed() {
			checkPasswords(e.value, rep)
		}
	}
	if err := rep.err(); err != nil {
		return nil, err
	}
	return t, nil
}

func readBackupTargets(v *value, name string, rep *report) []BackupTarget {
	rep.expect(name, yamlschema.Of(yamlschema.Object))
	if v.shape != mapping || len(v.entries) > maxBackupTargets {
		rep.addf(v.line, name, "must be a mapping of at most %d target names", maxBackupTargets)
		return nil
	}
	var targets []BackupTarget
	for _, e := range v.entries {
		here := join(name, e.key)
		if len(e.key) > MaxName || !channelName.MatchString(e.key) {
			rep.addf(e.line, here, "invalid target name: use lower-case letters, digits and dashes")
			continue
		}
		targets = append(targets, readBackupTarget(e, here, rep))
	}
	slices.SortFunc(targets, func(a, b BackupTarget) int { return cmp.Compare(a.Name, b.Name) })
	return targets
}

func readBackupTarget(e entry, here string, rep *report) BackupTarget {
	t := BackupTarget{Name: e.key}
	ok := rep.fields(e.value, here, map[string]func(entry, string){
		"path":               func(e entry, name string) { t.Path = readHostDirectory(e.value, name, rep) },
		"local":              func(e entry, name string) { t.Local = rep.boolean(e.value, name) },
		"s3":                 func(e entry, name string) { t.S3 = readS3(e.value, name, rep) },
		"sftp":               func(e entry, name string) { t.SFTP = readSFTP(e.value, name, rep) },
		"password":           func(e entry, name string) { t.Password = readPassword(e.value, name, rep) },
		"previous_passwords": func(e entry, name string) { t.PreviousPasswords = readPreviousPasswords(e.value, name, rep) },
		"generation":         func(e entry, name string) { t.Generation, _ = rep.integer(e.value, name, 0, math.MaxInt32) },
	})
	places := 0
	for _, key := range []string{"path", "s3", "sftp"} {
		if e.value.child(key) != nil {
			places++
		}
	}
	if ok && places != 1 {
		rep.addf(e.line, here, "must have exactly one of path, s3 and sftp")
	}
	if t.Local && e.value.child("path") == nil {
		rep.addf(e.line, join(here, "local"), "applies only to a target with path: remove it")
	}
	return t
}

// maxPreviousPasswords limits the length of previous_passwords. Each password belongs to a separate
// repository, and listing backups must search all of them.
const maxPreviousPasswords = 16

// maxPlaintextPasswords replaces that limit in a target file, which also lists the cluster's default passwords.
const maxPlaintextPasswords = 1024

func readPreviousPasswords(v *value, name string, rep *report) []string {
	rep.expect(name, yamlschema.Of(yamlschema.Array))
	most := maxPreviousPasswords
	if rep.plaintextSecrets {
		most = maxPlaintextPasswords
	}
	if v.shape != list || len(v.items) > most {
		rep.addf(v.line, name, "must be a list of at most %d passwords", most)
		return nil
	}
	var passwords []string
	for i, item := range v.items {
		passwords = append(passwords, readPassword(item, fmt.Sprintf("%s[%d]", name, i), rep))
	}
	return passwords
}

// readHostDirectory reads the absolute path of a directory other than the root.
func readHostDirectory(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	if ok && (!path.IsAbs(text) || path.Clean(text) == "/") {
		rep.addf(v.line, name, "must be the absolute path of a folder, such as /mnt/backups")
	}
	return path.Clean(text)
}

func readS3(v *value, name string, rep *report) *S3Target {
	t := &S3Target{}
	ok := rep.fields(v, name, map[string]func(entry, string){
		"endpoint":   func(e entry, name string) { t.Endpoint, _ = rep.text(e.value, name) },
		"bucket":     func(e entry, name string) { t.Bucket, _ = rep.text(e.value, name) },
		"prefix":     func(e entry, name string) { t.Prefix, _ = rep.text(e.value, name) },
		"region":     func(e entry, name string) { t.Region, _ = rep.text(e.value, name) },
		"access_key": func(e entry, name string) { t.AccessKey, _ = rep.text(e.value, name) },
		"secret_key": func(e entry, name string) { t.SecretKey = readPassword(e.value, name, rep) },
		"insecure":   func(e entry, name string) { t.Insecure = rep.boolean(e.value, name) },
	})
	if !ok {
		return nil
	}
	rep.required(v, name, "endpoint", "bucket", "access_key", "secret_key")
	if u, err := url.Parse(t.Endpoint); err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.User == nil &&
		strings.Trim(u.Path, "/") == "" && u.RawQuery == "" {
		if u.Scheme == "http" && !t.Insecure {
			rep.addf(v.child("endpoint").line, join(name, "endpoint"),
				"http lets an attacker on the network observe requests and modify stored backups: use https, or add insecure: true")
		}
		t.Endpoint = u.Host
	}
	if t.Endpoint != "" && !hostPort.MatchString(t.Endpoint) {
		rep.addf(v.child("endpoint").line, join(name, "endpoint"), "%s is not a host, a host:port or a URL without a path", quoted(t.Endpoint))
	}
	if t.Bucket != "" && !bucketName().MatchString(t.Bucket) {
		rep.addf(v.child("bucket").line, join(name, "bucket"), "%s is not a valid bucket name", quoted(t.Bucket))
	}
	return t
}

func readSFTP(v *value, name string, rep *report) *SFTPTarget {
	const (
		defaultPort = 22
		maxPort     = 65535
	)
	t := &SFTPTarget{Port: defaultPort}
	ok := rep.fields(v, name, map[string]func(entry, string){
		"host":     func(e entry, name string) { t.Host, _ = rep.text(e.value, name) },
		"port":     func(e entry, name string) { t.Port, _ = rep.integer(e.value, name, 1, maxPort) },
		"user":     func(e entry, name string) { t.User = readUsername(e.value, name, rep) },
		"path":     func(e entry, name string) { t.Path = readHostDirectory(e.value, name, rep) },
		"key":      func(e entry, name string) { t.Key = readPassword(e.value, name, rep) },
		"host_key": func(e entry, name string) { t.HostKey, _ = rep.text(e.value, name) },
	})
	if !ok {
		return nil
	}
	rep.required(v, name, "host", "user", "path", "key", "host_key")
	if address, err := netip.ParseAddr(t.Host); err == nil && address.Is6() {
		t.Host = "[" + t.Host + "]"
	}
	if t.Host != "" && (!hostPort.MatchString(t.Host) || strings.Contains(strings.Trim(t.Host, "[]"), ":") && !strings.HasPrefix(t.Host, "[")) {
		rep.addf(v.child("host").line, join(name, "host"), "%s is not a valid host; set a port in the port field", quoted(t.Host))
	}
	t.HostKey = strings.TrimSpace(t.HostKey)
	for line := range strings.Lines(t.HostKey) {
		if !hostKey.MatchString(strings.TrimSpace(line)) {
			rep.addf(v.child("host_key").line, join(name, "host_key"),
				"must be the server's public keys, one per line, as ssh-keyscan prints them but without the host name, such as ssh-ed25519 AAAA…")
			break
		}
	}
	return t
}
