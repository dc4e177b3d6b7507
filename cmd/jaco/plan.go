package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
)

// planFlags holds the flags that select how a plan is computed.
type planFlags struct {
	offline      bool
	environments []string
	base         string
}

func newPlan(global *globalFlags, flags *statusFlags) *cobra.Command {
	var how planFlags
	var config string
	var exitCode bool
	var patch patchFlags
	cmd := &cobra.Command{
		Use:   "plan [DIR]",
		Short: "Preview what a commit of the working tree would change",
		Long: `Compare the files of the fleet repository, committed or not, with the accepted
commit. Show who must approve, what would change, and what would be refused.
The exit code is 4 if anything would be refused, or could never run.

DIR is any directory in the repository. The default is the current directory.
The plan assumes that every image exists and every container starts. It hides
plaintext that looks like a password. That is a guess, so encrypt every secret.

With --offline, no cluster is needed. The files are checked against the
trust.yaml at git HEAD. If HEAD has none, the working tree's trust.yaml applies.
With --base, they are compared with that commit instead, and the signatures of
the commits since then are verified. In CI, check out the full history. An
offline plan cannot check the recipients of secrets.

With a cluster or --base, the plan also verifies the merge of HEAD into the
branch. It shows the approvals that count, the tags that do not, and who must
still sign. Missing approvals do not change the exit code.

The plan covers the cluster's environments. With --offline, it covers all
environments that trust.yaml declares, unless you pass --environment.

With --patch, print only the edit that fixes a missing privilege, a forgotten
policy version or a wait for data. If the remedy is a choice, list the options.`,
		Example: "  jaco status plan\n  jaco status plan --patch | git apply",
		Args:    usageArgs(cobra.MaximumNArgs(1)),
		PreRunE: validOutput(&flags.output),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(how.environments) > 0 && !how.offline {
				return usagef("--environment requires --offline: a cluster plans its own environments")
			}
			if cmd.Flags().Changed("base") && (!how.offline || how.base == "") {
				return usagef("--base requires --offline and a commit")
			}
			if patch.requested() {
				if err := patch.check(cmd); err != nil {
					return err
				}
			}
			dir, err := fleetRoot(append(args, ".")[0])
			if err != nil {
				return err
			}
			files, err := readTree(cmd.Context(), dir)
			if err != nil {
				return err
			}
			if config != "" {
				return showConfig(cmd.OutOrStdout(), files, config)
			}
			plan, err := computePlan(cmd.Context(), global, dir, files, how)
			if err != nil {
				return err
			}
			job := patchJob{tree: newPatchTree(dir, files), command: planPatchCommand(args, how), choices: patch.choices}
			if patch.enabled {
				if job.clusters, err = planProblems(cmd.Context(), global, job.tree, how, plan.Plan); err != nil {
					return err
				}
				return job.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			outcome := refusedError(plan.Plan)
			if outcome == nil && exitCode && len(plan.Units)+len(plan.Deployments) > 0 {
				outcome = &exitCodeError{exitNotConverged, errors.New("the cluster has not accepted these changes")}
			}
			if encoded, err := encodeOutput(cmd.OutOrStdout(), flags.output, plan); encoded || err != nil {
				return errors.Join(err, outcome)
			}
			err = renderPlan(cmd.OutOrStdout(), plan.Plan, flags.output == "wide")
			plan.renderApprovals(cmd.OutOrStdout())
			if len(plan.Refused)+len(plan.Warnings) > 0 {
				job.clusters, _ = planProblems(cmd.Context(), global, job.tree, how, plan.Plan) // the hint is optional
				job.printHint(cmd.Context(), cmd.OutOrStdout())
			}
			return errors.Join(err, outcome)
		},
	}
	patch.addTo(cmd)
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 3 if there are changes")
	cmd.Flags().BoolVar(&how.offline, "offline", false, "check only syntax and trust policy, without a cluster")
	cmd.Flags().StringVar(&how.base, "base", "", "with --offline, compare with this `commit`, and verify the signatures since then")
	cmd.Flags().StringVar(&config, "config", "", "only print the merged configuration of this `deployment`, such as shop@prod")
	cmd.Flags().StringArrayVar(&how.environments, "environment", nil, "with --offline, plan for a cluster with this environment `name` (repeatable)")
	return cmd
}

