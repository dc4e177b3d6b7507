package plan

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/approve"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// PatchFlags holds the flags that print a remedy as a patch.
type PatchFlags struct {
	enabled bool
	choices []int
	global  *cli.Flags
	// signFlags has the flags --sign and --yes of each command that shares f.
	signFlags []*worktree.SignFlags
	signing   *worktree.SignFlags // the flags of the command that runs; set by prepare
}

// AddTo registers the flags on cmd.
func (f *PatchFlags) AddTo(cmd *cobra.Command, global *cli.Flags, follow approve.Follower) {
	f.global = global
	f.signFlags = append(f.signFlags, worktree.AddSignFlags(cmd, global, approve.EditSigner(global, follow)))
	cmd.Flags().Lookup("sign").Usage = "with --patch, write the edit, then show, sign and push the clone's edits"
	cmd.Flags().BoolVar(&f.enabled, "patch", false, "in a clone, print only the edit that fixes the problem, for git apply")
	cmd.Flags().IntSliceVar(&f.choices, "choose", nil, "with --patch, use the remedy with this `number` (repeatable)")
}

// Requested reports whether any of the flags is set.
func (f *PatchFlags) Requested() bool {
	return f.enabled || len(f.choices) > 0 || slices.ContainsFunc(f.signFlags, (*worktree.SignFlags).IsSet)
}

// prepare refuses the flags that cannot be combined with a patch. With --sign, it updates the clone that contains dir.
func (f *PatchFlags) prepare(cmd *cobra.Command, dir string) error {
	if !f.enabled && len(f.choices) > 0 {
		return cli.Usagef("--choose requires --patch")
	}
	if !f.enabled {
		return cli.Usagef("--sign and --yes require --patch")
	}
	for _, name := range []string{"output", "watch", "wait", "revision", "receipt", "healthy-for", "exit-code", "config"} {
		if cmd.Flags().Changed(name) {
			return cli.Usagef("--patch cannot be combined with --%s", name)
		}
	}
	f.signing = f.signFlags[max(0, slices.IndexFunc(f.signFlags, (*worktree.SignFlags).IsSet))]
	return f.signing.UpdateClone(cmd.Context(), dir)
}

// sign writes a checked patch to the clone, and signs the clone's edits.
func (f *PatchFlags) sign(ctx context.Context, tree *patchTree, subject string) error {
	clone := worktree.Tree{Dir: tree.dir, Files: tree.original}
	edit := worktree.Edit{Changes: tree.changes(), Allows: func(worktree.Effect) bool { return true }}
	if _, err := clone.Apply(ctx, edit); err != nil {
		return err
	}
	return f.signing.SignEdits(tree.dir, subject)
}

// patchProblems lists the problems of one cluster that a patch may fix. A node supplies them, so they are untrusted.
type patchProblems struct {
	environments []string
	waits        []dryrun.DataWait
	// refused lists the units that were refused. The clone's files determine which privileges they lack.
	refused []string
	// refusedFields lists the refused fields of each unit. For a status, it has only the fields of restores.
	refusedFields map[string][]string
	// needs lists the commits that the clone must contain, and policy is the commit of the trust policy in force.
	needs  []string
	policy string
	// approvedNeeds holds the privileges that the approved revision of each refused deployment needs. A patch for a status
	// grants no others, because the clone may have later changes that wait for approval. It is nil for a plan.
	approvedNeeds map[string][]string
	// foreignNeeds holds the privileges of each refused deployment that other people have added; see patchScope.
	foreignNeeds map[string][]string
	// withheld holds the privileges that would make each refused deployment a second writer; see addSecondWriters.
	withheld map[string][]string
	// running holds a commit with each deployment's accepted revision, and risks the result of patchJob.addRisks.
	running map[string]string
	risks   []openRisk
}

