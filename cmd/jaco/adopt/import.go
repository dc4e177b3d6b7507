// Package adopt implements the commands that move stacks into and out of JACO: "jaco bootstrap import", "export"
// and "probe". The packages stackimport and stackexport do the conversions.
package adopt

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/plan"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// importFlags holds the flags of "jaco bootstrap import".
type importFlags struct {
	into       string
	recipients []string
	offline    bool
	check      []string
	options    stackimport.Options
}

// ImportCommand returns the command "bootstrap import".
func ImportCommand(global *cli.Flags) *cobra.Command {
	var flags importFlags
	cmd := &cobra.Command{
		Use:   "import [PATH...]",
		Short: "Write deployments for existing Compose projects and Swarm stacks",
		Long: `Write a deployment for each Compose project and Swarm stack that runs on this
node. With PATH, import the compose files in these folders, or these files.
The command only writes files: review, sign and push them yourself.

Compose files are copied unchanged. Volumes and data folders stay in place.
Secrets are encrypted in the format of sops, to the cluster and to your SSH
signing key. Proxy labels become routes. The privileges are added to trust.yaml.

The exit code is 1 if a stack is left out, or if a domain would lose a route.
The files of the other stacks are still written.`,
		Example: "  jaco bootstrap import\n  jaco bootstrap import --into fleet --age age1… --plain PUBLIC_KEY /srv/shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.options.Paths = args
			if len(flags.check) > 0 {
				return cli.WithClient(global, func(client *rpc.Client) error { return checkCutover(cmd.Context(), client, flags.check) })
			}
			if flags.offline {
				return flags.run(cmd, global, nil)
			}
			return cli.WithClient(global, func(client *rpc.Client) error { return flags.run(cmd, global, client) })
		},
	}
	cmd.Flags().StringVar(&flags.into, "into", ".", "the `clone` of the fleet repository")
	cmd.Flags().StringVar(&flags.options.Node, "node", "", "the `name` of the node that runs the stacks (default: this node)")
	cmd.Flags().StringArrayVar(&flags.recipients, "age", nil, "encrypt secrets to this age or SSH public `key`, not to your signing key (repeatable)")
	cmd.Flags().BoolVar(&flags.options.KeepProxy, "keep-proxy", false, "keep Traefik or another proxy, and write no routes")
	cmd.Flags().BoolVar(&flags.options.AllowPlaintext, "allow-plaintext", false, "copy compose and config files that may hold secrets")
	cmd.Flags().StringSliceVar(&flags.options.MoveFiles, "move-files", nil,
		"put these mounted settings `files` into the repository, and mount them read-only")
	cmd.Flags().StringSliceVar(&flags.options.Plain, "plain", nil, "write these `variables` in plaintext, because they are not secret")
	cmd.Flags().StringSliceVar(&flags.options.Secret, "secret", nil, "encrypt these `variables`, even if they do not look secret")
	cmd.Flags().StringSliceVar(&flags.options.DropMiddlewares, "drop-middleware", nil, "write the routes without these `middlewares` of the old proxy")
	cmd.Flags().BoolVar(&flags.offline, "offline", false, "do not contact a cluster; the cluster cannot decrypt the secrets")
	cmd.Flags().StringSliceVar(&flags.check, "check", nil, "write nothing; fail unless these `deployments` wait only for the cutover")
	return cmd
}

// run imports the stacks. The client is nil for --offline.
func (f *importFlags) run(cmd *cobra.Command, global *cli.Flags, client *rpc.Client) error {
	ctx, o := cmd.Context(), f.options
	dir, err := cli.FleetRoot(f.into)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, stackimport.TrustFile)); err != nil {
		return cli.WithHint(fmt.Errorf("%s is not a clone of a fleet repository: it has no trust.yaml", dir),
			"Create a cluster with jaco bootstrap init, clone its repository, and pass the clone with --into.")
	}
	if client != nil && o.Node == "" {
		if o.Node, err = localNode(ctx, global, client); err != nil {
			return err
		}
	}
	if o.Host, err = stackimport.ReadHost(ctx); err != nil {
		return cli.WithHint(err, "Run the command as root, or as a member of the group docker.")
	}
	out := cmd.OutOrStdout()
	f.setUpSigning(ctx, out, dir)
	secrets := &encrypter{client: client, recipients: f.recipients}
	o.Fleet, o.Getenv, o.Encrypt = os.DirFS(dir), os.LookupEnv, secrets.encrypt
	result, err := stackimport.Import(ctx, o)
	if err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	result.AddSOPSRules(o.Fleet, secrets.used)
	report := importReport{Result: result, clone: dir, script: freeScriptName(o.Fleet)}
	edited, _ := localgit.Output(ctx, dir, "status", "--porcelain", "--", stackimport.TrustFile) // empty outside of a clone
	report.hasEditedTrust = edited != ""
	if len(result.Files) > 0 {
		if err := writeImport(ctx, global, dir, report.script, result); err != nil {
			return err
		}
		if report.plan, err = f.plan(ctx, global, dir, result); err != nil {
			return fmt.Errorf("the files are written, but the plan failed: %w", err)
		}
	}
	if err := report.print(out); err != nil {
		return err
	}
	if report.plan != nil && len(report.plan.Refused) > 0 {
		return plan.RefusedError(report.plan)
	}
	return report.failure()
}

