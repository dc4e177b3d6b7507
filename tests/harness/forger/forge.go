package forger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Request describes one action for the forger.
type Request struct {
	// Do selects the action. claim, assign, stop, anchor, write-volumes and forget-volumes write to
	// the log, and snapshot replaces it. pull and cut-off call one node. lead seizes the leadership,
	// relay makes the forger commit the members' reports from then on, and report reads its state.
	Do string `json:"do"`
	// Repo is the path of a git repository that contains Commit and its ancestors.
	Repo   string `json:"repo,omitempty"`
	Commit string `json:"commit,omitempty"`
	// Time is the timestamp of the log entries. It defaults to the current time.
	Time time.Time `json:"time,omitzero"`
	// These fields describe an assign request. It creates Count replicas of the service on each of
	// Nodes, in consecutive slots starting at Slot, or all in Slot if Pile is set. Their spec hash
	// is Spec, or else is compiled from Commit, which the nodes need not have.
	Deployment string   `json:"deployment,omitempty"`
	Service    string   `json:"service,omitempty"`
	Nodes      []string `json:"nodes,omitempty"`
	Slot       int      `json:"slot,omitempty"`
	Count      int      `json:"count,omitempty"`
	Pile       bool     `json:"pile,omitempty"`
	Spec       string   `json:"spec,omitempty"`
	// These fields describe a snapshot request. Cut omits the claims whose number is above Claims.
	// Replace makes Commit the anchor. With lists further requests to apply to the forged state.
	Claims  uint64    `json:"claims,omitempty"`
	Cut     bool      `json:"cut,omitempty"`
	Replace bool      `json:"replace,omitempty"`
	With    []Request `json:"with,omitempty"`
	// Volumes are the records to write or forget, or the record of the copy to pull.
	Volumes []cluster.Volume `json:"volumes,omitempty"`
}

// Answer is the result of a Request.
type Answer struct {
	Index uint64 `json:"index"` // log index after the request
	// Claim is the number of the forged claim. Replicas holds the IDs of the assigned replicas.
	Claim    uint64   `json:"claim,omitempty"`
	Replicas []string `json:"replicas,omitempty"`
	// Refused is the error with which the state machine rejected the entry, which is the same on
	// every node. For pull and cut-off it is the called node's error.
	Refused string `json:"refused,omitempty"`
	Error   string `json:"error,omitempty"`
	// Volumes and States, which is keyed by replica ID, answer a report request.
	Volumes []cluster.Volume        `json:"volumes,omitempty"`
	States  map[string]ReplicaState `json:"states,omitempty"`
}

// ReplicaState is what a node last reported about a replica.
type ReplicaState struct {
	Phase  cluster.Phase `json:"phase"`
	Reason string        `json:"reason"`
}

// Forge executes one request. The first request should be "lead".
func (f *Forger) Forge(ctx context.Context, r Request) (Answer, error) {
	switch r.Do {
	case "lead":
		err := f.raft.seize(ctx)
		return Answer{Index: f.state.Read().Index()}, err
	case "snapshot":
		return f.snapshot(ctx, r)
	case "relay":
		f.relays.Store(true)
		return Answer{}, nil
	case "report":
		return f.report(), nil
	case "pull", "cut-off":
		return f.callNode(ctx, r)
	}
	a, commands, err := f.commands(ctx, f.state, r)
	if err != nil {
		return a, err
	}
	for _, command := range commands {
		result, err := f.raft.apply(ctx, f.entry(r, command))
		if err != nil {
			return a, err
		}
		a.Index = result.Index
		if result.Err != nil {
			a.Refused = result.Err.Error()
		}
	}
	return a, nil
}

func (f *Forger) entry(r Request, command cluster.Command) cluster.Entry {
	at := r.Time
	if at.IsZero() {
		at = time.Now()
	}
	return cluster.Entry{Time: at.UTC(), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: f.identity.Node()}, Command: command}
}

