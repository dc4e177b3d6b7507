package approve

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// checkEnvironmentsAreDeclared returns an error if an edit is for an environment that only a waiting policy declares.
// The cluster would read that folder as ordinary files.
func (e *editsReview) checkEnvironmentsAreDeclared(edits []localgit.Edit) error {
	inForce, err := e.node.Trust(e.workspace.repo)
	if err != nil {
		return err
	}
	tip, invalid := fleet.OpenCommit(e.workspace.repo, e.workspace.branch.Commit)
	for _, edit := range edits {
		isUndeclared := secretfile.Locate(inForce, edit.Path).Environment == ""
		if isUndeclared && invalid == nil && secretfile.Locate(tip.Written, edit.Path).Environment != "" {
			return cli.WithHint(fmt.Errorf("nothing was pushed, because %s is in an environment that the policy in force lacks",
				review.Printable(edit.Path)), "A change of trust.yaml waits. To see it, run: jaco audit review trust")
		}
	}
	return nil
}

// checkReaders returns an error if a push would disclose a secret to another environment, or to a key that the
// policy in force does not trust.
func (e *editsReview) checkReaders(ctx context.Context, d *editsDraft) error {
	files, err := newSecrets(d)
	if err != nil || len(files) == 0 {
		return err
	}
	if e.node == nil {
		if !slices.ContainsFunc(files, func(f encryptedFile) bool { return !f.isMoved }) {
			return nil // a move discloses nothing
		}
		return cli.WithHint(errors.New("only a node can check the readers of the encrypted files"),
			"Run the command where `jaco status` works.")
	}
	return cli.WithClient(e.session.global, func(client *rpc.Client) error {
		cluster, err := secretfile.ClusterAt(ctx, client, e.workspace.repo, e.node)
		if err != nil {
			return err
		}
		for _, f := range files {
			foreign := cluster.ForeignKeys(ctx, f.path)
			if found := review.FindForeignReader(f.path, readers.Listed(f.File), foreign); found != nil {
				return foreignReaderError("nothing was pushed", *found, ownerFlag(cluster, f.path))
			}
			if f.isMoved {
				continue
			}
			unknown, err := cluster.UnknownReaders(ctx, f.path, f.File)
			if err != nil {
				return err
			}
			if len(unknown) > 0 {
				return unknownReadersError(f.path, unknown, cluster.Trust, d.policy)
			}
		}
		return nil
	})
}

// ownerFlag returns the flag of "jaco bootstrap secret" that selects the first environment that uses a shared file.
func ownerFlag(cluster *secretfile.Cluster, file string) string {
	at := secretfile.Locate(cluster.Trust, file)
	for _, environment := range cluster.Position.Environments {
		if at.Environment == "" && !cluster.IsReplaced(at, environment) {
			return " --environment " + environment
		}
	}
	return ""
}

// encryptedFile is a parsed file of a draft.
type encryptedFile struct {
	*sops.File
	path    string
	isMoved bool // the branch has the same content under another path
}

// newSecrets returns the encrypted files of a draft. It returns an error for a new file whose readers
// cannot be determined.
func newSecrets(d *editsDraft) (files []encryptedFile, err error) {
	repo := d.branch.repo
	for _, edit := range d.commit.Edits {
		_, isEncrypted := sops.FormatOf(edit.Path)
		isMoved := slices.ContainsFunc(d.replaced, func(old localgit.Edit) bool { return old.Blob == edit.Blob })
		isSecret := isEncrypted && path.Base(edit.Path) != readers.ConfigFile
		if !isSecret || edit.Blob.IsZero() {
			continue
		}
		data, err := signing.ReadObject(repo, edit.Blob, signing.BlobObject)
		if err != nil {
			return nil, err
		}
		parsed, err := sops.Parse(edit.Path, data)
		if err != nil && isMoved {
			continue
		}
		if err != nil {
			return nil, cli.WithHint(fmt.Errorf("nothing was pushed: %s: %w", review.Printable(edit.Path), err),
				"Move the file out of the clone, and set its values with `jaco bootstrap secret`.")
		}
		files = append(files, encryptedFile{File: parsed, path: edit.Path, isMoved: isMoved})
	}
	return files, nil
}

// unknownReadersError names the keys with the policy in force and the policy of the branch, which may be nil.
func unknownReadersError(file string, keys []string, inForce, written *signing.Trust) error {
	var names []string
	for _, key := range keys {
		if written != nil && readers.Owner(written, key) != nil {
			names = append(names, readers.Name(key, written))
		} else {
			names = append(names, readers.Name(key, inForce))
		}
	}
	problem := fmt.Sprintf(
		"nothing was pushed, because %s has readers who may not approve it under the trust policy in force: %s",
		file,
		strings.Join(names, ", "),
	)
	return cli.WithHint(errors.New(review.Printable(problem)),
		"If a change of trust.yaml waits, `jaco audit review trust` shows it. If a key belongs to another cluster, select\n"+
			"that cluster with --context. To share the file anyway, commit and push it with git.")
}
