package main

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// planFor computes a plan as a node would, for an in-memory cluster of two nodes that has accepted
// acceptedFiles.
func planFor(ctx context.Context, files []rpc.PlanFile) ([]byte, error) {
	var tree []dryrun.File
	for _, f := range files {
		tree = append(tree, dryrun.File{Path: f.Path, Mode: dryrun.Mode(f.Mode), Data: f.Data})
	}
	in := dryrun.Input{ClusterName: "test", Now: signedlog.Noon}
	var err error
	if in.Tree, err = dryrun.NewTree(tree); err != nil {
		return nil, err
	}
	accepted, err := dryrun.NewTree(acceptedFiles)
	if err != nil {
		return nil, err
	}
	commit := signing.Object{Type: signing.CommitObject, Data: []byte("tree " + accepted.Root.String() +
		"\nauthor a <a@example.com> 0 +0000\ncommitter a <a@example.com> 0 +0000\n\nfirst\n")}
	if in.Against, err = signing.HashObject(commit); err != nil {
		return nil, err
	}
	in.Accepted, in.Base = acceptedObjects{accepted, in.Against, commit}, accepted.Root
	if in.Trust, err = signing.LoadTreeTrust(accepted, accepted.Root); err != nil {
		return nil, err
	}
	if in.Units, err = signing.UnitsOfTree(accepted, accepted.Root); err != nil {
		return nil, err
	}
	view := &verified.View{Claim: 1, Rules: signing.RulesNewest, Deployments: map[string]*verified.Accepted{}}
	for name, unit := range in.Units {
		d, err := desired.Compile(signing.NewTreeFS(accepted, unit.Tree), name, "deployments/"+name)
		if err != nil {
			return nil, err
		}
		view.Deployments[name] = &verified.Accepted{Name: name, Revision: accepted.Root, Claim: 1, Desired: d, Rules: view.Rules}
	}
	in.State = &scheduler.Input{ClusterID: "0123456789abcdef", Now: signedlog.Noon, View: view, Nodes: []cluster.Node{
		{Name: "node-1", State: cluster.NodeReady, CPU: 4e9, Memory: 8 << 30},
		{Name: "node-2", State: cluster.NodeReady, CPU: 4e9, Memory: 8 << 30},
	}}
	in.State.Inventories = []cluster.Inventory{{Node: "node-1"}, {Node: "node-2"}}
	for i, node := range in.State.Inventories {
		in.State.Volumes = append(in.State.Volumes, cluster.Volume{
			Node: node.Node, DockerName: "jaco_web_data", Deployment: "web", Name: "data", Service: "web", Slot: i + 1,
			State: cluster.VolumePresent, Size: 3 << 29, UsedAt: signedlog.Noon.Add(-time.Hour),
		})
	}
	plan, err := dryrun.Compute(ctx, in)
	if err != nil {
		return nil, err
	}
	return json.Marshal(plan)
}

// acceptedObjects is a signing.Source for one commit and its tree.
type acceptedObjects struct {
	*dryrun.Tree
	id     signing.Hash
	commit signing.Object
}

// Object implements signing.Source.
func (a acceptedObjects) Object(id signing.Hash) (signing.Object, error) {
	if id == a.id {
		return a.commit, nil
	}
	return a.Tree.Object(id)
}

// acceptedFiles is the content of the fake cluster's accepted commit.
var acceptedFiles = []dryrun.File{
	{Path: "trust.yaml", Mode: dryrun.Plain, Data: []byte(planTrust)},
	{Path: "deployments/web/compose.yaml", Mode: dryrun.Plain, Data: []byte("services:\n  web:\n    image: web:1\n    deploy: {replicas: 3}\n" +
		"    volumes: [\"data:/data\"]\n  old:\n    image: old:1\nvolumes:\n  data: {x-jaco-prune: true}\n")},
	{Path: "deployments/misc/compose.yaml", Mode: dryrun.Plain, Data: []byte("services: {misc: {image: \"misc:1\"}}\n")},
}

// planTrust is a trust policy in which deployments need the approval of both alice and bob.
const planTrust = `version: 4
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILnD073/LaAZGfGollySDp+0KxgKGpTLRmdpbBSpb/Q6 alice"]}
  bob: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIH2+y8y5f5h4spoSBE8erAi5xNSH+Ut+EWHsETMn6HrE bob"]}
rules:
  - {paths: ["deployments/**"], approvals: 2}
`
