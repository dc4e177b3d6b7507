package fleet

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Cluster reads the revisions that a node names from a clone.
type Cluster struct {
	Source       signing.Source
	Environments []string
	// Node is the node's verification state. It may be nil.
	Node *rpc.Position
}

// Approved returns the newest approved revision of a deployment. It does not use the deployment's Target, which
// stays at the previous revision if the approved revision is invalid.
func (c Cluster) Approved(sync *status.Sync, name string) (Approved, error) {
	revision := sync.Accepted
	if pending := sync.PendingOf(name); pending != nil {
		revision = pending.Base
	}
	found, err := c.read(name, revision)
	return Approved{found}, err
}

// ApprovedFile returns the approved content of a file of a deployment, by its path in the repository. It needs the node's
// state. The error wraps fs.ErrNotExist if the deployment's approved files do not include that file.
func (c Cluster) ApprovedFile(name, path string) ([]byte, error) {
	unit := c.Node.Units[name]
	if unit.Tree.IsZero() {
		return nil, fs.ErrNotExist
	}
	found, err := c.read(name, unit.Revision.String())
	if err != nil {
		return nil, err
	}
	relative, isInside := strings.CutPrefix(path, found.Path()+"/")
	if !isInside {
		return nil, fs.ErrNotExist
	}
	return fs.ReadFile(found.files, relative)
}

// Running returns a revision that the cluster reports for a deployment or for one of its replicas.
func (c Cluster) Running(name, revision string) (Running, error) {
	found, err := c.read(name, revision)
	return Running{found}, err
}

// Drafts returns the deployments that the cluster would have in a git tree, whatever the tree's trust.yaml contains. No
// privilege is granted to them.
func (c Cluster) Drafts(root signing.Hash) (map[string]Draft, error) {
	tree := Tree{Written: c.layout(), source: c.Source, root: root}
	return tree.Drafts(c.Environments)
}

// layout returns a policy that only declares the cluster's environments, which is enough to find its files.
func (c Cluster) layout() *signing.Trust { return &signing.Trust{Environments: c.Environments} }

// read returns the content that a deployment had when a commit was approved.
func (c Cluster) read(name, revision string) (content, error) {
	commit, err := c.commit(revision)
	if err != nil {
		return content{}, err
	}
	folder, environment := signing.SplitUnitName(c.Environments, name)
	if c.Node != nil && c.Node.Units[name].Revision == commit {
		environment = c.Node.Units[name].Environment
	}
	request := signing.CompareRequest{Unit: name, Environments: c.Environments, Base: commit, BaseEnvironment: environment, Head: commit}
	found, err := Compare(c.Source, c.layout(), request)
	switch {
	case err != nil:
		return content{}, err
	case found.From.Tree.IsZero():
		return content{}, fmt.Errorf("commit %s has no deployment %s", commit.Short(), name)
	case found.From.Environment == "":
		folder = name
	}
	files := signing.NewTreeFS(found.Source, found.From.Tree)
	return content{Name: name, Folder: folder, Environment: found.From.Environment, Tree: found.From.Tree, files: files}, nil
}

// commit returns a commit that the cluster names, if the clone has it.
func (c Cluster) commit(revision string) (signing.Hash, error) {
	id, err := signing.ParseHash(revision)
	if err != nil {
		return id, fmt.Errorf("the cluster reports the invalid revision %q; check `jaco status`", revision)
	}
	if _, err = signing.ReadCommit(c.Source, id); errors.Is(err, signing.ErrNotFound) {
		return id, fmt.Errorf("this clone lacks commit %s; run `git fetch` in a full clone of the fleet repository", id.Short())
	}
	return id, err
}

// Settings returns the approved cluster.yaml. Without the node's state, it returns the file in the accepted commit.
func (c Cluster) Settings(accepted string) (*desired.Cluster, error) {
	commit, err := c.commit(accepted)
	if err != nil {
		return nil, err
	}
	var units map[string]signing.Unit
	if c.Node != nil {
		units = c.Node.Units
	} else if units, err = unitsAt(c.Source, c.layout(), commit, c.Environments); err != nil {
		return nil, err
	}
	file := units[signing.ClusterUnit].Tree
	if file.IsZero() {
		return &desired.Cluster{}, nil
	}
	data, err := signing.ReadObject(c.Source, file, signing.BlobObject)
	if err != nil {
		return nil, fmt.Errorf("read the approved cluster.yaml: %w", err)
	}
	return desired.ParseClusterWith(data, desired.Options{})
}
