package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
)

// ArchiveConfig holds what the agent's archive needs from its node.
type ArchiveConfig struct {
	Cluster   string // the cluster's ID
	Directory string // for caches of repositories
	// Key returns the identity that decrypts the secrets in cluster.yaml. It may call other nodes.
	Key func(ctx context.Context) (*identity.UnitKey, error)
	// Records returns the cluster's backup records, which hold the identity of each repository.
	Records func() []cluster.Backup
}

// archiver adapts archive.Client to agent.Archive. It resolves the targets in cluster.yaml and
// decrypts their secrets.
type archiver struct {
	ArchiveConfig
	client *archive.Client
	fstab  string
}

var _ agent.Archive = (*archiver)(nil)

// newArchiver returns an archive that runs each operation in a child process of this program.
func newArchiver(config ArchiveConfig) agent.Archive {
	_ = os.RemoveAll(filepath.Join(config.Directory, "restore")) // left by an earlier process
	return &archiver{ArchiveConfig: config, client: archive.New(thisProgram, config.Directory, archive.Config{}), fstab: "/etc/fstab"}
}

// thisProgram is the one that runs, also when its file has been replaced since.
const thisProgram = "/proc/self/exe"

// Save implements agent.Archive.
func (a *archiver) Save(ctx context.Context, to *desired.BackupTarget, of agent.DataName, from agent.Contents) (agent.SavedData, error) {
	place, err := a.place(ctx, to)
	if err != nil {
		return agent.SavedData{}, err
	}
	source := archive.Source{Cluster: a.Cluster, Deployment: of.Deployment, Volume: of.Volume}
	saved, err := a.client.Save(ctx, place, source, archive.Input{
		Directory: from.Directory, Stream: from.Stream, Draft: from.Draft, Repair: from.Repair, At: from.At,
		Labels: archive.Labels{Engine: from.Engine, Branch: from.Branch, KeepUntil: from.KeepUntil, Reason: from.Reason},
	})
	if err != nil {
		return agent.SavedData{}, targetError(to, err)
	}
	data := savedData(&saved)
	data.Repository, data.Place = saved.Repository, to.Fingerprint()
	return data, nil
}

// List implements agent.Archive.
func (a *archiver) List(ctx context.Context, at *desired.BackupTarget, of agent.DataName) ([]agent.SavedData, error) {
	place, err := a.place(ctx, at)
	if err != nil {
		return nil, err
	}
	all, err := a.client.Snapshots(ctx, place, archive.Source{Deployment: of.Deployment, Volume: of.Volume})
	if errors.Is(err, archive.ErrNoRepository) {
		return nil, nil
	}
	var out []agent.SavedData
	for i := range all {
		out = append(out, savedData(&all[i]))
	}
	return out, targetError(at, err)
}

// Restore implements agent.Archive.
func (a *archiver) Restore(ctx context.Context, at *desired.BackupTarget, id string, to agent.Destination) error {
	place, err := a.place(ctx, at)
	if err != nil {
		return err
	}
	// An empty cache makes the restore read everything from the target, as another node would.
	fresh := filepath.Join(a.Directory, "restore")
	if err := os.MkdirAll(fresh, 0o700); err != nil {
		return fmt.Errorf("create the cache directory for a restore: %w", err)
	}
	if fresh, err = os.MkdirTemp(fresh, ""); err != nil {
		return fmt.Errorf("create the cache directory for a restore: %w", err)
	}
	defer os.RemoveAll(fresh)
	client := archive.New(thisProgram, fresh, archive.Config{})
	if to.Stream != nil {
		return targetError(at, client.RestoreStream(ctx, place, id, to.Stream))
	}
	return targetError(at, client.RestoreFiles(ctx, place, id, to.Directory))
}

// Compare implements agent.Archive.
func (a *archiver) Compare(ctx context.Context, at *desired.BackupTarget, id, directory string) error {
	place, err := a.place(ctx, at)
	if err != nil {
		return err
	}
	return targetError(at, a.client.Compare(ctx, place, id, directory))
}

// SetVerification implements agent.Archive.
func (a *archiver) SetVerification(ctx context.Context, at *desired.BackupTarget, id string, v cluster.Verification) error {
	place, err := a.place(ctx, at)
	if err != nil {
		return err
	}
	return targetError(at, a.client.SetVerification(ctx, place, id, string(v)))
}

// Remove implements agent.Archive.
func (a *archiver) Remove(ctx context.Context, at *desired.BackupTarget, ids []string) error {
	place, err := a.place(ctx, at)
	if err != nil {
		return err
	}
	return targetError(at, a.client.Remove(ctx, place, a.Cluster, ids))
}