// setUpSigning lets the printed commands sign in the clone. Without --age, it makes the signing key a recipient of the secrets.
func (f *importFlags) setUpSigning(ctx context.Context, out io.Writer, dir string) {
	var signer scaffold.CloneSigner
	account, err := scaffold.CurrentAccount()
	if err == nil {
		signer, err = scaffold.SetUpClone(ctx, account, dir)
	}
	if err != nil {
		fmt.Fprintf(out, "git cannot sign commits in this clone yet: %s\n\n", terminal.Sanitize(err.Error()))
		return
	}
	if signer.Origin != "" {
		fmt.Fprintf(out, "git now signs as %s in this clone, with the key from %s.\n", signer.Name, terminal.Sanitize(signer.Origin))
	}
	if _, err := cli.ParseRecipient(signer.PublicKey); err == nil && len(f.recipients) == 0 {
		f.recipients = []string{signer.PublicKey}
		fmt.Fprintf(out, "To read or change the secrets, you need the private SSH key of %s, and not only an agent.\n\n", signer.Name)
	}
}

// localNode returns the name of the node on this machine.
func localNode(ctx context.Context, global *cli.Flags, client *rpc.Client) (string, error) {
	if global.RequireLocal() != nil {
		return "", cli.Usagef("name the node that runs the stacks with --node, or run the command on that node")
	}
	st, err := client.Status(ctx)
	if err != nil {
		return "", err
	}
	return st.Cluster.Node, nil
}

// writeImport writes the deployments and the cutover's script.
func writeImport(ctx context.Context, global *cli.Flags, dir, scriptName string, result *stackimport.Result) error {
	if global.Changed("socket") {
		result.Cutover.Socket = global.Socket
	}
	script, err := result.Cutover.Script()
	if err != nil {
		return fmt.Errorf("generate %s: %w", scriptName, err)
	}
	maps.Copy(result.Files, stackimport.Unignore(ctx, dir, result.Files))
	changes := []cli.FileChange{{Path: scriptName, Data: script}}
	for _, name := range slices.Sorted(maps.Keys(result.Files)) {
		changes = append(changes, cli.FileChange{Path: name, Data: result.Files[name].Data, Executable: result.Files[name].Executable})
	}
	for i := range changes {
		_, err := os.Lstat(filepath.Join(dir, changes[i].Path))
		changes[i].IsNew = err != nil
	}
	if err := cli.WriteChanges(dir, changes); err != nil {
		return err
	}
	return excludeCutoverScript(ctx, dir)
}

// plan returns the plan for the written files.
func (f *importFlags) plan(ctx context.Context, global *cli.Flags, dir string, result *stackimport.Result) (*dryrun.Plan, error) {
	files, err := cli.ReadTree(ctx, dir)
	if err != nil {
		return nil, err
	}
	planned, err := plan.Compute(ctx, global, dir, files, plan.Options{Offline: f.offline})
	if err != nil {
		return nil, err
	}
	trimImportPlan(planned.Plan)
	planned.Refused = ownRefusals(planned.Refused, slices.Collect(maps.Keys(result.Files)))
	hasSecrets := slices.ContainsFunc(slices.Collect(maps.Keys(result.Files)), func(name string) bool { return strings.Contains(name, ".sops.") })
	if f.offline && hasSecrets {
		result.Todo = append(result.Todo, "the cluster cannot decrypt the secrets yet; jaco status plan prints the commands that add its recipients, which .sops.yaml needs too")
	}
	return planned.Plan, nil
}

// ownRefusals removes the refusals of deployments in which the import has written no file.
func ownRefusals(refusals []dryrun.Refusal, written []string) []dryrun.Refusal {
	return slices.DeleteFunc(refusals, func(r dryrun.Refusal) bool {
		rest, isDeployment := strings.CutPrefix(r.File, "deployments/")
		folder, _, _ := strings.Cut(rest, "/")
		isInFolder := func(name string) bool { return strings.HasPrefix(name, "deployments/"+folder+"/") }
		return isDeployment && !slices.ContainsFunc(written, isInFolder)
	})
}

// trimImportPlan removes the refusals that the printed steps avoid by committing the privileges first. It also
// removes the warnings about recipients, which an offline import reports once.
func trimImportPlan(plan *dryrun.Plan) {
	plan.SetWarnings(slices.DeleteFunc(plan.CodedWarnings(), func(w status.Warning) bool {
		return w.Code == status.CodeTrustFirst || w.Code == status.CodeRecipient
	}))
	plan.Refused = slices.DeleteFunc(plan.Refused, func(r dryrun.Refusal) bool {
		return r.Reason == string(signing.ReasonTrust) && r.Unit != signing.TrustUnit
	})
}
