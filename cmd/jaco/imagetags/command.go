// Package imagetags implements "jaco bootstrap images", which updates, sets and promotes image tags in signed commits.
package imagetags

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/pin"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// imagesFlags holds the flags of "jaco bootstrap images".
type imagesFlags struct {
	repo       string
	branch     string
	signingKey string
	author     string
	access     cli.CredentialFlags
	dryRun     bool

	environment   string
	set           []string
	order         string
	promote       []string
	revision      string
	printRevision bool
	downgrade     bool
	ifAllowed     bool

	preview previewFlags
	output  string

	pin    string
	newest bool
}

// imagesAction is the work of one run: polling, --set or --promote.
type imagesAction func(context.Context, *images.Updater) (*images.Report, error)

// Command returns the command "bootstrap images".
func Command(global *cli.Flags) *cobra.Command {
	var flags imagesFlags
	cmd := &cobra.Command{
		Use:   "images",
		Short: "Pin images, or update, set or promote their tags in signed commits",
		Long: `Check the registries for newer images of the services that have x-jaco-update.
For each deployment with updates, change its images.env and push one commit,
signed with --signing-key or the key in $JACO_SIGNING_KEY. The git token comes
from --token-file or $JACO_GIT_TOKEN.

The command runs once, and needs neither a cluster nor root. With $JACO_SERVER
and $JACO_TOKEN, it asks the cluster what is approved and running. It uses the
registry credentials of "docker login". If an image cannot be checked, the
others are still updated, and the exit code is 1.

With --set, write the tags of one build to services that have
x-jaco-update: {tag: set}. With --promote, copy the tags of one environment to
another. Both make one commit. A variable that has a newer build is skipped,
and the exit code is still 0. To promote with your own key, use
"jaco audit review --promote-from".

With --preview, --set opens or updates a pull request's preview in a free preview
environment, and --close ends it. Every run also closes the previews that have
had no update for --preview-ttl.

With --pin, add digests to the images of a deployment in your clone, and commit
nothing. That needs no bot key. Each service keeps the image that it runs, and a
new service or tag gets the registry's image. With --newest, every service gets
the image that its tag points to now, and no cluster is needed.`,
		Example: "  jaco bootstrap images --pin shop\n  jaco bootstrap images --pin shop/web --newest\n" +
			"  jaco bootstrap images --repo https://git.example.com/ops/fleet.git --token-file token --signing-key bot\n" +
			"  jaco bootstrap images --repo git@git.example.com:ops/fleet.git --ssh-key deploy_key --known-hosts known_hosts --dry-run\n" +
			"  jaco bootstrap images --repo $FLEET --token-file token --signing-key bot --set shop@staging/WEB_TAG=sha-1a2b3c4 --order 42\n" +
			"  jaco bootstrap images --repo $FLEET --token-file token --signing-key bot --promote shop/staging:prod\n" +
			"  jaco bootstrap images --repo $FLEET --token-file token --signing-key bot --preview 123 --set shop/WEB_TAG=sha-1a2b3c4 --order 42\n" +
			"  jaco bootstrap images --repo $FLEET --token-file token --signing-key bot --preview 123 --close shop --order 43",
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("pin") {
				return flags.runPin(cmd, global)
			}
			flags.preview.isSet = cmd.Flags().Changed("preview")
			if err := flags.check(); err != nil {
				return err
			}
			action, err := flags.action(cmd.Flags().Changed("order"))
			if err != nil {
				return err
			}
			report, err := flags.run(cmd.Context(), global, flags.preview.afterExpiry(action, cmd.ErrOrStderr()), cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			if encoded, err := cli.EncodeOutput(cmd.OutOrStdout(), flags.output, newPreviewResult(report)); encoded {
				return errors.Join(err, flags.print(cmd.ErrOrStderr(), report))
			}
			if !flags.printRevision {
				return flags.print(cmd.OutOrStdout(), report)
			}
			if !report.Revision.IsZero() {
				fmt.Fprintln(cmd.OutOrStdout(), report.Revision)
			}
			return flags.print(cmd.ErrOrStderr(), report)
		},
	}
	cmd.Flags().StringVar(&flags.repo, "repo", "", "`URL` of the fleet repository (HTTPS, SSH or path); with --pin, your clone")
	cmd.Flags().StringVar(&flags.pin, "pin", "", "add digests in your clone, for `DEPLOYMENT[/SERVICE]`")
	cmd.Flags().BoolVar(&flags.newest, "newest", false, "with --pin, use the images that the tags point to now")
	cmd.Flags().StringVar(&flags.branch, "branch", "main", "`branch` that the cluster follows")
	cmd.Flags().StringVar(&flags.signingKey, "signing-key", "", "`file` with the bot's private SSH key, without a passphrase")
	cmd.Flags().StringVar(&flags.author, "author", "jaco images <jaco@localhost>", "commit `author`")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "list the changes without committing")
	cmd.Flags().StringVar(&flags.environment, "environment", "", "check for newer images only in the environment with this `name`")
	cmd.Flags().StringArrayVar(&flags.set, "set", nil, "set a tag, as `DEPLOYMENT[@ENV]/VARIABLE=TAG`; more variables may follow after commas (repeatable)")
	cmd.Flags().StringVar(&flags.order, "order", "", "with --set or --close, the `time` of the pipeline's event, or a number that increases with each build")
	cmd.Flags().StringArrayVar(&flags.promote, "promote", nil, "copy tags between environments, as `DEPLOYMENT/FROM:TO` (repeatable)")
	cmd.Flags().StringVar(&flags.revision, "revision", "", "with --promote, copy the tags of this `commit` instead of the branch head")
	cmd.Flags().BoolVar(&flags.downgrade, "allow-downgrade", false, "with --promote, also copy tags with a lower version")
	cmd.Flags().BoolVar(&flags.ifAllowed, "if-allowed", false, "with --promote, push nothing and print no revision unless the bot's signature is enough")
	cmd.Flags().BoolVar(&flags.printRevision, "print-revision", false, "with --set or --promote, print only the commit's hash to stdout")
	cmd.Flags().StringVarP(&flags.output, "output", "o", "table", "with --preview, the output `format`: table, json or yaml")
	flags.preview.addTo(cmd)
	flags.access.AddTo(cmd)
	return cmd
}