// computePlan returns the plan for the files of the clone in dir.
func computePlan(ctx context.Context, global *globalFlags, dir string, files []preview.File, how planFlags) (_ *clonePlan, err error) {
	var plan *preview.Plan
	if how.offline {
		plan, err = planOffline(ctx, dir, files, how.environments, how.base)
	} else {
		plan, files, err = planOnlineOrMerge(ctx, global, dir, files)
	}
	if err != nil {
		return nil, err
	}
	plan.Warn(status.CodeIgnoredSetting, unreadFiles(ctx, dir, files, plan)...)
	detailed := &clonePlan{Plan: plan}
	err = detailed.addCloneDetails(ctx, global, dir, how)
	plan.SetWarnings(plan.CodedWarnings()) // puts both lists in the same order
	return detailed, err
}

// refusedError returns an error with the exit code exitVerification if the cluster would refuse any
// part of the planned commit. Otherwise it returns nil.
func refusedError(plan *preview.Plan) error {
	switch n := len(plan.Refused); {
	case n == 0:
		return nil
	case plan.RefusedWhole:
		return &exitCodeError{exitVerification, errors.New("the whole commit would be refused")}
	case n == 1:
		return &exitCodeError{exitVerification, errors.New("the plan found 1 error")}
	default:
		return &exitCodeError{exitVerification, fmt.Errorf("the plan found %d errors", n)}
	}
}

// planOnlineOrMerge returns the cluster's plan, and the files that it is for. See readMerge for the case of a merge.
func planOnlineOrMerge(ctx context.Context, global *globalFlags, dir string, files []preview.File) (*preview.Plan, []preview.File, error) {
	plan, err := planOnline(ctx, global, files)
	if err != nil {
		return nil, nil, err
	}
	merged, err := readMerge(ctx, dir, plan.Against)
	if err != nil || merged == nil {
		return plan, files, err
	}
	if plan, err = planOnline(ctx, global, merged); err != nil {
		return nil, nil, err
	}
	plan.Warn(status.CodePlanIncomplete, fmt.Sprintf("HEAD lacks the accepted commit %s, so this plan is for the merge of both", plan.Against.Short()))
	return plan, merged, nil
}

func planOnline(ctx context.Context, global *globalFlags, files []preview.File) (plan *preview.Plan, err error) {
	sent := make([]rpc.PlanFile, len(files))
	for i, f := range files {
		sent[i] = rpc.PlanFile{Path: f.Path, Mode: string(f.Mode), Data: f.Data}
	}
	err = withClient(global, func(client *rpc.Client) error {
		data, err := client.Plan(ctx, sent)
		if err != nil {
			return err
		}
		plan = new(preview.Plan)
		if err := json.Unmarshal(data, plan); err != nil {
			return fmt.Errorf("decode plan: %w", err)
		}
		return nil
	})
	return plan, err
}

// planOffline computes a plan without a cluster. It uses the trust policy of the commit base, if given, or of
// HEAD. If HEAD has no valid trust policy, it uses the trust policy among the given files.
func planOffline(ctx context.Context, dir string, files []preview.File, environments []string, base string) (plan *preview.Plan, err error) {
	tree, err := preview.NewTree(files)
	if err != nil {
		return nil, err
	}
	in := preview.Input{Tree: tree, Environments: environments, Now: time.Now()}
	head, err := localgit.OpenHead(ctx, dir)
	if errors.Is(err, localgit.ErrNoHead) && base == "" {
		return planFirstCommit(ctx, in, "there is no git commit to compare with")
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, head.Close()) }()
	if base != "" {
		return planSince(ctx, &reviewClone{Head: head, dir: dir}, in, base)
	}
	if in.Trust, err = signing.LoadTreeTrust(head, head.Tree); err != nil {
		return planFirstCommit(ctx, in, "the HEAD commit has no valid trust.yaml")
	}
	in.Accepted, in.Against, in.Base = head, head.Commit, head.Tree
	return preview.ComputeOffline(ctx, in)
}

// planSince computes an offline plan of the changes since HEAD forked from a commit, under that commit's trust policy.
func planSince(ctx context.Context, repo *reviewClone, in preview.Input, base string) (*preview.Plan, error) {
	tip, err := repo.branch(ctx, base)
	if err != nil {
		return nil, err
	}
	fork, _, err := repo.fork(ctx, tip, "HEAD")
	if err != nil {
		return nil, err
	}
	policy, err := usablePolicy(ctx, repo, tip.commit)
	if err == nil {
		in.Trust, err = policy.Trust(repo)
	}
	if err != nil {
		return nil, fmt.Errorf("--base: read trust.yaml in commit %s: %w", tip.commit.Short(), err)
	}
	commit, err := signing.ReadCommit(repo, fork)
	if err != nil {
		return nil, err
	}
	in.Accepted, in.Against, in.Base = repo, fork, commit.Tree
	return preview.ComputeOffline(ctx, in)
}