// addApprovedNeeds sets p.approvedNeeds and p.refusedFields from the clone in dir. It omits the revisions that the clone lacks.
func (p *patchProblems) addApprovedNeeds(ctx context.Context, dir string, st *status.Status) {
	p.approvedNeeds = map[string][]string{}
	p.refusedFields = map[string][]string{}
	head, err := localgit.OpenHead(ctx, dir)
	if err != nil {
		return
	}
	defer func() { _ = head.Close() }() // it is only read
	revisions := fleet.Cluster{Source: head, Environments: st.Cluster.Environments}
	for _, name := range p.refused {
		if approved, err := revisions.Approved(&st.Sync, name); err == nil {
			p.approvedNeeds[name] = approved.Privileges()
			p.refusedFields[name] = newRestores(revisions, st, approved)
		}
	}
}

// newRestores returns the fields of the restores that need a privilege because the running revision lacks them.
func newRestores(revisions fleet.Cluster, st *status.Status, approved fleet.Approved) (fields []string) {
	d, err := cli.SelectTarget(st, cli.Target{Deployment: approved.Name})
	if err != nil || len(revisions.Environments) == 0 {
		return nil
	}
	var done []desired.Need
	if running, err := revisions.Running(d.Name, d.Revision); err == nil {
		done = running.RestoreNeeds()
	}
	for _, need := range approved.RestoreNeeds() {
		if !slices.ContainsFunc(done, func(old desired.Need) bool { return old.Into == need.Into }) {
			fields = append(fields, need.Field)
		}
	}
	return fields
}

// problemsInStatus returns the problems of one deployment, or of all deployments if the name is "".
func problemsInStatus(st *status.Status, name string) patchProblems {
	p := patchProblems{environments: st.Cluster.Environments, needs: []string{st.Sync.Accepted}, policy: st.Sync.Accepted}
	p.running = map[string]string{}
	for _, d := range st.Deployments {
		p.running[d.Name] = d.Target
		if name != "" && d.Name != name {
			continue
		}
		for _, verdict := range d.DataWaits {
			p.waits, p.needs = append(p.waits, dryrun.DataWait{Deployment: d.Name, Verdict: verdict}), append(p.needs, d.Target)
		}
		if d.Sync == status.AxisInvalid {
			p.refused = append(p.refused, d.Name)
		}
	}
	p.addWaitingPolicy(st, name == "" || name == signing.TrustUnit)
	return p
}

// addWaitingPolicy handles a trust policy that is on the branch but not in force. If report is set, an invalid policy
// counts as a problem.
func (p *patchProblems) addWaitingPolicy(st *status.Status, report bool) {
	for _, pending := range st.Sync.Pending {
		if pending.Deployment != signing.TrustUnit || pending.Base == "" {
			continue
		}
		p.policy = pending.Base
		if pending.Invalid && report {
			p.refused = append(p.refused, signing.TrustUnit)
		}
	}
}

func problemsInPlan(plan *dryrun.Plan) patchProblems {
	p := patchProblems{environments: plan.Environments, waits: plan.DataWaits, refusedFields: map[string][]string{}}
	if !plan.Against.IsZero() {
		p.needs, p.policy = []string{plan.Against.String()}, plan.Against.String()
	}
	p.running = map[string]string{}
	for _, r := range plan.Refused {
		folder, _ := signing.SplitUnitName(plan.Environments, r.Unit)
		p.running[r.Unit] = p.policy
		p.running[folder] = p.policy
		p.refused = append(p.refused, r.Unit)
		p.refusedFields[r.Unit] = append(p.refusedFields[r.Unit], r.Field)
	}
	return p
}

// planProblems returns the problems of each cluster that a plan covers.
func planProblems(ctx context.Context, global *cli.Flags, tree *patchTree, how Options, plan *dryrun.Plan) ([]patchProblems, error) {
	if !how.Offline {
		p := problemsInPlan(plan)
		err := cli.WithClient(global, func(client *rpc.Client) error {
			st, err := client.StatusOf(ctx, signing.TrustUnit) // any name avoids the cost of the whole status
			if err == nil {
				p.addWaitingPolicy(st, true)
			}
			return err
		})
		return []patchProblems{p}, err
	}
	if len(plan.Clusters) == 0 {
		return []patchProblems{problemsInPlan(plan)}, nil
	}
	var all []patchProblems
	for _, environments := range plan.Clusters { // the same name is a different deployment on each cluster
		one, err := planOffline(ctx, tree.dir, tree.original, environments, how.base)
		if err != nil {
			return nil, err
		}
		all = append(all, problemsInPlan(one))
	}
	return all, nil
}

