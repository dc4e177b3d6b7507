package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/mail"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/pin"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// imagesFlags holds the flags of "jaco bootstrap images".
type imagesFlags struct {
	repo       string
	branch     string
	signingKey string
	author     string
	access     credentialFlags
	dryRun     bool

	environment   string
	set           []string
	order         uint64
	promote       []string
	revision      string
	printRevision bool
	downgrade     bool

	preview previewFlags
	output  string

	pin    string
	newest bool
}

// imagesAction is the work of one run: polling, --set or --promote.
type imagesAction func(context.Context, *images.Updater) (*images.Report, error)

func newImages(global *cli.Flags) *cobra.Command {
	var flags imagesFlags
	cmd := &cobra.Command{
		Use:   "images",
		Short: "Pin images, or update, set or promote their tags in signed commits",
		Long: `Check the registries for newer images of the services that have x-jaco-update.
For each deployment with updates, change its images.env and push one commit,
signed with --signing-key.

The command runs once, and needs neither a cluster nor root. It uses the
registry credentials of "docker login". If an image cannot be checked, the
others are still updated, and the exit code is 1.

With --set, write the tags of one build to services that have
x-jaco-update: {tag: set}. With --promote, copy the tags of one environment to
another. Both make one commit. A variable that has a newer build is skipped,
and the exit code is still 0.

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
			report, err := flags.run(cmd.Context(), flags.preview.afterExpiry(action, cmd.ErrOrStderr()))
			if err != nil {
				return err
			}
			if encoded, err := cli.EncodeOutput(cmd.OutOrStdout(), flags.output, newPreviewResult(report)); encoded {
				return errors.Join(err, flags.print(cmd.ErrOrStderr(), report))
			}
			if !flags.printRevision {
				return flags.print(cmd.OutOrStdout(), report)
			}
			fmt.Fprintln(cmd.OutOrStdout(), report.Revision)
			return flags.print(cmd.ErrOrStderr(), report)
		},
	}
	cmd.Flags().StringVar(&flags.repo, "repo", "", "`URL` of the fleet repository (HTTPS, SSH or absolute path); with --pin, your clone")
	cmd.Flags().StringVar(&flags.pin, "pin", "", "add digests in your clone, for `DEPLOYMENT[/SERVICE]`")
	cmd.Flags().BoolVar(&flags.newest, "newest", false, "with --pin, use the images that the tags point to now")
	cmd.Flags().StringVar(&flags.branch, "branch", "main", "`branch` that the cluster follows")
	cmd.Flags().StringVar(&flags.signingKey, "signing-key", "", "`file` with the bot's private SSH key, without a passphrase")
	cmd.Flags().StringVar(&flags.author, "author", "jaco images <jaco@localhost>", "commit `author`")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "list the changes without committing")
	cmd.Flags().StringVar(&flags.environment, "environment", "", "check for newer images only in the environment with this `name`")
	cmd.Flags().StringArrayVar(&flags.set, "set", nil, "set a tag, as `DEPLOYMENT[@ENV]/VARIABLE=TAG` (repeatable)")
	cmd.Flags().Uint64Var(&flags.order, "order", 0, "with --set, a `number` that increases with each build")
	cmd.Flags().StringArrayVar(&flags.promote, "promote", nil, "copy tags between environments, as `DEPLOYMENT/FROM:TO` (repeatable)")
	cmd.Flags().StringVar(&flags.revision, "revision", "", "with --promote, copy the tags of this `commit` instead of the branch head")
	cmd.Flags().BoolVar(&flags.downgrade, "allow-downgrade", false, "with --promote, also copy tags with a lower version")
	cmd.Flags().BoolVar(&flags.printRevision, "print-revision", false, "with --set or --promote, print only the commit's hash to stdout")
	cmd.Flags().StringVarP(&flags.output, "output", "o", "table", "with --preview, the output `format`: table, json or yaml")
	flags.preview.addTo(cmd)
	flags.access.addTo(cmd)
	return cmd
}

// runPin implements --pin.
func (f *imagesFlags) runPin(cmd *cobra.Command, global *cli.Flags) error {
	for _, name := range []string{"set", "promote", "order", "revision", "environment", "allow-downgrade", "print-revision", "signing-key", "preview", "close"} {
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
	case f.signingKey == "" && !f.dryRun:
		return cli.Usagef("--signing-key is required, unless --dry-run is set")
	case f.access.sshKey != "" && f.access.tokenFile != "":
		return errTwoCredentials
	case len(f.set) > 0 && len(f.promote) > 0:
		return cli.Usagef("--set cannot be combined with --promote")
	case f.revision != "" && len(f.promote) == 0:
		return cli.Usagef("--revision requires --promote")
	case f.downgrade && len(f.promote) == 0:
		return cli.Usagef("--allow-downgrade requires --promote")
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
	switch {
	case hasOrder && len(f.set) == 0 && f.preview.close == "":
		return nil, cli.Usagef("--order requires --set or --close")
	case f.preview.close != "" && !hasOrder:
		return nil, cli.Usagef("--close requires --order")
	case f.preview.close != "":
		return f.preview.closeAction(f.order), nil
	case len(f.set) > 0 && !hasOrder:
		return nil, cli.WithHint(cli.Usagef("--set requires --order"), "Pass a number that increases with each build, such as $GITHUB_RUN_NUMBER or $CI_PIPELINE_IID.")
	case len(f.set) > 0:
		return f.setAction()
	case len(f.promote) > 0:
		return f.promoteAction()
	}
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) { return u.Run(ctx) }, nil
}

func (f *imagesFlags) setAction() (imagesAction, error) {
	var all []images.Assignment
	for _, text := range f.set {
		a, err := images.ParseAssignment(text)
		if err != nil {
			return nil, cli.Usagef("invalid --set %q: %v", text, err)
		}
		if slices.ContainsFunc(all, func(b images.Assignment) bool { return a.Target == b.Target && a.Variable == b.Variable }) {
			return nil, cli.Usagef("--set names %s/%s twice", a.Target, a.Variable)
		}
		all = append(all, a)
	}
	if f.preview.isSet {
		return f.preview.setAction(all, f.order)
	}
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) { return u.Set(ctx, all, f.order) }, nil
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

// botLimitFactor raises the limits of a fetch. Unlike a node, the bot reads the history back to a
// file's last change, however old, and each of its own commits adds five to seven objects.
const botLimitFactor = 20

// run performs the action on a temporary mirror of the repository.
func (f *imagesFlags) run(ctx context.Context, action imagesAction) (report *images.Report, err error) {
	updater := images.Updater{Branch: f.branch, Now: time.Now, DryRun: f.dryRun, Environment: f.environment, AllowDowngrade: f.downgrade}
	updater.Backoff.Min, updater.Backoff.Max = 200*time.Millisecond, 3*time.Second
	author, err := mail.ParseAddress(f.author)
	if err != nil || strings.ContainsAny(author.Name+author.Address, "<>\r\n\x00") || author.Name == "" {
		return nil, cli.Usagef("invalid --author %q: must be \"NAME <EMAIL>\"", f.author)
	}
	updater.Author.Name, updater.Author.Email = author.Name, author.Address
	if f.signingKey != "" {
		key, err := os.ReadFile(f.signingKey)
		if err == nil {
			err = updater.Author.SetKey(key)
		}
		if err != nil {
			return nil, fmt.Errorf("--signing-key: %w", err)
		}
	}
	config := gitsync.DefaultConfig()
	config.Partial = true
	config.Limits.Objects *= botLimitFactor
	config.Limits.Commits *= botLimitFactor
	config.Repository.URL, config.Repository.Branch = f.repo, f.branch
	credentials := &config.Repository.Credentials
	if credentials.SSHKey, credentials.Token, credentials.KnownHosts, err = f.access.read(); err != nil {
		return nil, err
	}
	directory, err := os.MkdirTemp("", "jaco-images-")
	if err != nil {
		return nil, fmt.Errorf("create a temporary directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(directory)) }()
	config.Directory = filepath.Join(directory, "mirror")
	repository, err := gitsync.OpenMirror(config)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, repository.Close()) }()
	updater.Repository = repository.History(ctx)
	if updater.Registry, err = images.NewRegistry(); err != nil {
		return nil, err
	}
	return action(ctx, &updater)
}

// print prints the report. It returns an error that lists the images that could not be checked.
func (f *imagesFlags) print(out io.Writer, report *images.Report) error {
	if len(report.Changes) > 0 {
		t := terminal.NewTable(out, "DEPLOYMENT", "IMAGE", "FROM", "TO")
		for _, c := range report.Changes {
			t.Add(terminal.Cell{Text: c.Deployment}, terminal.Cell{Text: c.Image}, terminal.Cell{Text: shortTag(c.From)}, terminal.Cell{Text: shortTag(c.To)})
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	for _, s := range report.Superseded {
		if s.LowerVersion != "" {
			fmt.Fprintf(out, "Superseded: %s/%s keeps %s, which is newer than %s. To go back, add --allow-downgrade.\n", s.Deployment, s.Variable, s.Tag, s.LowerVersion)
			continue
		}
		fmt.Fprintf(out, "Superseded: %s/%s keeps %s from build %d, which is newer than build %d.\n", s.Deployment, s.Variable, s.Tag, s.NewerOrder, s.Order)
	}
	switch {
	case len(report.Changes) == 0 && f.polls():
		fmt.Fprintln(out, "No newer images found.")
	case f.dryRun:
		fmt.Fprintln(out, "Dry run: nothing was pushed.")
	case len(report.Commits) == 0 && report.Preview == nil:
		fmt.Fprintf(out, "Nothing to push: the tags were last changed in %s.\n", report.Revision.Short())
	}
	if n := report.Untracked; n > 0 {
		fmt.Fprintf(out, "Skipped %d %s without x-jaco-update.\n", n, cluster.OneOrMany(n, "image", "images"))
	}
	for _, commit := range report.Commits {
		fmt.Fprintf(out, "Pushed %s to %s\n", commit.Short(), f.branch)
	}
	if report.Preview != nil {
		fmt.Fprintln(out, f.preview.describe(report.Preview))
	}
	for _, waiting := range report.Waiting {
		fmt.Fprintf(out, "%s\n  Run `jaco status sync` to see the approval command.\n", waiting)
	}
	if report.Doubt != "" {
		fmt.Fprintln(out, "Warning:", report.Doubt)
	}
	if len(report.Problems) == 0 {
		return nil
	}
	var text strings.Builder
	for _, p := range report.Problems {
		fmt.Fprintf(&text, "\n  %s", p.Deployment)
		if p.Image != "" {
			fmt.Fprintf(&text, ": %s", p.Image)
		}
		fmt.Fprintf(&text, ": %s", strings.ReplaceAll(p.Err.Error(), "\n", "\n    "))
	}
	return fmt.Errorf("could not check for newer images:%s", text.String())
}

// shortTag abbreviates the digest in an image tag. It returns "-" for an empty value.
func shortTag(value string) string {
	tag, digest, found := strings.Cut(value, "@sha256:")
	switch {
	case value == "":
		return "-"
	case !found:
		return value
	}
	return tag + "@" + digest[:min(len(digest), 12)]
}
