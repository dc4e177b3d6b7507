// Package signer implements "jaco bootstrap signer". It adds or removes a signer by editing the trust policy and
// the recipients of secrets in the user's clone, and prints the remaining steps.
package signer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
)

// signerFlags holds the flags of "jaco bootstrap signer add" and "remove".
type signerFlags struct {
	repo, age       string
	root, noSecrets bool
	bot             []string // the deployments whose image tags the signer may set
	signing         *worktree.SignFlags
}

// Command returns the command "bootstrap signer".
func Command(global *cli.Flags, signer worktree.Signer) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "signer",
		Short: "Add or remove a colleague",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var flags signerFlags
	add := &cobra.Command{
		Use:   "add NAME KEYFILE",
		Short: "Write the edits that add a colleague or a bot",
		Long: `Add a person's public SSH or OpenPGP key to keys/ and trust.yaml in your clone.
With --sign, also review, sign and push the edits.

The person also gets access to the approved encrypted files that you can read and
that they may approve. This needs a node and your private key. For an existing
signer, the command adds only the missing access.

With --bot, add the key of a pipeline instead. The bot may set the image tags of
the named deployments without an approval, and gets no secrets. For an existing
bot, the command adds the deployments to its grant.`,
		Example: "  jaco bootstrap signer add bob bob.pub --sign\n  jaco bootstrap signer add carol carol.asc --root --age age1…\n" +
			"  jaco bootstrap signer add ci ci.pub --bot shop@staging,shop@prod",
		Args: cli.UsageArgs(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(flags.bot) > 0 {
				return addBot(cmd.Context(), cmd.OutOrStdout(), global, args[0], args[1], flags)
			}
			return addSigner(cmd.Context(), cmd.OutOrStdout(), global, args[0], args[1], flags)
		},
	}
	add.Flags().BoolVar(&flags.root, "root", false, "also let the person approve changes of trust.yaml")
	add.Flags().StringVar(&flags.age, "age", "", "public age `key` for secrets, unless KEYFILE is ssh-ed25519 or ssh-rsa")
	add.Flags().StringSliceVar(&flags.bot, "bot", nil, "add a bot that sets the image tags of these comma-separated `deployments`")
	remove := &cobra.Command{
		Use:   "remove NAME",
		Short: "Write the edits that remove a colleague",
		Long: `Remove a signer from keys/, trust.yaml, .sops.yaml and the recovery keys in your
clone, and encrypt their approved secrets with new data keys. This needs a node
and your private key. If a file still lists the person, the command writes the
rest, and fails. The root signers' keys replace the last recovery key.

The command prints the tokens to revoke and the secrets to change. With --sign,
it pushes the policy, and then asks for a new value of each of those secrets.`,
		Example: "  jaco bootstrap signer remove bob --sign",
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeSigner(cmd.Context(), cmd.OutOrStdout(), global, args[0], flags)
		},
	}
	remove.Flags().StringVar(&flags.age, "age", "", "another public `key` with which the person reads secrets")
	for _, sub := range []*cobra.Command{add, remove} {
		sub.Flags().BoolVar(&flags.noSecrets, "no-secrets", false, "do not change .sops.yaml and the encrypted files")
		sub.Flags().StringVar(&flags.repo, "repo", ".", "`directory` of the clone")
		own := worktree.AddSignFlags(sub, global, signer)
		sub.PreRunE = func(cmd *cobra.Command, _ []string) error {
			flags.signing = own
			return own.UpdateClone(cmd.Context(), flags.repo)
		}
		cmd.AddCommand(sub)
	}
	return cmd
}

func addSigner(ctx context.Context, out io.Writer, global *cli.Flags, name, keyFile string, flags signerFlags) error {
	key, err := readSignerKey(keyFile, flags.age)
	if err != nil {
		return err
	}
	policy, err := openPolicyEdit(ctx, global, flags.repo)
	if err != nil {
		return err
	}
	if err := policy.add(name, key, flags.root); err != nil {
		return err
	}
	secrets, err := openSecretsEdit(ctx, policy)
	if err != nil {
		return err
	}
	recipients := policy.recipientsOf(name, key)
	if !flags.noSecrets && len(recipients) > 0 && len(secrets.files) > 0 {
		err := withCluster(ctx, global, policy.Dir, func(cluster *secretfile.Cluster) error {
			trust := policy.After
			if cluster.Trust.Digest != policy.Before.Digest { // an unapproved policy decides nothing
				trust = policy.inForceWith(cluster, name, key)
			}
			if trust == nil {
				trust = cluster.Trust
				if len(policy.Changes) > 0 || policyedit.OwnerOf(trust, key.keys[0].Fingerprint) != name {
					return policyedit.Refuse("cannot share secrets, because this clone's trust policy is not the policy in force",
						"Push and approve that policy first, or revert it; `jaco audit review trust` shows it.\n"+noSecretsHint)
				}
				recipients = readers.RecipientsOf(trust, findSigner(trust, name), time.Now())
			}
			return secrets.share(ctx, cluster, recipients, func(file string) bool {
				// The clone may have a stricter rule.
				return mayApprove(trust, name, file) && mayApprove(policy.After, name, file)
			})
		})
		if err != nil {
			return err
		}
	}
	report, err := applySignerEdits(ctx, out, name, policy, secrets)
	if err != nil {
		return err
	}
	report.Flags = flags.signing
	err = report.finishAddition(flags.noSecrets, len(recipients) > 0)
	if len(secrets.failures) > 0 {
		return cli.WithHint(errors.Join(append(secrets.failures, err)...),
			"The other edits were written. Fix the cause, and repeat the command.")
	}
	return err
}

