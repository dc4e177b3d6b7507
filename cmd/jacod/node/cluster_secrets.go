package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// errVotersOnly is returned on a non-voter for a secret that the node is not allowed to have.
var errVotersOnly = errors.New("only voters have this secret")

// errEmptyPassword is returned for a backup target whose decrypted password is empty.
var errEmptyPassword = errors.New("the password is empty, so anyone could read the backups; encrypt a real password, and move this value to previous_passwords if backups were made with it")

// clusterSecrets provides the secrets of cluster.yaml on this node. A voter decrypts the secrets
// itself. A non-voter requests each value from the voters, and caches the plaintext in memory for
// as long as it needs the value. Its image pulls and backups therefore continue when no voter is
// reachable.
type clusterSecrets struct {
	member *member

	mu           sync.Mutex        // guards the fields below
	values       map[string][]byte // plaintext by ciphertext
	repositories map[verified.BackupRepository][]string
	targetKeys   backupTargetKeys // on voters only
}

func newClusterSecrets(m *member) *clusterSecrets {
	return &clusterSecrets{member: m, values: map[string][]byte{}, repositories: map[verified.BackupRepository][]string{}}
}

// grantsOf returns the secrets and backups that a node may access, according to this node's own
// view and state.
func (m *member) grantsOf(node string) verified.SecretGrants {
	return verified.GrantsOf(m.state.Read(), m.verifier.View(), node)
}

// isolatesSecrets reports whether non-voters get only the secrets that they need. Before log format
// 10, older members still expect the key of cluster.yaml and one repository per target.
func (m *member) isolatesSecrets() bool { return m.state.Read().Format() >= cluster.FormatRelease3 }

// key returns the key that decrypts the values in cluster.yaml, or errVotersOnly.
func (s *clusterSecrets) key(ctx context.Context) (*identity.UnitKey, error) {
	m := s.member
	if !m.isolatesSecrets() {
		return m.units.key(ctx, identity.ClusterUnit)
	}
	key, err := m.deriveUnitKey(identity.ClusterUnit)
	if lacksClusterSecret(err) {
		return nil, errVotersOnly
	}
	return key, err
}

// prune drops the cached secrets that this non-voter no longer needs. It returns the secrets and
// backups that the node may still access.
func (s *clusterSecrets) prune() verified.SecretGrants {
	s.member.units.prune()
	s.targetKeys.clear()
	grants := s.member.grantsOf(s.member.info.Node)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.values, func(encrypted string, _ []byte) bool { return !grants.Values[encrypted] })
	maps.DeleteFunc(s.repositories, func(r verified.BackupRepository, _ []string) bool { return !grants.Repositories[r] })
	return grants
}

// Decrypt implements agent.ClusterSecrets.
func (s *clusterSecrets) Decrypt(ctx context.Context, encrypted string) ([]byte, error) {
	key, err := s.key(ctx)
	if err == nil {
		return decryptGuarded(key, s.member.verifier.View(), encrypted)
	}
	if !errors.Is(err, errVotersOnly) {
		return nil, err
	}
	s.prune()
	s.mu.Lock()
	plaintext, cached := s.values[encrypted]
	s.mu.Unlock()
	if cached {
		return slices.Clone(plaintext), nil
	}
	err = s.member.raftLog.AskVoters(ctx, func(ctx context.Context, voter string) (err error) {
		plaintext, err = s.member.peers.Decrypt(ctx, voter, encrypted)
		return err
	})
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[encrypted] = slices.Clone(plaintext)
	return plaintext, nil
}

// Decrypt implements agent.Keys. It decrypts values from every section of cluster.yaml except the
// backup section.
func (u *unitKeys) Decrypt(ctx context.Context, encrypted string) ([]byte, error) {
	if err := checkNotBackupCredential(u.member.verifier.View(), encrypted); err != nil {
		return nil, err
	}
	return u.member.secrets.Decrypt(ctx, encrypted)
}

// decryptWith decrypts a value of cluster.yaml, and adds the remedy to an error.
func decryptWith(key *identity.UnitKey, encrypted string) ([]byte, error) {
	plaintext, err := key.Open(encrypted)
	if errors.Is(err, identity.ErrWrongRecipient) {
		err = identity.ErrWrongRecipient // drop the recipient from the error, because the advice below names it
	}
	if err != nil {
		return nil, fmt.Errorf("%w; encrypt it to %s", err, key.Recipient())
	}
	return plaintext, nil
}

