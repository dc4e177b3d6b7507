package plan

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/scheduler/preview"
	"github.com/jaco-sh/jaco/signing"
)

// patchScope limits a patch to the user's own work, because anyone who can push can cause a problem whose fix grants a
// privilege. The user's work is each unit that the clone has changed since the upstream branch, or whose last change on
// that branch the user has signed.
type patchScope struct {
	branch string // the deployed branch, or "" for origin's default branch
	folder string // a folder of deployments/ that the user has named, or ""
	// plan holds the flags of `jaco status plan`, whose --base replaces the branch. It is nil for `jaco status`.
	plan *Options
}

// namedFolder returns the folder of deployments/ that contains dir, or "". The parameter root is the result of cli.FleetRoot.
func namedFolder(root, dir string) string {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	below, found := strings.CutPrefix(filepath.ToSlash(dir), filepath.ToSlash(root)+"/deployments/")
	if err != nil || !found {
		return ""
	}
	folder, _, _ := strings.Cut(below, "/")
	return folder
}

// limit removes the problems that are outside of the job's scope. It returns a note for each unit that it leaves out.
func (j *patchJob) limit(ctx context.Context) (notes []string, err error) {
	if j.scope == nil {
		return nil, nil
	}
	head, err := localgit.OpenHead(ctx, j.tree.dir)
	if errors.Is(err, localgit.ErrNoHead) { // every file is new
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, head.Close()) }()
	for i := range j.clusters {
		p := &j.clusters[i]
		if len(p.refused)+len(p.waits) == 0 {
			continue
		}
		work, err := j.scope.findWork(ctx, &cli.Clone{Head: head, Dir: j.tree.dir}, j.tree, p)
		if err != nil {
			return nil, err
		}
		isForeign := func(unit string, hasFix bool) bool {
			if work.isOwn(unit) {
				return false
			}
			if note := j.scope.describeOmission(j.tree, unit, work.drafts[unit]); hasFix && !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
			return true
		}
		p.refused = slices.DeleteFunc(p.refused, func(unit string) bool {
			draft, isDeployment := work.drafts[unit]
			return isForeign(unit, unit == signing.TrustUnit || isDeployment && len(p.grantable(draft)) > 0)
		})
		all := slices.Clone(p.waits)
		p.waits = slices.DeleteFunc(p.waits, func(w preview.DataWait) bool {
			_, isDeployment := work.drafts[w.Deployment] // otherwise the menu reports the error
			return isDeployment && isForeign(w.Deployment, true)
		})
		j.otherWaits = append(j.otherWaits, all...)
	}
	return notes, nil
}

// describeOmission returns the note for a unit that is left out. The draft is zero for the trust policy.
func (s *patchScope) describeOmission(tree *patchTree, unit string, draft fleet.Draft) string {
	name, command := unit, statusPatchCommand(unit)
	if unit != signing.TrustUnit {
		name, command = draft.String(), statusPatchCommand(draft.String())
		if s.plan != nil {
			command = planPatchCommand([]string{tree.pathOf(draft.Path())}, *s.plan)
		}
	}
	return terminal.Sanitize("The patch leaves out "+name+", which you have not changed. If you have checked it, run:") + "\n  " + terminal.Sanitize(command)
}

// userWork finds the units that the user has changed.
type userWork struct {
	repo    *cli.Clone
	request signing.CompareRequest // its head is the last commit that the clone shares with the upstream branch
	policy  signing.Hash           // the commit of the policy in force, or zero
	key     string                 // the fingerprint of the user's signing key, or ""
	folder  string                 // see patchScope

	tree             *fleet.Tree
	drafts, upstream map[string]fleet.Draft
	editsPolicy      bool
}

func (s *patchScope) findWork(ctx context.Context, repo *cli.Clone, tree *patchTree, p *patchProblems) (w *userWork, err error) {
	w = &userWork{repo: repo, key: repo.ConfiguredKey(ctx), folder: s.folder}
	w.request = signing.CompareRequest{Environments: p.environments, Head: s.fork(ctx, repo)}
	w.policy, _ = signing.ParseHash(p.policy) // zero before the first commit
	if w.tree, err = tree.open(); err != nil {
		return nil, err
	}
	if w.drafts, err = w.tree.Drafts(p.environments); err != nil {
		return nil, err
	}
	root, err := localgit.ReadID(ctx, repo.Dir, "rev-parse", "--verify", "--quiet", w.request.Head.String()+":./")
	if err != nil { // the upstream branch lacks the fleet's directory
		w.editsPolicy = true
		return w, nil //nolint:nilerr // every file is new
	}
	if w.upstream, err = w.tree.With(repo, root).Drafts(p.environments); err != nil {
		return nil, err
	}
	w.editsPolicy, err = trustFilesDiffer(ctx, tree, root)
	return w, err
}

// fork returns the last commit that HEAD shares with the upstream branch, or HEAD if the clone has no such branch.
func (s *patchScope) fork(ctx context.Context, repo *cli.Clone) signing.Hash {
	name := ""
	if s.plan != nil && s.plan.base != "" {
		name = s.plan.base
	} else if s.branch != "" {
		name = "refs/remotes/origin/" + s.branch
	}
	tip, err := repo.Branch(ctx, name)
	if err != nil {
		return repo.Commit
	}
	fork, _ := repo.MergeBase(ctx, tip.Commit, repo.Commit) // zero without a common history
	return cmp.Or(fork, repo.Commit)
}

func (w *userWork) isOwn(unit string) bool {
	request := w.request
	request.Unit = unit
	draft, isDeployment := w.drafts[unit]
	switch {
	case unit == signing.TrustUnit && w.editsPolicy:
		return true
	case unit == signing.TrustUnit:
		request.Base = w.policy
	case !isDeployment:
		return false
	case draft.Folder == w.folder, draft.Tree != w.upstream[unit].Tree:
		return true
	}
	return w.key != "" && w.key == fleet.LastSigningKey(w.repo, w.tree.Written, request, time.Now())
}