// runPin implements --pin.
func (f *imagesFlags) runPin(cmd *cobra.Command, global *cli.Flags) error {
	for _, name := range []string{"set", "promote", "order", "revision", "environment", "allow-downgrade", "if-allowed", "print-revision", "signing-key", "preview", "close"} {
		if cmd.Flags().Changed(name) {
			return cli.Usagef("--pin cannot be combined with --%s", name)
		}
	}
	registry, err := images.NewRegistry()
	if err != nil {
		return err
	}
	readStatus := func(ctx context.Context) (st *status.Status, err error) {
		err = cli.WithClient(global, func(client *rpc.Client) error {
			st, err = client.Status(ctx)
			return err
		})
		return st, err
	}
	options := pin.Options{Dir: cmp.Or(f.repo, "."), Target: f.pin, Newest: f.newest, DryRun: f.dryRun, Registry: registry, Status: readStatus}
	return pin.Run(cmd.Context(), options, cmd.OutOrStdout())
}

func (f *imagesFlags) check() error {
	switch {
	case f.newest:
		return cli.Usagef("--newest requires --pin")
	case f.repo == "":
		return cli.Usagef("--repo is required")
	case f.signingKey == "" && os.Getenv(EnvSigningKey) == "" && !f.dryRun:
		return cli.Usagef("--signing-key is required, unless %s has the key or --dry-run is set", EnvSigningKey)
	case f.access.SSHKey != "" && f.access.TokenFile != "":
		return cli.ErrTwoCredentials
	case len(f.set) > 0 && len(f.promote) > 0:
		return cli.Usagef("--set cannot be combined with --promote")
	case f.revision != "" && len(f.promote) == 0:
		return cli.Usagef("--revision requires --promote")
	case f.downgrade && len(f.promote) == 0:
		return cli.Usagef("--allow-downgrade requires --promote")
	case f.ifAllowed && len(f.promote) == 0:
		return cli.Usagef("--if-allowed requires --promote")
	case f.printRevision && f.polls():
		return cli.Usagef("--print-revision requires --set or --promote")
	case f.printRevision && f.dryRun:
		return cli.Usagef("--print-revision cannot be combined with --dry-run")
	case f.environment != "" && !f.polls():
		return cli.Usagef("--environment cannot be combined with --set or --promote, which name their environments")
	case f.output != "table" && (!f.preview.isSet || f.printRevision):
		return cli.Usagef("--output requires --preview, and cannot be combined with --print-revision")
	}
	return cmp.Or(cli.CheckOutput(f.output), f.preview.check(len(f.set) > 0, len(f.promote) > 0))
}