// TargetPasswords implements BackupSecrets. The result always includes the cluster's default
// passwords, so that earlier backups stay readable after a password is set for the target. It also
// includes the passwords of a restore, because a restored state may be older than a password.
func (s *clusterSecrets) TargetPasswords(ctx context.Context, t *desired.BackupTarget) ([]string, error) {
	key, err := s.key(ctx)
	if err != nil {
		return nil, err
	}
	defaults := []string{key.BackupPassword()}
	if s.member.isolatesSecrets() {
		if defaults, err = s.member.backupPasswords(); err != nil {
			return nil, err
		}
	}
	passwords := defaults[:1:1]
	if t.Password != "" {
		plaintext, err := decryptWith(key, t.Password)
		if err == nil && len(plaintext) == 0 {
			err = errEmptyPassword
		}
		if err != nil {
			return nil, targetFieldError(t, "password", err)
		}
		passwords = []string{string(plaintext)}
	}
	var previous []string
	for _, encrypted := range t.PreviousPasswords {
		plaintext, err := decryptWith(key, encrypted)
		if err != nil {
			return nil, targetFieldError(t, "previous_passwords", err)
		}
		previous = append(previous, string(plaintext))
	}
	restored, err := s.member.identity.RestorePasswords(s.member.state.Read())
	if err != nil && s.member.isolatesSecrets() { // before that format, non-voters get here too
		return nil, err
	}
	for _, password := range slices.Concat(previous, defaults, restored) {
		if !slices.Contains(passwords, password) {
			passwords = append(passwords, password)
		}
	}
	return passwords, nil
}

func targetFieldError(t *desired.BackupTarget, field string, err error) error {
	return fmt.Errorf("%s: backup.targets.%s.%s: %w", desired.ClusterFile, t.Name, field, err)
}

// RepositoryPasswords implements BackupSecrets.
func (s *clusterSecrets) RepositoryPasswords(ctx context.Context, t *desired.BackupTarget, deployment string, refresh bool) ([]string, error) {
	targetPasswords, err := s.TargetPasswords(ctx, t)
	if err == nil {
		return s.targetKeys.repositoryPasswords(targetPasswords, deployment)
	}
	if !errors.Is(err, errVotersOnly) {
		return nil, err
	}
	repository := verified.BackupRepository{Target: t.Name, Deployment: deployment}
	if !s.prune().Repositories[repository] {
		return nil, errVotersOnly
	}
	s.mu.Lock()
	cached := s.repositories[repository]
	s.mu.Unlock()
	if cached != nil && !refresh {
		return cached, nil
	}
	var passwords []string
	err = s.member.raftLog.AskVoters(ctx, func(ctx context.Context, voter string) (err error) {
		passwords, err = s.member.peers.RepositoryPasswords(ctx, voter, repository)
		return err
	})
	switch {
	case err != nil && cached != nil:
		return cached, nil
	case err != nil:
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.repositories[repository] = passwords
	return passwords, nil
}

// backupTargetKeys caches the keys derived from the passwords of backup targets, because key
// stretching is slow. The zero value is ready to use.
type backupTargetKeys struct {
	mu   sync.Mutex // guards the field below, and is held while a password is stretched
	keys map[string]*cluster.BackupTargetKey
}

// repositoryPasswords returns a deployment's repository password for each target password.
func (k *backupTargetKeys) repositoryPasswords(targetPasswords []string, deployment string) ([]string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.keys == nil {
		k.keys = map[string]*cluster.BackupTargetKey{}
	}
	var passwords []string
	for _, targetPassword := range targetPasswords {
		if k.keys[targetPassword] == nil {
			key, err := cluster.NewBackupTargetKey(targetPassword)
			if err != nil {
				return nil, err
			}
			k.keys[targetPassword] = key
		}
		password, err := k.keys[targetPassword].Password(deployment)
		if err != nil {
			return nil, err
		}
		passwords = append(passwords, password)
	}
	return passwords, nil
}

func (k *backupTargetKeys) clear() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys = nil
}

// BackupKeys implements rpc.Member.
func (a *controlService) BackupKeys(ctx context.Context, operator string) ([]rpc.BackupKey, error) {
	m := a.member
	view := m.verifier.View()
	if view == nil || view.Cluster.Backup == nil {
		return nil, nil
	}
	before := m.state.Read()
	var keys []rpc.BackupKey
	for i := range view.Cluster.Backup.Targets {
		t := &view.Cluster.Backup.Targets[i]
		passwords, err := m.secrets.TargetPasswords(ctx, t)
		if errors.Is(err, errVotersOnly) {
			return nil, fmt.Errorf("node %s is not a voter and does not have the backup passwords; run this command on one of: %s",
				m.info.Node, strings.Join(m.raftLog.Voters(), ", "))
		}
		if err != nil {
			keys = append(keys, rpc.BackupKey{Target: t.Name, Problem: err.Error()})
			continue
		}
		keys = append(keys, rpc.BackupKey{Target: t.Name, Password: passwords[0], Previous: passwords[1:]})
	}
	if !slices.ContainsFunc(keys, func(k rpc.BackupKey) bool { return k.Problem != "" }) {
		m.reportBackupKeyRead(ctx, before)
	}
	m.logger.Info("an operator read the backup passwords", "operator", operator)
	return keys, nil
}
