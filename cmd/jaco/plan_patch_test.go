package main

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// planningNode computes plans against the position that the verifier had reached when the node was started.
type planningNode struct {
	*verifyingNode
	in preview.Input
}

func (m *team) servePlans() {
	n := m.planningNode()
	server := rpc.NewServer(n, n)
	server.Attach(n, n, n, n)
	listener := rig.Must[net.Listener](m.t)(net.Listen("unix", m.socket))
	m.background(func(ctx context.Context) error { return server.Serve(ctx, listener) })
}

func (m *team) planningNode() *planningNode {
	objects, at := maps.Clone(m.node.computed), m.node.at
	for _, object := range allObjects(m.t, m.origin) {
		objects[object.ID] = object.Object
	}
	src := objects.Over(noObjects{})
	return &planningNode{m.node, preview.Input{
		Trust: rig.Must[*signing.Trust](m.t)(at.Trust(src)), Policy: at.Policy, Accepted: src, Against: at.Commit, Units: at.Units, Now: time.Now(),
		Base: rig.Must[*signing.Commit](m.t)(signing.ReadCommit(src, at.Commit)).Tree, Environments: at.Environments,
	}}
}

func (n *planningNode) StatusOf([]string) *status.Status {
	st := n.Status()
	for i := range st.Sync.Pending {
		st.Sync.Pending[i].Invalid = n.in.Policy != nil && n.in.Policy.Problem != ""
	}
	return st
}

func (n *planningNode) Plan(ctx context.Context, sent []rpc.PlanFile) (data []byte, err error) {
	var files []preview.File
	for _, f := range sent {
		files = append(files, preview.File{Path: f.Path, Mode: preview.Mode(f.Mode), Data: f.Data})
	}
	in := n.in
	if in.Tree, err = preview.NewTree(files); err != nil {
		return nil, err
	}
	plan, err := preview.Compute(ctx, in)
	if err != nil {
		return nil, err
	}
	return json.Marshal(plan)
}

// The pushed policy has no new version, so the clone does not differ from the accepted commit.
func TestOnlinePlanPatchRaisesTheVersionOfAPushedPolicy(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	m.as("root").edit("trust.yaml", "s/bob, carol/bob, erin/").push()
	m.servePlans()
	wantParts(t, m.run("", "status plan"), "jaco status plan --patch")

	m.sh("git checkout -q HEAD~") // a new version of this file would undo the change
	m.wantNoPatch("status plan --patch", "this clone is behind")
	m.sh("git checkout -q main")

	_, notes := m.applyPatch("status plan --patch")
	m.runPrinted(notes, "git add trust.yaml")
	m.wantWaiting()
}