// commands returns the log commands that carry out r on the given state.
func (f *Forger) commands(ctx context.Context, state *cluster.State, r Request) (Answer, []cluster.Command, error) {
	switch r.Do {
	case "claim":
		return f.claim(ctx, state, r)
	case "assign":
		return f.assign(ctx, state, r)
	case "stop":
		return Answer{}, stopReplicas(state, r), nil
	case "write-volumes":
		return Answer{}, writeVolumes(r), nil
	case "forget-volumes":
		return Answer{}, forgetVolumes(r), nil
	case "anchor":
		command, err := f.anchor(r)
		return Answer{}, []cluster.Command{command}, err
	}
	return Answer{}, nil, fmt.Errorf("unknown request %q", r.Do)
}

// claim returns the commands that store all objects of a commit and claim it as approved.
func (f *Forger) claim(ctx context.Context, state *cluster.State, r Request) (Answer, []cluster.Command, error) {
	commit, err := signing.ParseHash(r.Commit)
	if err != nil {
		return Answer{}, nil, err
	}
	objects, err := readObjects(ctx, r.Repo, r.Commit)
	if err != nil {
		return Answer{}, nil, err
	}
	snapshot := state.Read()
	last, _ := snapshot.LastClaim()
	claim := cluster.Claim{Number: last.Number + 1, From: last.Commit, Commit: commit}
	if claim.From.IsZero() {
		claim.From = snapshot.Meta().Anchor
	}
	// Compute the correct digest if possible, so that nodes do not reject the claim merely for its
	// digest.
	source := memoryStore(objects)
	if at, _, err := signing.Anchor(source, commit); err == nil {
		at.Units = approvedBefore(source, snapshot.Meta(), commit)
		for name, unit := range unitsOf(source, commit) {
			if at.Units[name].Tree != unit.Tree {
				at.Units[name] = unit
			}
		}
		if digest, err := cluster.ContentDigest(source, at); err == nil {
			claim.Digest = digest
		}
	}
	return Answer{Claim: claim.Number}, []cluster.Command{
		&cluster.PutObjects{Objects: objects}, &cluster.AdvanceRevision{Claim: claim},
	}, nil
}

// approvedBefore returns the units that honest nodes have approved after verifying the history up
// to commit.
func approvedBefore(source signing.Source, meta *cluster.Meta, commit signing.Hash) map[string]signing.Unit {
	units := map[string]signing.Unit{}
	anchor, _, err := signing.Anchor(source, meta.Anchor)
	if err != nil {
		return units
	}
	options := cluster.VerifyOptions(signing.RulesNewest, time.Now(), meta.Repo.Branch, nil)
	verdict, err := signing.Verify(source, anchor, commit, options)
	if err == nil {
		maps.Copy(units, verdict.Position.Units)
	}
	return units
}

// unitsOf returns the deployments of a commit as if each had been approved at that commit.
func unitsOf(source signing.Source, commit signing.Hash) map[string]signing.Unit {
	units := map[string]signing.Unit{}
	for _, entry := range deploymentFolders(source, commit) {
		units[entry.Name] = signing.Unit{Revision: commit, Tree: entry.ID}
	}
	return units
}

// deploymentFolders returns the entries of a commit's deployments/ directory.
func deploymentFolders(source signing.Source, commit signing.Hash) []signing.TreeEntry {
	object, err := signing.ReadCommit(source, commit)
	if err != nil {
		return nil
	}
	root, err := signing.ReadTree(source, object.Tree)
	if err != nil {
		return nil
	}
	for _, entry := range root {
		if entry.Name == "deployments" {
			entries, err := signing.ReadTree(source, entry.ID)
			if err != nil {
				return nil
			}
			return entries
		}
	}
	return nil
}