func removeSigner(ctx context.Context, out io.Writer, global *cli.Flags, name string, flags signerFlags) error {
	policy, err := openPolicyEdit(ctx, global, flags.repo)
	if err != nil {
		return err
	}
	keys := policy.readingKeys(name)
	if flags.age != "" {
		recipient, err := checkAgeFlag(flags.age)
		if err != nil {
			return err
		}
		keys.recipients = append(keys.recipients, recipient)
	}
	// With --age, the command also cleans up the secrets of a person who is no longer a signer.
	if findSigner(policy.Before, name) != nil || flags.age == "" {
		if err := policy.remove(name); err != nil {
			return err
		}
	}
	secrets, err := openSecretsEdit(ctx, policy)
	if err != nil {
		return err
	}
	if !flags.noSecrets && secrets.listsAny(keys) {
		err = withCluster(ctx, global, policy.Dir, func(cluster *secretfile.Cluster) error { return secrets.withdraw(ctx, cluster, keys) })
	}
	if !flags.noSecrets && err == nil {
		secrets.withdrawFromConfigs(keys)
	}
	if err != nil {
		return err
	}
	recovery := newRecoveryEdit(policy.Edit, keys, time.Now())
	report, err := applySignerEdits(ctx, out, name, policy, secrets, recovery.changes...)
	if err != nil && len(secrets.changes) > 0 { // anyone can push files that break this edit, which must not delay the removal
		secrets.failures = append(secrets.failures, fmt.Errorf("in the encrypted files and .sops.yaml, %w", err))
		secrets.changes, secrets.edited = nil, nil
		report, err = applySignerEdits(ctx, out, name, policy, secrets, recovery.changes...)
	}
	if err != nil {
		return err
	}
	report.Flags = flags.signing
	err = report.finishRemoval(keys, recovery, readClusterFacts(ctx, global))
	if left := secrets.stillListing(keys); len(left) > 0 && !flags.noSecrets {
		secrets.failures = append(secrets.failures, fmt.Errorf("%s is still a reader of %s", name, terminal.Sanitize(strings.Join(left, ", "))))
	}
	if len(secrets.failures) > 0 {
		return cli.WithHint(errors.Join(append(secrets.failures, err)...),
			"The other edits were written. Follow the printed steps to finish the removal.")
	}
	return err
}

const noSecretsHint = "To change only the trust policy, add --no-secrets."

// withCluster calls edit with the state of the cluster, which decides whether a file may be decrypted for others.
func withCluster(ctx context.Context, global *cli.Flags, dir string, edit func(*secretfile.Cluster) error) error {
	repo, err := cli.OpenClone(ctx, global, dir)
	if err != nil {
		return err
	}
	defer func() { _ = repo.Close() }() // it is only read
	isOpen := false
	err = cli.WithClient(global, func(client *rpc.Client) error {
		cluster, err := secretfile.OpenCluster(ctx, client, repo)
		if isOpen = err == nil; !isOpen {
			return err
		}
		return edit(cluster)
	})
	if err != nil && !isOpen {
		return policyedit.Refuse("only a node can check the encrypted files: "+err.Error(), "Run the command where `jaco status` works. "+noSecretsHint)
	}
	return err
}

// applySignerEdits writes all files or none, and returns the report about them.
func applySignerEdits(ctx context.Context, out io.Writer, name string, policy *policyEdit, secrets *secretsEdit,
	others ...cli.FileChange) (*signerReport, error) {
	_, err := policy.Apply(ctx, worktree.Edit{
		Changes: slices.Concat(policy.Changes, secrets.changes, others),
		Allows:  secrets.allows,
		Advice:  noSecretsHint,
		Cluster: secrets.cluster,
	})
	if err != nil {
		return nil, err
	}
	report := policyedit.Report{Out: out, Policy: policy.Edit}
	return &signerReport{Report: report, name: name, settings: policy.addedSettings, secrets: secrets}, nil
}
