package main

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

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
	"github.com/jaco-sh/jaco/scheduler/preview"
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

func newImport(global *globalFlags) *cobra.Command {
	var flags importFlags
	cmd := &cobra.Command{
		Use:   "import [PATH...]",
		Short: "Write deployments for existing Compose projects and Swarm stacks",
		Long: `Write a deployment for each Compose project and Swarm stack that runs on this
node. With PATH, import the compose files in these folders, or these files.
The command only writes files: review, sign and push them yourself.

Compose files are copied unchanged. Volumes and data folders stay in place.
Secrets are encrypted with sops, to the cluster and to each --age recipient.
Proxy labels become routes. The privileges are added to trust.yaml.

A stack that cannot be converted is left out, and the exit code is then 1.
The files of the other stacks are still written.`,
		Example: "  jaco bootstrap import --into fleet --age age1…",
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.options.Paths = args
			if len(flags.check) > 0 {
				return withClient(global, func(client *rpc.Client) error { return checkCutover(cmd.Context(), client, flags.check) })
			}
			if flags.offline {
				return flags.run(cmd, global, nil)
			}
			return withClient(global, func(client *rpc.Client) error { return flags.run(cmd, global, client) })
		},
	}
	cmd.Flags().StringVar(&flags.into, "into", ".", "the `clone` of the fleet repository")
	cmd.Flags().StringVar(&flags.options.Node, "node", "", "the `name` of the node that runs the stacks (default: this node)")
	cmd.Flags().StringArrayVar(&flags.recipients, "age", nil, "also encrypt secrets to this age or SSH public `key` (repeatable)")
	cmd.Flags().BoolVar(&flags.options.KeepProxy, "keep-proxy", false, "keep Traefik or another proxy, and write no routes")
	cmd.Flags().BoolVar(&flags.options.AllowPlaintext, "allow-plaintext", false, "copy compose and config files that may hold secrets")
	cmd.Flags().StringSliceVar(&flags.options.Plain, "plain", nil, "write these `variables` in plaintext, because they are not secret")
	cmd.Flags().StringSliceVar(&flags.options.Secret, "secret", nil, "encrypt these `variables`, even if they do not look secret")
	cmd.Flags().StringSliceVar(&flags.options.DropMiddlewares, "drop-middleware", nil, "write the routes without these `middlewares` of the old proxy")
	cmd.Flags().BoolVar(&flags.offline, "offline", false, "do not contact a cluster; the cluster cannot decrypt the secrets")
	cmd.Flags().StringSliceVar(&flags.check, "check", nil, "write nothing; fail unless these `deployments` wait only for the cutover")
	return cmd
}

// run imports the stacks. The client is nil for --offline.
func (f *importFlags) run(cmd *cobra.Command, global *globalFlags, client *rpc.Client) error {
	ctx, o := cmd.Context(), f.options
	dir, err := fleetRoot(f.into)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, stackimport.TrustFile)); err != nil {
		return withHint(fmt.Errorf("%s is not a clone of a fleet repository: it has no trust.yaml", dir),
			"Create a cluster with jaco bootstrap init, clone its repository, and pass the clone with --into.")
	}
	if client != nil && o.Node == "" {
		if o.Node, err = localNode(ctx, global, client); err != nil {
			return err
		}
	}
	if o.Host, err = stackimport.ReadHost(ctx); err != nil {
		return withHint(err, "Run the command as root, or as a member of the group docker.")
	}
	o.Fleet, o.Getenv, o.Encrypt = os.DirFS(dir), os.LookupEnv, (&encrypter{client: client, recipients: f.recipients}).encrypt
	result, err := stackimport.Import(ctx, o)
	if err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	out := cmd.OutOrStdout()
	left, err := printImportedStacks(out, result.Stacks)
	if err == nil && len(result.Files) > 0 {
		err = f.finish(ctx, out, global, dir, result)
	}
	if err == nil && left > 0 {
		err = fmt.Errorf("%d of %d stacks %s left out", left, len(result.Stacks), cluster.OneOrMany(left, "was", "were"))
	}
	return err
}

// localNode returns the name of the node on this machine.
func localNode(ctx context.Context, global *globalFlags, client *rpc.Client) (string, error) {
	if global.requireLocal() != nil {
		return "", usagef("name the node that runs the stacks with --node, or run the command on that node")
	}
	st, err := client.Status(ctx)
	if err != nil {
		return "", err
	}
	return st.Cluster.Node, nil
}