// assign returns the command that creates the requested replicas.
func (f *Forger) assign(ctx context.Context, state *cluster.State, r Request) (Answer, []cluster.Command, error) {
	commit, err := signing.ParseHash(r.Commit)
	if err != nil {
		return Answer{}, nil, err
	}
	spec := r.Spec
	if spec == "" {
		if spec, err = specOf(ctx, r, commit); err != nil {
			return Answer{}, nil, err
		}
	}
	snapshot := state.Read()
	var a Answer
	plan := &cluster.ApplyPlan{}
	for _, node := range r.Nodes {
		for i := range max(r.Count, 1) {
			slot := max(r.Slot, 1)
			if !r.Pile {
				slot += i
			}
			// Use serial numbers far above those that the scheduler assigns.
			serial := uint64(1<<20 + len(snapshot.Replicas()) + len(plan.Create))
			id := cluster.ReplicaID(snapshot.Meta().ID, r.Deployment, r.Service, slot, serial)
			plan.Create = append(plan.Create, cluster.Replica{
				ID: id, Deployment: r.Deployment, Service: r.Service, Slot: slot, Serial: serial, Node: node,
				Revision: commit, SpecHash: spec, Phase: cluster.Assigned,
			})
			a.Replicas = append(a.Replicas, id)
		}
	}
	return a, []cluster.Command{plan}, nil
}

// specOf returns the spec hash of the requested service at a commit, without verifying any
// signature.
func specOf(ctx context.Context, r Request, commit signing.Hash) (string, error) {
	objects, err := readObjects(ctx, r.Repo, r.Commit)
	if err != nil {
		return "", err
	}
	source := memoryStore(objects)
	for _, entry := range deploymentFolders(source, commit) {
		if entry.Name != r.Deployment {
			continue
		}
		compiled, err := desired.Compile(signing.NewTreeFS(source, entry.ID), r.Deployment, "deployments/"+r.Deployment)
		if err != nil {
			return "", err
		}
		if service := compiled.Service(r.Service); service != nil {
			return service.SpecHash, nil
		}
	}
	return "", fmt.Errorf("commit %s has no service %s/%s", r.Commit, r.Deployment, r.Service)
}

// anchor returns a command that initializes the cluster a second time, with a different anchor.
func (f *Forger) anchor(r Request) (cluster.Command, error) {
	snapshot := f.state.Read()
	meta := *snapshot.Meta()
	var err error
	if meta.Anchor, err = signing.ParseHash(r.Commit); err != nil {
		return nil, err
	}
	node, _ := snapshot.Node(f.identity.Node())
	return &cluster.InitCluster{Meta: meta, Node: node}, nil
}

// readObjects reads a commit and all objects reachable from it.
func readObjects(ctx context.Context, repo, commit string) ([]cluster.StoredObject, error) {
	list, err := git(ctx, repo, nil, "rev-list", "--objects", "--no-object-names", commit)
	if err != nil {
		return nil, err
	}
	all, err := git(ctx, repo, list, "cat-file", "--batch")
	if err != nil {
		return nil, err
	}
	var objects []cluster.StoredObject
	for len(all) > 0 {
		head, rest, _ := bytes.Cut(all, []byte("\n"))
		var id, kind string
		var size int
		if _, err := fmt.Sscanf(string(head), "%s %s %d", &id, &kind, &size); err != nil || size >= len(rest) {
			return nil, fmt.Errorf("read objects: %q", head)
		}
		hash, err := signing.ParseHash(id)
		if err != nil {
			return nil, err
		}
		objects = append(objects, cluster.StoredObject{ID: hash, Object: signing.Object{Type: kinds()[kind], Data: rest[:size]}})
		all = rest[size+1:]
	}
	return objects, nil
}

func kinds() map[string]signing.ObjectType {
	return map[string]signing.ObjectType{"commit": signing.CommitObject, "tree": signing.TreeObject, "blob": signing.BlobObject, "tag": signing.TagObject}
}

func git(ctx context.Context, repo string, input []byte, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", repo, "-c", "safe.directory=*"}, args...)...)
	cmd.Stdin = bytes.NewReader(input)
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
		return nil, fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// memoryStore returns an in-memory store that contains the objects.
func memoryStore(objects []cluster.StoredObject) *cluster.MemoryObjects {
	m := cluster.NewMemoryObjects()
	_ = m.Put(objects) // never fails
	return m
}