// RunStatusPatch runs "jaco status --patch".
func RunStatusPatch(cmd *cobra.Command, client *rpc.Client, t cli.Target, flags PatchFlags) error {
	if err := flags.prepare(cmd, "."); err != nil {
		return err
	}
	tree, err := readPatchTree(cmd.Context())
	if err != nil {
		return err
	}
	st, err := client.Status(cmd.Context())
	if err != nil {
		return err
	}
	command := "jaco status --patch"
	if t.Deployment == signing.TrustUnit {
		command = statusPatchCommand(signing.TrustUnit)
	} else if t.Deployment != "" {
		d, err := cli.SelectTarget(st, t)
		if err != nil {
			return err
		}
		command = statusPatchCommand(d.DisplayName())
	}
	job := patchJob{tree: tree, command: command, flags: flags,
		clusters: []patchProblems{problemsInStatus(st, t.Deployment)}}
	job.clusters[0].addApprovedNeeds(cmd.Context(), tree.dir, st)
	if t.Deployment == "" {
		job.scope = &patchScope{branch: st.Sync.Branch}
	} else if err := job.clusters[0].addRunningRisks(tree, t.Deployment); err != nil {
		return err
	}
	if t.Deployment == signing.TrustUnit && len(job.clusters[0].refused) == 0 {
		job.addsEmergencyApprovals = slices.ContainsFunc(st.Cluster.WarningDetails, func(w status.Warning) bool {
			return w.Code == status.CodeDowngradeNeedsTeam
		})
	}
	job.otherWaits = slices.DeleteFunc(problemsInStatus(st, "").waits, func(w dryrun.DataWait) bool { return t.Deployment == "" || w.Deployment == t.Deployment })
	return job.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
}

// shellName returns a name such as shop@prod as one word of a command line.
func shellName(name string) string { return status.ShellName(terminal.Sanitize(name)) }

// readPatchTree reads the fleet repository that contains the current directory.
func readPatchTree(ctx context.Context) (*patchTree, error) {
	dir, err := cli.FleetRoot(".")
	if err != nil {
		return nil, err
	}
	files, err := cli.ReadTree(ctx, dir)
	return newPatchTree(dir, files), err
}

// planPatchCommand returns the command that prints the patch for a plan.
func planPatchCommand(args []string, how Options) string {
	words := append([]string{"jaco", "status", "plan"}, args...)
	if how.Offline {
		words = append(words, "--offline")
	}
	if how.base != "" {
		words = append(words, "--base", how.base)
	}
	for _, name := range how.environments {
		words = append(words, "--environment", name)
	}
	command := ""
	for _, word := range words {
		command += status.ShellQuote(word) + " "
	}
	return command + "--patch"
}

// PrintPatchHint prints the command for each patch that fixes a problem of the status. For a refused deployment, that
// check needs a clone.
func PrintPatchHint(ctx context.Context, out io.Writer, st *status.Status, t cli.Target, output string) {
	if output != "table" && output != "wide" {
		return
	}
	if d, err := cli.SelectTarget(st, t); t.Deployment != "" && err == nil && hasOnlyRisks(d) {
		fmt.Fprintf(out, patchHint, statusPatchCommand(d.DisplayName()))
	}
	all := problemsInStatus(st, t.Deployment)
	units := slices.DeleteFunc(all.refused, func(unit string) bool { return advisesPatch(st, unit) })
	for _, wait := range all.waits {
		units = append(units, wait.Deployment)
	}
	if len(units) == 0 {
		return
	}
	clone, err := readPatchTree(ctx)
	slices.Sort(units)
	for _, unit := range slices.Compact(units) {
		job := patchJob{command: statusPatchCommand(st.Cluster.DisplayName(unit)), clusters: []patchProblems{problemsInStatus(st, unit)}}
		if err == nil {
			job.tree = newPatchTree(clone.dir, clone.original)
			job.clusters[0].addApprovedNeeds(ctx, clone.dir, st)
		}
		job.printHint(ctx, out)
	}
}

