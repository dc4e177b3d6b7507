package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"reflect"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// rotateKeys performs the leader's next step of a key rotation, and reports whether a step was due.
// It runs in the same loop as encryptToVoters, so that the two functions never overwrite each
// other's changes.
func (t *term) rotateKeys(ctx context.Context, voters []string) (bool, error) {
	m := t.member
	command, err := t.keyCommand(m.state.Read(), m.verifier.View(), voters)
	if err == nil && command != nil {
		err = m.raftLog.ProposeAsLeader(ctx, command)
	}
	if err != nil {
		return false, fmt.Errorf("rotate the cluster's keys: %w", err)
	}
	return command != nil, nil
}

// keyCommand returns the next step of a key rotation, or nil if there is none now.
func (t *term) keyCommand(s *cluster.Snapshot, view *verified.View, voters []string) (cluster.Command, error) {
	m, meta := t.member, s.Meta()
	if meta == nil || view == nil {
		return nil, nil
	}
	if plan := verified.PlanKeys(s, view); plan.Ready() {
		return m.identity.KeyCommand(s, plan, identity.SealKeys(s, voters), m.clock(), rand.Reader)
	}
	secret := meta.Keys.Secret
	// A leader that has not accepted the newest proposed commit may not know all encrypted files,
	// so it must not retire the old secret.
	if last, _ := s.LastClaim(); !secret.OldValid || view.Claim != last.Number || view.Refusal != nil {
		return nil, nil
	}
	values, err := m.encryptedValues()
	if err != nil {
		return nil, err
	}
	t.stale.reset(secret.Generation, m.deriveUnitKey)
	if active := m.verifier.Record().Units[signing.ClusterUnit].Active; active != nil {
		t.stale.environment = active.Environment
	}
	stale, err := t.stale.find(s, view, values)
	switch {
	case err != nil:
		return nil, err
	case stale.Empty():
		return m.identity.RetireSecrets(s, identity.SealKeys(s, voters))
	case !reflect.DeepEqual(stale, secret.Stale):
		return &cluster.RotateSecret{Step: cluster.RotationProgress, Generation: secret.Generation, Stale: stale}, nil
	}
	return nil, nil
}

// encryptedValues returns the encrypted values of the cluster.yaml in force.
func (m *member) encryptedValues() ([]desired.EncryptedValue, error) {
	active := m.verifier.Record().Units[signing.ClusterUnit].Active
	if active == nil {
		return nil, nil
	}
	data, err := signing.ReadObject(m.objects, active.Tree, signing.BlobObject)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", desired.ClusterFile, err)
	}
	return desired.EncryptedValues(data), nil
}