// finish writes the files, and prints the plan and the next steps.
func (f *importFlags) finish(ctx context.Context, out io.Writer, global *globalFlags, dir string, result *stackimport.Result) error {
	maps.Copy(result.Files, stackimport.Unignore(ctx, dir, result.Files))
	changes := []fileChange{{path: cutoverFile, data: []byte(cutoverScript(global, result))}}
	for _, name := range slices.Sorted(maps.Keys(result.Files)) {
		changes = append(changes, fileChange{path: name, data: result.Files[name].Data, executable: result.Files[name].Executable})
	}
	for i := range changes {
		_, err := os.Lstat(filepath.Join(dir, changes[i].path))
		changes[i].isNew = err != nil
	}
	if err := writeChanges(dir, changes); err != nil {
		return err
	}
	if err := printGrants(out, result); err != nil {
		return err
	}
	files, err := readTree(ctx, dir)
	if err != nil {
		return err
	}
	plan, err := computePlan(ctx, global, dir, files, planFlags{offline: f.offline})
	if err != nil {
		return fmt.Errorf("the files are written, but the plan failed: %w", err)
	}
	trimImportPlan(plan.Plan)
	fmt.Fprintln(out)
	if err := renderPlan(out, plan.Plan, false); err != nil {
		return err
	}
	if f.offline && slices.ContainsFunc(changes, func(c fileChange) bool { return strings.Contains(c.path, ".sops.") }) {
		result.Todo = append(result.Todo, "the cluster cannot decrypt the secrets yet; jaco status plan prints the commands that add its recipients")
	}
	printNextSteps(out, dir, result)
	return refusedError(plan.Plan)
}

// trimImportPlan removes the refusals that the printed steps avoid by committing the privileges first. It also removes the
// suggested routes, because the import has read the proxy's own access rules, which the plan does not know.
func trimImportPlan(plan *preview.Plan) {
	plan.Refused = slices.DeleteFunc(plan.Refused, func(r preview.Refusal) bool {
		return r.Reason == string(signing.ReasonTrust) && r.Unit != signing.TrustUnit
	})
	for i := range plan.Deployments {
		d := &plan.Deployments[i]
		d.Ignored = slices.DeleteFunc(d.Ignored, func(n preview.Note) bool { return strings.Contains(n.Message, "routes: [") })
	}
}

// printImportedStacks returns the number of stacks that are left out.
func printImportedStacks(out io.Writer, stacks []stackimport.Stack) (left int, err error) {
	t := newTable(out, "DEPLOYMENT", "RESULT", "SOURCE")
	var problems []string
	for _, s := range stacks {
		result := textCell("imported")
		if len(s.Problems) > 0 {
			left, result = left+1, cell{"left out", red}
		} else if s.Replaced {
			result = textCell("replaced by routes")
		}
		t.add(textCell(s.Deployment), result, textCell(s.Source))
		for _, problem := range s.Problems {
			problems = append(problems, s.Deployment+": "+problem)
		}
	}
	err = t.flush()
	printList(out, "Left out:", problems)
	return left, err
}

func printList(out io.Writer, title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintln(out, "\n"+title)
	}
	for _, line := range lines {
		fmt.Fprintln(out, "  "+hangingIndent(line, 4))
	}
}

func printGrants(out io.Writer, result *stackimport.Result) error {
	printList(out, "Shared networks added to cluster.yaml:", result.Networks)
	if len(result.Grants) == 0 {
		return nil
	}
	fmt.Fprintln(out, "\nPrivileges added to trust.yaml, for a root signer to review:")
	t := newTable(out, "DEPLOYMENT", "EFFECT", "PRIVILEGE")
	for _, g := range result.Grants {
		t.add(textCell(g.Deployment), textCell(g.Effect()), textCell(g.Privilege))
	}
	return t.flush()
}

func printNextSteps(out io.Writer, dir string, result *stackimport.Result) {
	private := slices.DeleteFunc(slices.Sorted(maps.Keys(result.Files)), func(name string) bool { return !result.Files[name].Private })
	printList(out, "These files are not encrypted and were not in git. Check them for secrets before you commit:", private)
	printList(out, "Before the cutover:", result.Todo)
	for _, loss := range result.Losses {
		printList(out, "Stops working:", []string{loss.Deployment + ": " + loss.Text})
	}
	var steps []string
	if _, changed := result.Files[stackimport.TrustFile]; changed {
		steps = append(steps, `git commit -S -m "Grant privileges to the imported stacks" trust.yaml`)
	}
	add := "git add deployments"
	if len(result.Networks) > 0 {
		add += " cluster.yaml"
	}
	steps = append(steps, add, `git commit -S -m "Import the stacks"`, "git push", "sh "+cutoverFile)
	printList(out, "Review the files in "+sanitize(dir)+", and run these commands there:", steps)
	printList(out, "The old containers serve until "+cutoverFile+", on their node, runs these commands:", result.Cutover)
}