// planFirstCommit computes an offline plan in which all files are new, under the working tree's
// trust policy. The parameter why explains the lack of a commit to compare with.
func planFirstCommit(ctx context.Context, in preview.Input, why string) (plan *preview.Plan, err error) {
	if in.Trust, err = signing.LoadTreeTrust(in.Tree, in.Tree.Root); err != nil {
		return nil, &exitCodeError{exitVerification, err}
	}
	if plan, err = preview.ComputeOffline(ctx, in); err == nil {
		plan.Warn(status.CodePlanIncomplete, why+", so all files count as new and the trust.yaml in this directory applies")
	}
	return plan, err
}

// fleetPaths returns the top-level paths that affect a cluster.
func fleetPaths() []string {
	return []string{"cluster.yaml", "cluster.yml", "clusters", "deployments", "keys", "trust.yaml"}
}

// readTree reads the files in dir that affect a cluster.
func readTree(ctx context.Context, dir string) ([]preview.File, error) {
	t := treeReader{dir: dir}
	tops := fleetPaths()
	staged, err := t.readStaged(ctx, tops)
	if err == nil && !staged {
		err = t.walk(tops...)
	}
	if err != nil {
		return nil, fmt.Errorf("plan %s: %w", dir, err)
	}
	if len(t.files) == 0 {
		return nil, withHint(fmt.Errorf("directory %s contains neither trust.yaml nor deployments/", dir),
			"Run the command in the fleet repository, or pass its path. To convert Compose stacks, run jaco bootstrap import.")
	}
	return t.files, nil
}

type treeReader struct {
	dir    string
	files  []preview.File
	limits preview.Limits
}

// walk reads the files below the given paths as they are on disk.
func (t *treeReader) walk(paths ...string) error {
	for _, path := range paths {
		err := filepath.WalkDir(filepath.Join(t.dir, path), t.visit)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (t *treeReader) visit(path string, entry fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	name, err := filepath.Rel(t.dir, path)
	if err != nil {
		return err
	}
	f := preview.File{Path: filepath.ToSlash(name), Mode: preview.Plain}
	switch {
	case entry.Name() == ".git" && entry.IsDir():
		return filepath.SkipDir
	case entry.Name() == ".git" || entry.IsDir() || !preview.Relevant(f.Path): // a worktree's .git is a file
		return nil
	case entry.Type()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		if err != nil {
			return err
		}
		f.Mode, f.Data = preview.Symlink, []byte(filepath.ToSlash(target))
		t.files = append(t.files, f)
		return t.limits.Add(f.Path, int64(len(target)))
	case !entry.Type().IsRegular():
		return fmt.Errorf("%s is not a regular file, directory or symbolic link", f.Path)
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	if err := t.limits.Add(f.Path, info.Size()); err != nil {
		return err
	}
	if info.Mode()&0o100 != 0 {
		f.Mode = preview.Executable
	}
	// Read no more than the size that was counted against the limits, in case the file grows.
	if f.Data, err = readLimited(path, info.Size()); err != nil {
		return err
	}
	t.files = append(t.files, f)
	return nil
}

// fleetRoot returns the root directory of the fleet repository that contains dir. The root is the
// nearest directory that has trust.yaml or deployments/. A deployment's own files may have those
// names too, so a directory below the deployments/ of another root is never the root. The search
// ends at the top of a git working tree. If it finds nothing, fleetRoot returns dir.
func fleetRoot(dir string) (string, error) {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		err = errors.New("not a directory")
	}
	if err != nil {
		return "", fmt.Errorf("plan %s: %w", dir, err)
	}
	current, err := filepath.Abs(dir)
	if err == nil {
		current, err = filepath.EvalSymlinks(current)
	}
	if err != nil {
		return "", fmt.Errorf("plan %s: %w", dir, err)
	}
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(current, name))
		return err == nil
	}
	root, child := "", ""
	for {
		if root == "" && (has("trust.yaml") || has("deployments")) || child == "deployments" && has("trust.yaml") {
			root = current
		}
		parent := filepath.Dir(current)
		if has(".git") || parent == current {
			break
		}
		current, child = parent, filepath.Base(current)
	}
	return cmp.Or(root, dir), nil
}