func savedData(s *archive.Snapshot) agent.SavedData {
	return agent.SavedData{
		ID: s.ID, Name: agent.DataName{Deployment: s.Source.Deployment, Volume: s.Source.Volume}, Cluster: s.Source.Cluster,
		At: s.At, Size: s.Size, Added: s.Added, Files: s.Files, Stream: s.Stream,
		Engine: s.Labels.Engine, Branch: s.Labels.Branch, Verification: cluster.Verification(s.Verification), KeepUntil: s.Labels.KeepUntil, Reason: s.Labels.Reason,
	}
}

// targetError adds the target's name to an error and wraps the matching error of package agent.
func targetError(t *desired.BackupTarget, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, archive.ErrUnreachable):
		return fmt.Errorf("target %s: %w: %w", t.Name, agent.ErrTargetAway, err)
	case errors.Is(err, archive.ErrWrongRepository):
		return wrongRepositoryError(t, err)
	case errors.Is(err, archive.ErrDamaged), errors.Is(err, archive.ErrDiffers):
		return markedError{fmt.Errorf("target %s: %w", t.Name, err), agent.ErrBackupDamaged}
	}
	return fmt.Errorf("target %s: %w", t.Name, err)
}

// markedError makes an error match a sentinel without adding the sentinel's text.
type markedError struct {
	error
	sentinel error
}

func (e markedError) Unwrap() []error { return []error{e.error, e.sentinel} }

// backupPassword is the purpose of the passwords that follow from the cluster's secret. Never
// change it: nothing of what was saved could be read again.
const backupPassword = "jaco backup password 1"

// password is that of a target.
func password(key *identity.UnitKey, t *desired.BackupTarget) (string, error) {
	if t.Password == "" {
		return key.Derive(backupPassword), nil
	}
	plain, err := key.Open(t.Password)
	if err != nil {
		return "", secretOf(key, t, "password", err)
	}
	return string(plain), nil
}

// BackupKeys implements rpc.Member.
func (a *controlService) BackupKeys(ctx context.Context, operator string) ([]rpc.BackupKey, error) {
	view := a.member.verifier.View()
	if view == nil || view.Cluster.Backup == nil {
		return nil, nil
	}
	before := a.member.state.Read()
	key, err := a.member.units.key(ctx, identity.ClusterUnit)
	if err != nil {
		return nil, err
	}
	var keys []rpc.BackupKey
	for i := range view.Cluster.Backup.Targets {
		t := &view.Cluster.Backup.Targets[i]
		text, err := password(key, t)
		if err != nil {
			return nil, err
		}
		keys = append(keys, rpc.BackupKey{Target: t.Name, Password: text})
	}
	a.member.reportBackupKeyRead(ctx, before)
	a.member.logger.Info("the passwords of the backup targets were read", "operator", operator)
	return keys, nil
}

func secretOf(key *identity.UnitKey, t *desired.BackupTarget, field string, err error) error {
	return fmt.Errorf("%s: backup.targets.%s.%s: %w; encrypt it to %s", desired.ClusterFile, t.Name, field, err, key.Recipient())
}

// place returns the location of a target, with its secrets decrypted and the repository to expect.
func (a *archiver) place(ctx context.Context, t *desired.BackupTarget) (archive.Place, error) {
	key, err := a.Key(ctx)
	if err != nil {
		return archive.Place{}, fmt.Errorf("the key to the backup target %s: %w", t.Name, err)
	}
	text, err := password(key, t)
	if err != nil {
		return archive.Place{}, err
	}
	place, err := placeOf(t, text, func(field, secret string) (string, error) {
		plain, err := key.Open(secret)
		if err != nil {
			return "", secretOf(key, t, field, err)
		}
		return string(plain), nil
	})
	if err == nil {
		err = a.expect(ctx, t, &place)
	}
	return place, err
}

// placeOf converts a target to a place. open decrypts the secrets other than the password.
func placeOf(t *desired.BackupTarget, password string, open func(field, secret string) (string, error)) (archive.Place, error) {
	p := archive.Place{Path: t.Path, Password: password}
	if s := t.S3; s != nil {
		secret, err := open("s3.secret_key", s.SecretKey)
		if err != nil {
			return archive.Place{}, err
		}
		p.S3 = &archive.S3{Endpoint: s.Endpoint, Bucket: s.Bucket, Prefix: s.Prefix, Region: s.Region, AccessKey: s.AccessKey, SecretKey: strings.TrimSpace(secret)}
		if s.Insecure {
			p.S3.Endpoint = "http://" + s.Endpoint
		}
	}
	if s := t.SFTP; s != nil {
		private, err := open("sftp.key", s.Key)
		if err != nil {
			return archive.Place{}, err
		}
		host := strings.Trim(s.Host, "[]")
		known := "[" + host + "]:" + strconv.Itoa(s.Port)
		p.SFTP = &archive.SFTP{Host: host, Port: s.Port, Path: s.Path, User: s.User, PrivateKey: private}
		for key := range strings.Lines(s.HostKey) {
			p.SFTP.KnownHosts += known + " " + strings.TrimSpace(key) + "\n"
		}
	}
	return p, nil
}
