// Package environment implements "jaco bootstrap environment". It gives a deployment further environments by editing the user's
// clone, and prints the remaining steps.
package environment

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// request holds the arguments and flags of "environment add".
type request struct {
	repo, deployment string
	names            []string
	first            string // the name for the cluster's first environment, if it has none yet
	preview          bool
	shareCookies     bool
	domains          []string
	values           valueAnswers
	signing          *worktree.SignFlags

	hostFiles []string // the host paths that are regular files, as the nodes report them
}

// Command returns the command "bootstrap environment".
func Command(global *cli.Flags, signer worktree.Signer) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "environment",
		Short: "Add staging or previews to a deployment",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var r request
	add := &cobra.Command{
		Use:   "add DEPLOYMENT ENVIRONMENT...",
		Short: "Write the edits that add environments to a deployment",
		Long: `Edit your clone so that a deployment also runs in further environments.
Production does not restart. With --sign, also ask for the new secrets, and
review, sign and push the edits.

Production's secrets and routes move to its own folder. A new environment gets
its own domains with the same protection, and empty volumes. It inherits no
host port, proxy label, shared network, backup or restore. Its variables and
headers get its own domains, and its scheduled jobs run only on demand.

The command asks for each value that looks like an outside address or a
credential. A script answers with --set and --keep.

A preview also gets one replica, limits for memory and processes, and access
to public addresses only. Pull requests take any free preview, so choose names
without numbers.`,
		Example: "  jaco bootstrap environment add shop staging --sign\n" +
			"  jaco bootstrap environment add shop amber blue coral --preview --domain 'shop-{env}.example.net'",
		Args: cli.UsageArgs(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.deployment, r.names = args[0], args[1:]
			if err := r.check(); err != nil {
				return err
			}
			r.values.in = cmd.InOrStdin()
			r.values.out = cmd.OutOrStdout()
			return r.run(cmd.Context(), cmd.OutOrStdout(), global)
		},
	}
	add.Flags().StringArrayVar(&r.domains, "domain", nil,
		"new domain as `[OLD=]NEW`, where {env} is the environment (repeatable; default shop-{env}.example.com)")
	add.Flags().StringArrayVar(&r.values.set, "set", nil,
		"give a variable its own value, as `[SERVICE.]NAME=VALUE`, where {env} is the environment (repeatable)")
	add.Flags().StringArrayVar(&r.values.keep, "keep", nil, "keep production's value of `[SERVICE.]NAME` (repeatable)")
	add.Flags().BoolVar(&r.shareCookies, "share-cookies", false, "allow previews below the same domain as production")
	add.Flags().BoolVar(&r.preview, "preview", false, "use the environments for previews of pull requests")
	add.Flags().StringVar(&r.first, "production", "prod", "`name` for the existing environment, if the cluster has no environments yet")
	add.Flags().StringVar(&r.repo, "repo", ".", "`directory` of the clone")
	r.signing = worktree.AddSignFlags(add, global, signer)
	cmd.AddCommand(add)
	return cmd
}

func (r *request) check() error {
	if err := desired.CheckName(r.deployment); err != nil {
		return cli.Usagef("%v", err)
	}
	for i, name := range slices.Concat(r.names, []string{r.first}) {
		if err := signing.CheckEnvironmentName(name); err != nil {
			return cli.Usagef("%v", err)
		}
		if i < len(r.names) && slices.Contains(r.names[:i], name) {
			return cli.Usagef("the environment %s is named twice", name)
		}
	}
	return nil
}

func (r *request) run(ctx context.Context, out io.Writer, global *cli.Flags) error {
	if err := r.signing.UpdateClone(ctx, r.repo); err != nil {
		return err
	}
	policy, err := policyedit.Open(ctx, global, r.repo)
	if err != nil {
		return err
	}
	if policy.Unreadable != nil {
		return policy.Unreadable
	}
	var node *rpc.Position
	err = cli.WithClient(global, func(client *rpc.Client) (err error) {
		if node, err = client.Position(ctx); err != nil {
			return err
		}
		r.hostFiles, err = readHostFiles(ctx, client)
		return err
	})
	if err != nil {
		return err
	}
	p, err := newPlan(r, policy, node)
	if err != nil {
		return err
	}
	result, err := policy.Apply(ctx, p.edit())
	if err != nil {
		return err
	}
	return p.finish(out, result)
}

// readHostFiles returns the host paths at which a node has found a regular file.
func readHostFiles(ctx context.Context, client *rpc.Client) (files []string, _ error) {
	st, err := client.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range st.HostPaths {
		if h.File {
			files = append(files, h.Path)
		}
	}
	return files, nil
}