// patchHint takes the command that prints a patch.
const patchHint = "\nTo get the fix as a patch, run in a clone: %s\n"

// hasOnlyRisks reports whether the patch for a deployment offers the choices for the risks of its running revision.
func hasOnlyRisks(d *status.Deployment) bool {
	hasRisks := slices.ContainsFunc(d.Ignored, func(f status.IgnoredField) bool { return f.Patchable })
	return hasRisks && d.Sync != status.AxisInvalid && len(d.DataWaits) == 0
}

// statusPatchCommand returns the command that prints the patch for a deployment, or for the trust policy.
func statusPatchCommand(name string) string { return "jaco status " + shellName(name) + " --patch" }

// advisesPatch reports whether the printed status already has the patch command for a deployment or the trust policy.
func advisesPatch(st *status.Status, unit string) bool {
	if d, err := cli.SelectTarget(st, cli.Target{Deployment: unit}); err == nil {
		return slices.ContainsFunc(d.Problems, func(p status.Problem) bool { return p.Patchable })
	}
	pending := st.Sync.PendingOf(unit)
	return pending != nil && pending.Patchable
}

// patchJob builds one patch.
type patchJob struct {
	tree     *patchTree // nil outside of a clone, where only printHint works
	command  string     // the command line that prints the patch
	clusters []patchProblems
	flags    PatchFlags
	// otherWaits lists the waits of deployments that the patch does not cover. They may compete for the same data.
	otherWaits []dryrun.DataWait
	// scope is nil if the problems are already limited to a deployment that the user has named.
	scope *patchScope
	// addsEmergencyApprovals is set if the patch adds emergency_approvals.
	addsEmergencyApprovals bool
	// limitsReach is set if the patch may limit the reach of the previews in scope.folder.
	limitsReach bool
}

// printHint prints the job's command if a patch exists.
func (j *patchJob) printHint(ctx context.Context, out io.Writer) {
	if j.addSecondWriters() != nil || j.addRisks(ctx) != nil {
		return
	}
	if _, err := j.limit(ctx); err != nil {
		return
	}
	hasEdit := func(w dryrun.DataWait) bool { return slices.ContainsFunc(w.Remedies, status.IsEdit) }
	exists := slices.ContainsFunc(j.clusters, func(p patchProblems) bool {
		return len(p.risks) > 0 || slices.ContainsFunc(p.waits, hasEdit)
	})
	if !exists && j.tree != nil {
		steps, err := patchTrust(ctx, j.tree, j.clusters)
		exists = err == nil && len(steps) > 0
	}
	if j.scope != nil {
		j.printSecondWriters(out)
	}
	if exists {
		fmt.Fprintf(out, patchHint, j.command)
	}
}

// collectProblems completes the problems with those that need the clone, and limits them to the job's scope.
func (j *patchJob) collectProblems(ctx context.Context, notes io.Writer) error {
	for _, p := range j.clusters {
		if err := j.requireCommits(ctx, p.needs); err != nil {
			return err
		}
	}
	if err := j.addSecondWriters(); err != nil {
		return err
	}
	if err := j.addRisks(ctx); err != nil {
		return err
	}
	leftOut, err := j.limit(ctx)
	if err != nil {
		return err
	}
	for _, note := range leftOut {
		fmt.Fprintln(notes, note)
	}
	return nil
}

