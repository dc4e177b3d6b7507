package verifier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Revisions returns one page of a deployment's history, for display.
func (v *Verifier) Revisions(ctx context.Context, query history.Query) *history.Page {
	snapshot := v.config.State.Read()
	evidence := snapshot.Fetching(ctx).Evidence()
	compile := func(deployment string, commit signing.Hash) (*desired.Deployment, error) {
		return v.compileForDisplay(evidence, deployment, commit)
	}
	return v.revisions.Page(ctx, history.Sources{Snapshot: snapshot, Evidence: evidence, View: v.View(), Compile: compile}, query)
}

// subjectOf returns the subject of a deployment's revision, or "" if the commit cannot be read. It reads the commit
// only if the view, which may be nil, lacks the subject.
func subjectOf(src signing.Source, view *verified.View, deployment string, revision signing.Hash) string {
	if view != nil {
		if known := view.Deployments[deployment].Find(revision); known != nil && known.Subject != "" {
			return known.Subject
		}
	}
	commit, err := signing.ReadCommit(src, revision)
	if err != nil {
		return ""
	}
	return cluster.TextOf(commit).Subject
}

// compileForDisplay compiles a deployment as of a past commit. It checks no signatures and no
// privileges, so the result must never run. If the commit has no valid version of the deployment,
// compileForDisplay returns nil without an error.
func (v *Verifier) compileForDisplay(src signing.Source, deployment string, commit signing.Hash) (*desired.Deployment, error) {
	key := contentKey{unit: deployment, ignoresReaders: true}
	key.folder, key.environment = v.View().Locate(deployment)
	var err error
	key.tree, err = signing.ContentAt(src, commit, key.folder, key.environment)
	if err == nil && key.tree.IsZero() && key.environment != "" { // the folder had no environments yet
		key.environment = ""
		key.tree, err = signing.ContentAt(src, commit, key.folder, "")
	}
	result := &compiled{}
	if err == nil && !key.tree.IsZero() {
		result, err = compileUnit(src, key, desired.Options{Ungated: true})
	}
	if err == nil && result.invalid != nil { // an earlier release may have accepted it
		key.legacy = true
		result, err = compileUnit(src, key, desired.Options{Ungated: true})
	}
	if err != nil {
		return nil, fmt.Errorf("read %s at commit %s: %w", deployment, commit.Short(), err)
	}
	if result.invalid != nil {
		result.deployment = nil
	}
	return result.deployment, nil
}

// ResolveDeployment returns the deployment that a name such as "shop" or "shop@staging" refers to
// on this cluster.
func (v *Verifier) ResolveDeployment(name string) (string, error) {
	folder, environment := signing.SplitQualifiedName(name)
	deployment := signing.UnitName(v.Record().Position.Environments, folder, environment)
	if deployment == "" {
		return "", fmt.Errorf("this cluster does not run the environment %s; ask a node of a cluster that does", environment)
	}
	return deployment, nil
}

// DescribeContent sets the folder, the environment and the digest of the shared files in a receipt.
// It fails unless the receipt's revision is the deployment's active revision on this node.
func (v *Verifier) DescribeContent(deployment string, receipt *signing.Receipt) error {
	record := v.Record()
	pin := record.Units[deployment].Active
	if pin == nil || pin.Revision != receipt.Revision {
		return fmt.Errorf("revision %s is no longer the accepted revision; try again", receipt.Revision.Short())
	}
	if len(record.Position.Environments) == 0 {
		return errors.New("this cluster has no environment; add the cluster and its environment to clusters in trust.yaml")
	}
	receipt.Folder, receipt.Environment = cmp.Or(pin.Folder, deployment), cmp.Or(pin.Environment, record.Position.Environments[0])
	var err error
	receipt.Files, err = signing.SharedFilesDigest(v.config.Objects, pin.Tree, pin.Environment)
	return err
}
