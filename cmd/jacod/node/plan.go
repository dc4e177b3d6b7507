package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// planTimeout bounds the computation of one plan, which remote clients can request.
const planTimeout = 20 * time.Second

// errNoView is returned until this node has loaded the desired state of the accepted commit.
var errNoView = errors.New("this node has not loaded the accepted commit yet: try again in a moment, or use another node")

// Plan implements rpc.Member. Only one plan is computed at a time, because it uses as much CPU as
// all scheduling steps of a rollout.
func (a controlService) Plan(ctx context.Context, files []rpc.PlanFile) ([]byte, error) {
	m := a.member
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	select {
	case a.planning <- struct{}{}:
		defer func() { <-a.planning }()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for another plan preview to finish: %w", ctx.Err())
	}
	in, err := m.planInput()
	if err != nil {
		return nil, err
	}
	in.Key, in.FindVolumes, in.CheckRequirements = a.planKey, a.findVolumes, a.checkRequirements
	var tree []dryrun.File
	for _, f := range files {
		tree = append(tree, dryrun.File{Path: f.Path, Mode: dryrun.Mode(f.Mode), Data: f.Data})
	}
	if in.Tree, err = dryrun.NewTree(tree); err != nil {
		return nil, err
	}
	plan, err := dryrun.Compute(ctx, in)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(plan)
	if err != nil {
		return nil, fmt.Errorf("encode plan: %w", err)
	}
	return data, nil
}

// planKey describes the decryption key of a unit. A node that is not a voter knows only the current
// recipient.
func (a controlService) planKey(ctx context.Context, unit string) (dryrun.Key, error) {
	private, err := a.member.secrets.DeriveUnitKey(unit)
	if err != nil {
		recipient, err := a.member.secrets.Recipient(ctx, rpc.RecipientQuery{Unit: unit})
		meta := a.member.state.Read().Meta()
		return dryrun.Key{Recipient: recipient.Key, EarlierUnknown: meta != nil && meta.Keys.Secret.OldValid}, err
	}
	key := dryrun.Key{Recipient: private.Recipient(), Opens: func(armored string) bool {
		_, err := private.Open(armored)
		return err == nil
	}}
	for _, earlier := range private.Earlier() {
		key.Earlier = append(key.Earlier, earlier.Recipient())
	}
	return key, nil
}

// findVolumes asks all nodes which of the given Docker volumes they have.
func (a controlService) findVolumes(ctx context.Context, names []string) dryrun.VolumeSearch {
	m := a.member
	nodes := m.state.Read().Nodes()
	found, errs := make([][]string, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i := range nodes {
		asking.Go(func() {
			if nodes[i].Name == m.info.Node {
				found[i], errs[i] = peerService{member: m}.FindVolumes(ctx, names)
			} else {
				found[i], errs[i] = m.peers.FindVolumes(ctx, nodes[i].Name, names)
			}
		})
	}
	asking.Wait()
	result := dryrun.VolumeSearch{Nodes: map[string][]string{}}
	for i := range nodes {
		if errs[i] != nil {
			result.Unchecked = append(result.Unchecked, nodes[i].Name)
		}
		for _, name := range found[i] {
			result.Nodes[name] = append(result.Nodes[name], nodes[i].Name)
		}
	}
	return result
}

// listVolumesTimeout limits how long a plan waits for this node's Docker Engine.
const listVolumesTimeout = 4 * time.Second

// FindVolumes implements rpc.PeerData.
func (n peerService) FindVolumes(ctx context.Context, names []string) (found []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, listVolumesTimeout)
	defer cancel()
	volumes, err := n.member.engine.ListVolumes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the Docker volumes: %w", err)
	}
	for i := range volumes {
		if slices.Contains(names, volumes[i].Name) {
			found = append(found, volumes[i].Name)
		}
	}
	return found, nil
}

// planInput collects this node's view and state for a dry run.
func (m *member) planInput() (dryrun.Input, error) {
	record, view, snapshot := m.verifier.Record(), m.verifier.View(), m.state.Read()
	meta := snapshot.Meta()
	if view == nil || meta == nil {
		return dryrun.Input{}, errNoView
	}
	commit, err := signing.ReadCommit(m.objects, record.Position.Commit)
	if err != nil {
		return dryrun.Input{}, fmt.Errorf("read the accepted commit: %w", err)
	}
	trust, err := record.Position.Trust(m.objects)
	if err != nil {
		return dryrun.Input{}, fmt.Errorf("read the accepted trust policy: %w", err)
	}
	var stalled string
	if sync := snapshot.Sync(); sync.State == cluster.SyncStalled {
		stalled = sync.Reason
	}
	now := scheduler.TimeOf(snapshot, m.clock())
	state := scheduler.InputOf(snapshot, view, now)
	return dryrun.Input{
		Trust: trust, Policy: record.Position.Policy, Accepted: m.objects, Against: record.Position.Commit, Base: commit.Tree, Units: record.Position.Units, Now: now,
		Environments: record.Position.Environments, ClusterName: meta.Name, Branch: meta.Repo.Branch, Stalled: stalled,
		State: &state,
	}, nil
}