// run writes the patch to out, and everything else to notes.
func (j *patchJob) run(ctx context.Context, out, notes io.Writer) error {
	if err := j.collectProblems(ctx, notes); err != nil {
		return err
	}
	menu, err := newRemedyMenu(j.tree, j.clusters, j.otherWaits)
	if err != nil {
		return err
	}
	chosen, err := menu.choose(j.flags.choices)
	needsChoice := errors.Is(err, errNoChoice)
	if err != nil && !needsChoice {
		return err
	}
	// The privileges come first, so that no value from a node can lead to a grant.
	steps, err := patchTrust(ctx, j.tree, j.clusters)
	if err != nil {
		return err
	}
	if needsChoice {
		menu.print(notes)
		retry := "Run: " + j.command + " --choose NUMBER"
		if len(steps) == 0 || len(j.flags.choices) > 0 {
			return cli.WithHint(errNoChoice, retry)
		}
		chosen = nil
		steps = append(steps, "This patch edits only trust.yaml, because a problem above needs your choice. Apply it first.", retry)
	}
	if j.addsEmergencyApprovals {
		more, err := j.patchPolicy(ctx)
		if err != nil {
			return err
		}
		steps = append(steps, more...)
	}
	for _, option := range chosen {
		more, err := option.apply(j.tree)
		if err != nil {
			return err
		}
		steps = append(steps, more...)
	}
	subject := "Protect the data"
	if len(j.tree.changed()) == 0 && j.limitsReach { // the fix for another problem must not cut off previews
		subject = "Limit the reach of previews"
		if steps, err = patchReach(j.tree, j.scope.folder); err != nil {
			return err
		}
	}
	if len(j.tree.changed()) == 0 {
		menu.print(notes)
		return cli.WithHint(errors.New("no patch: JACO found nothing to edit in this clone"),
			"If you have applied a patch, commit and push it. For other problems, omit --patch.")
	}
	result, err := j.check(ctx, chosen)
	if err != nil {
		return err
	}
	if slices.Equal(j.tree.changed(), []string{trustFile}) {
		subject = "Update the trust policy"
	}
	if j.flags.signing.Sign {
		printSteps(notes, steps)
		return j.flags.sign(ctx, j.tree, subject)
	}
	if _, err := out.Write(j.tree.diff(ctx)); err != nil {
		return err
	}
	printSteps(notes, steps)
	if len(result.Restarts) > 0 { // the change that the patch releases may restart others
		result.Print(notes)
	}
	j.printNextCommands(notes, subject)
	return nil
}

func printSteps(notes io.Writer, steps []string) {
	for _, step := range steps {
		printWrapped(notes, "", step)
	}
}

// requireCommits is like patchTree.requireCommits, but first fetches if the clone does not have one of the commits.
func (j *patchJob) requireCommits(ctx context.Context, hashes []string) error {
	isMissing := func(hash string) bool {
		_, err := localgit.ResolveCommit(ctx, j.tree.dir, hash)
		return hash != "" && err != nil
	}
	if slices.ContainsFunc(hashes, isMissing) {
		j.flags.global.Fetcher.FetchUpstream(ctx, j.tree.dir)
	}
	return j.tree.requireCommits(ctx, hashes)
}

// patchPolicy adds emergency_approvals to trust.yaml, increases its version, and returns a description of each edit.
func (j *patchJob) patchPolicy(ctx context.Context) ([]string, error) {
	steps, err := patchEmergencyApprovals(j.tree)
	if err != nil || len(steps) == 0 {
		return nil, err
	}
	raised, err := raiseTrustVersion(ctx, j.tree, j.clusters[0].policy)
	return append(steps, raised...), err
}

// check returns an error if the patch changes more than the deployments of the chosen remedies, or the reach of previews.
func (j *patchJob) check(ctx context.Context, chosen []*remedyOption) (*worktree.Result, error) {
	return j.tree.check(ctx, &worktree.Cluster{Environments: j.clusters[0].environments}, func(e worktree.Effect) bool {
		limitsPreview := j.limitsReach && e.Before.IsPreview() && e.Folder == j.scope.folder
		return limitsPreview || slices.ContainsFunc(chosen, func(o *remedyOption) bool { return e.IsOf(o.unit) })
	})
}

func (j *patchJob) printNextCommands(notes io.Writer, subject string) {
	git, command := "git", j.command
	if !j.tree.isCurrentDirectory() { // git apply skips the files outside of its directory
		git += " -C " + status.ShellQuote(j.tree.dir)
	}
	for _, number := range j.flags.choices {
		command += fmt.Sprintf(" --choose %d", number)
	}
	fmt.Fprintf(notes, "\nApply the patch, unless you just have:\n  %s | %s apply\n", command, git)
	fmt.Fprintf(notes, "Then review, sign and push it:\n  %s\n", worktree.SignCommand(j.tree.dir, subject))
}