// polls reports whether the command checks the registries for newer images.
func (f *imagesFlags) polls() bool { return len(f.set)+len(f.promote) == 0 && !f.preview.isSet }

// action parses the flags that select the work.
func (f *imagesFlags) action(hasOrder bool) (imagesAction, error) {
	order, err := images.ParseBuildOrder(f.order)
	switch {
	case hasOrder && err != nil:
		return nil, cli.Usagef("invalid --order %q: %v", f.order, err)
	case hasOrder && len(f.set) == 0 && f.preview.close == "":
		return nil, cli.Usagef("--order requires --set or --close")
	case f.preview.close != "" && !hasOrder:
		return nil, cli.Usagef("--close requires --order")
	case f.preview.close != "":
		return f.preview.closeAction(order), nil
	case len(f.set) > 0 && !hasOrder:
		return nil, cli.WithHint(cli.Usagef("--set requires --order"), "Pass the time of the pipeline's event, such as $CI_PIPELINE_CREATED_AT, or a number that increases with each build.")
	case len(f.set) > 0:
		return f.setAction(order)
	case len(f.promote) > 0:
		return f.promoteAction()
	}
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) { return u.Run(ctx) }, nil
}

func (f *imagesFlags) setAction(order uint64) (imagesAction, error) {
	var all []images.Assignment
	for _, text := range f.set {
		some, err := images.ParseAssignments(text)
		if err != nil {
			return nil, cli.Usagef("invalid --set %q: %v", text, err)
		}
		for _, a := range some {
			if slices.ContainsFunc(all, func(b images.Assignment) bool { return a.Target == b.Target && a.Variable == b.Variable }) {
				return nil, cli.Usagef("--set names %s/%s twice", a.Target, a.Variable)
			}
			all = append(all, a)
		}
	}
	if f.preview.isSet {
		return f.preview.setAction(all, order)
	}
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) { return u.Set(ctx, all, order) }, nil
}

func (f *imagesFlags) promoteAction() (imagesAction, error) {
	var all []images.Promotion
	for _, text := range f.promote {
		p, err := images.ParsePromotion(text)
		if err != nil {
			return nil, cli.Usagef("invalid --promote %q: %v", text, err)
		}
		if slices.ContainsFunc(all, func(q images.Promotion) bool { return p.Folder == q.Folder && p.To == q.To }) {
			return nil, cli.Usagef("--promote names %s twice as the target", signing.QualifiedName(p.Folder, p.To))
		}
		all = append(all, p)
	}
	var revision signing.Hash
	if f.revision != "" {
		var err error
		if revision, err = signing.ParseHash(f.revision); err != nil {
			return nil, cli.Usagef("invalid --revision %q: must be a full commit hash", f.revision)
		}
	}
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) {
		return u.Promote(ctx, all, revision)
	}, nil
}
