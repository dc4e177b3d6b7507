package secrets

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

// RotateKeys performs the leader's next step of a key rotation, and reports whether a step was due.
// It runs in the same loop as EncryptToVoters, so that the two functions never overwrite each
// other's changes.
func (s *Keeper) RotateKeys(ctx context.Context, finder *StaleFinder, voters []string) (bool, error) {
	command, err := s.keyCommand(finder, s.State.Read(), s.Verifier.View(), voters)
	if err == nil && command != nil {
		err = s.RaftLog.ProposeAsLeader(ctx, command)
	}
	if err != nil {
		return false, fmt.Errorf("rotate the cluster's keys: %w", err)
	}
	return command != nil, nil
}

// keyCommand returns the next step of a key rotation, or nil if there is none now.
func (s *Keeper) keyCommand(finder *StaleFinder, snapshot *cluster.Snapshot, view *verified.View, voters []string) (cluster.Command, error) {
	meta := snapshot.Meta()
	if meta == nil || view == nil {
		return nil, nil
	}
	if plan := verified.PlanKeys(snapshot, view); plan.Ready() {
		return s.Identity.KeyCommand(snapshot, plan, identity.SealKeys(snapshot, voters), s.Clock(), rand.Reader)
	}
	secret := meta.Keys.Secret
	// A leader that has not accepted the newest proposed commit may not know all encrypted files,
	// so it must not retire the old secret.
	if last, _ := snapshot.LastClaim(); !secret.OldValid || view.Claim != last.Number || view.Refusal != nil {
		return nil, nil
	}
	values, err := s.encryptedValues()
	if err != nil {
		return nil, err
	}
	finder.reset(secret.Generation, s.DeriveUnitKey)
	if active := s.Verifier.Record().Units[signing.ClusterUnit].Active; active != nil {
		finder.environment = active.Environment
	}
	stale, err := finder.find(snapshot, view, values)
	switch {
	case err != nil:
		return nil, err
	case stale.Empty():
		return s.Identity.RetireSecrets(snapshot, identity.SealKeys(snapshot, voters))
	case !reflect.DeepEqual(stale, secret.Stale):
		return &cluster.RotateSecret{Step: cluster.RotationProgress, Generation: secret.Generation, Stale: stale}, nil
	}
	return nil, nil
}

// encryptedValues returns the encrypted values of the cluster.yaml in force.
func (s *Keeper) encryptedValues() ([]desired.EncryptedValue, error) {
	active := s.Verifier.Record().Units[signing.ClusterUnit].Active
	if active == nil {
		return nil, nil
	}
	data, err := signing.ReadObject(s.Objects, active.Tree, signing.BlobObject)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", desired.ClusterFile, err)
	}
	return desired.EncryptedValues(data), nil
}

// EncryptToVoters re-encrypts the voters' secrets to exactly the given voters. In a cluster from release 0.1, which has no cluster secret, it also creates that secret. The secret cannot be
// created twice, because the leader has applied all earlier entries and a deposed leader cannot
// commit.
func (s *Keeper) EncryptToVoters(ctx context.Context, voters []string) error {
	snapshot := s.State.Read()
	recipients := identity.SealKeys(snapshot, voters)
	items, err := s.Identity.Reseal(snapshot.SealedItems(), recipients)
	if err != nil {
		return fmt.Errorf("encrypt the cluster's secrets to the voters %v: %w", voters, err)
	}
	if len(recipients) > 0 && identity.LacksUnitSecret(snapshot) {
		item, err := identity.SealUnitSecret(rand.Reader, recipients)
		if err != nil {
			return err
		}
		items = append(items, item)
	}
	if len(items) == 0 {
		return nil
	}
	return s.RaftLog.ProposeAsLeader(ctx, &cluster.PutSealed{Items: items})
}
