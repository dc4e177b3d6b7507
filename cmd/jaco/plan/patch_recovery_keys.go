package plan

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/recovery"
	"github.com/jaco-sh/jaco/signing"
)

// RunClusterPatch runs "jaco status cluster --patch", which lists the root signers' keys in backup.recovery_keys. No other
// patch includes this edit, because it grants access to all secrets.
func RunClusterPatch(cmd *cobra.Command, client *rpc.Client, flags PatchFlags) error {
	if err := flags.check(cmd); err != nil {
		return err
	}
	ctx := cmd.Context()
	tree, err := readPatchTree(ctx)
	if err != nil {
		return err
	}
	node, err := client.Position(ctx)
	switch {
	case err != nil:
		return err
	case node.Partial:
		return errors.New("no patch: your token cannot read the cluster's settings; run the command on a node")
	case node.Rules < signing.RulesRelease7:
		return errors.New("no patch: backup.recovery_keys needs a newer version of JACO on every node; finish the upgrade first")
	}
	if err := tree.requireCommits(ctx, []string{node.Commit.String()}); err != nil {
		return err
	}
	head, err := localgit.OpenHead(ctx, tree.dir)
	if err != nil {
		return err
	}
	defer func() { _ = head.Close() }() // it is only read
	// The keys come from the policy in force, because the clone's trust.yaml may have unapproved changes.
	trust, err := node.Trust(head)
	if err != nil {
		return err
	}
	path := signing.ClusterFilePath(node.Units[signing.ClusterUnit].Environment)
	if err := patchRecoveryKeys(tree, path, trust, cmd.ErrOrStderr()); err != nil {
		return err
	}
	_, err = cmd.OutOrStdout().Write(tree.diff(ctx))
	return err
}

// patchRecoveryKeys adds the root signers' keys to the cluster file at path, and explains the edit in notes.
func patchRecoveryKeys(tree *patchTree, path string, trust *signing.Trust, notes io.Writer) error {
	settings, err := desired.ParseCluster(tree.files[path].Data)
	switch {
	case err != nil:
		return err
	case settings.Backup == nil || settings.Backup.Cluster == nil:
		return fmt.Errorf("no patch: recovery keys need backup.cluster in %s; see docs/data/backups.md", path)
	case settings.Backup.RecoveryKeys != nil:
		return fmt.Errorf("no patch: %s already has backup.recovery_keys; if you have applied a patch, commit and push it", path)
	}
	var keys []composeedit.RecoveryKey
	for i := range trust.Signers {
		signer := &trust.Signers[i]
		if !slices.Contains(trust.Root, signer.Name) {
			continue
		}
		before := len(keys)
		for _, key := range readers.RecipientsOf(trust, signer, time.Now()) {
			if recovery.CheckKey(key) == nil {
				keys = append(keys, composeedit.RecoveryKey{Key: key, Owner: signer.Name})
			}
		}
		if len(keys) == before {
			fmt.Fprintf(notes, "Left out %s, who has no valid key that can be a recovery key.\n", signer.Name)
		}
	}
	if len(keys) == 0 {
		return cli.WithHint(errors.New("no patch: OpenPGP keys, security keys and age plugins cannot be recovery keys"),
			"Run `age-keygen -o ~/recovery.key`, and list the public key under backup.recovery_keys in "+path+".")
	}
	text, err := composeedit.SetRecoveryKeys(tree.files[path].Data, keys)
	if err != nil {
		return fmt.Errorf("edit %s: %w", path, err)
	}
	tree.write(path, text)
	printWrapped(notes, "", "Lists the root signers' keys in "+path+". With access to the target, any one of them opens all backups "+
		"and secrets. A restore needs the private key's file, because an SSH agent cannot decrypt. "+
		"Apply the patch in the clone's top folder, then commit and push it.")
	return nil
}
