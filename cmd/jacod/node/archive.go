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
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
)

// archiver is the agent's archive: it finds the targets of cluster.yaml, and opens their secrets.
type archiver struct {
	client    *archive.Client
	directory string
	cluster   string
	// key is the identity of cluster.yaml. It may ask other nodes.
	key func(ctx context.Context) (*identity.UnitKey, error)
}

var _ agent.Archive = (*archiver)(nil)

// newArchiver has each backup made by a process of this very program.
func newArchiver(cluster, directory string, key func(context.Context) (*identity.UnitKey, error)) agent.Archive {
	_ = os.RemoveAll(filepath.Join(directory, "restore")) // of an earlier process
	return &archiver{client: archive.New(thisProgram, directory, archive.Config{}), directory: directory, cluster: cluster, key: key}
}

// thisProgram is the one that runs, also when its file has been replaced since.
const thisProgram = "/proc/self/exe"

// Save implements agent.Archive.
func (a *archiver) Save(ctx context.Context, to *desired.BackupTarget, of agent.DataName, from agent.Contents) (agent.SavedData, error) {
	place, err := a.place(ctx, to)
	if err != nil {
		return agent.SavedData{}, err
	}
	source := archive.Source{Cluster: a.cluster, Deployment: of.Deployment, Volume: of.Volume}
	var saved archive.Snapshot
	switch {
	case from.Stream != nil:
		saved, err = a.client.SaveStream(ctx, place, source, from.Stream)
	case from.Draft:
		saved, err = a.client.SaveDraft(ctx, place, source, from.Directory)
	default:
		saved, err = a.client.SaveFiles(ctx, place, source, from.Directory)
	}
	return savedData(&saved), targetError(to, err)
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
	// What this node still has of it proves nothing: it is read as another node would.
	fresh := filepath.Join(a.directory, "restore")
	if err := os.MkdirAll(fresh, 0o700); err != nil {
		return fmt.Errorf("make room to restore a backup: %w", err)
	}
	if fresh, err = os.MkdirTemp(fresh, ""); err != nil {
		return fmt.Errorf("make room to restore a backup: %w", err)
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

// Forget implements agent.Archive. What another cluster saved is not this one's to remove.
func (a *archiver) Forget(ctx context.Context, at *desired.BackupTarget, of agent.DataName, keep desired.BackupKeep) error {
	place, err := a.place(ctx, at)
	if err != nil {
		return err
	}
	_, err = a.client.Forget(ctx, place, archive.Source{Cluster: a.cluster, Deployment: of.Deployment, Volume: of.Volume}, archive.Keep(keep))
	return targetError(at, err)
}

func savedData(s *archive.Snapshot) agent.SavedData {
	return agent.SavedData{ID: s.ID, At: s.At, Size: s.Size, Added: s.Added, Stream: s.Stream}
}

// targetError names the target, and says of one that does not answer that it may later.
func targetError(t *desired.BackupTarget, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, archive.ErrUnreachable):
		return fmt.Errorf("target %s: %w: %w", t.Name, agent.ErrTargetAway, err)
	}
	return fmt.Errorf("target %s: %w", t.Name, err)
}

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
	a.member.logger.Info("the passwords of the backup targets were read", "operator", operator)
	return keys, nil
}

func secretOf(key *identity.UnitKey, t *desired.BackupTarget, field string, err error) error {
	return fmt.Errorf("%s: backup.targets.%s.%s: %w; encrypt it to %s", desired.ClusterFile, t.Name, field, err, key.Recipient())
}

// place is where a target is, with its secrets in clear.
func (a *archiver) place(ctx context.Context, t *desired.BackupTarget) (archive.Place, error) {
	key, err := a.key(ctx)
	if err != nil {
		return archive.Place{}, fmt.Errorf("the key to the backup target %s: %w", t.Name, err)
	}
	text, err := password(key, t)
	if err != nil {
		return archive.Place{}, err
	}
	return placeOf(t, text, func(field, secret string) (string, error) {
		plain, err := key.Open(secret)
		if err != nil {
			return "", secretOf(key, t, field, err)
		}
		return string(plain), nil
	})
}

// placeOf is where a target is, given its password and how to open its other secrets.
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
		const sshPort = 22
		known := s.Host
		if s.Port != sshPort {
			known = "[" + s.Host + "]:" + strconv.Itoa(s.Port)
		}
		p.SFTP = &archive.SFTP{Host: s.Host, Port: s.Port, Path: s.Path, User: s.User, PrivateKey: private}
		for key := range strings.Lines(s.HostKey) {
			p.SFTP.KnownHosts += known + " " + strings.TrimSpace(key) + "\n"
		}
	}
	return p, nil
}
