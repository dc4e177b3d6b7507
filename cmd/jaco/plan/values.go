package plan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// addOldValues replaces the values that a node has withheld from a plan with those in the clone. A value stays
// withheld if the clone does not have its commit.
func addOldValues(head *localgit.Head, plan *dryrun.Plan) {
	revisions := fleet.Cluster{Source: head, Environments: plan.Environments}
	for i := range plan.Deployments {
		d := &plan.Deployments[i]
		if d.Base.IsZero() {
			continue
		}
		running, err := revisions.Running(d.Name, d.Base.String())
		if err != nil {
			continue
		}
		if old, err := running.Compile(); err == nil {
			d.RevealOldValues(old)
		}
	}
}

// showConfig prints the merged configuration of a deployment in the working tree. The name may include an environment.
func showConfig(out io.Writer, files []dryrun.File, name string) error {
	tree, err := cli.OpenFiles(files)
	if err != nil {
		return err
	}
	folder, environment := signing.SplitQualifiedName(name)
	if environment != "" && !tree.Written.Declares(environment) {
		return cli.Usagef("--config: trust.yaml does not declare the environment %s", environment)
	}
	var pinned []string
	if environment != "" {
		pinned = []string{environment}
	}
	drafts, err := tree.Drafts(pinned)
	if err != nil {
		return err
	}
	draft, found := drafts[folder]
	if !found {
		return cli.WithHint(fmt.Errorf("--config: the working tree has no deployment %s", name), "For a folder with environments, write DEPLOYMENT@ENVIRONMENT.")
	}
	config, err := draft.Config()
	if err != nil {
		return &cli.ExitCodeError{Code: cli.ExitVerification, Err: err}
	}
	_, err = out.Write(config)
	return err
}

// addCloneDetails adds the details that only the clone has: withheld values, the commits' signatures, and the approvals
// after a merge. With --base, a signature that cannot be verified is an error.
func (p *Result) addCloneDetails(ctx context.Context, global *cli.Flags, dir string, how Options) (err error) {
	head, err := localgit.OpenHead(ctx, dir)
	if errors.Is(err, localgit.ErrNoHead) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, head.Close()) }()
	addOldValues(head, p.Plan)
	repo, strict := &cli.Clone{Head: head, Dir: dir}, how.base != ""
	if !p.Offline || strict {
		top, err := localgit.ReadID(ctx, dir, "rev-parse", "HEAD^{tree}")
		if err != nil {
			return err
		}
		if isRepositoryRoot := top == head.Tree; isRepositoryRoot && !p.Against.IsZero() {
			var node *rpc.Position
			if !how.Offline {
				if node, err = cli.NodePosition(ctx, global); err != nil {
					return err
				}
			}
			verifyCommits(ctx, repo, node, p.Plan, strict)
			if err := p.addApprovals(ctx, repo, node, how); err != nil {
				p.Warn(status.CodePlanIncomplete, "the approvals after a merge are unknown: "+err.Error())
			}
		}
	}
	branch, _ := repo.Output(ctx, "branch", "--show-current") // empty for a detached HEAD
	if len(p.Proposers) > 0 && len(p.Approvals) == 0 && branch != cmp.Or(p.Branch, "main") {
		p.Warn(status.CodeAwaitingApproval, "a squash merge by "+strings.Join(p.Proposers, " or ")+" does not approve these changes\n"+
			"To approve them before the merge, run this on the pull request's head: jaco audit review --head HEAD --sign")
	}
	return nil
}
