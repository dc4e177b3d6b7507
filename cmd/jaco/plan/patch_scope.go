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
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// patchScope limits a patch to the user's own work, because anyone who can push can cause a problem whose fix grants a
// privilege. The user's work is the clone's difference from the upstream branch, and the last change of a unit on that
// branch if the user has signed it.
type patchScope struct {
	branch string // the deployed branch, or "" for the remote's default branch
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
		work, err := j.scope.findWork(ctx, &cli.Clone{Head: head, Dir: j.tree.dir}, j.tree, p.environments)
		if err != nil {
			return nil, err
		}
		leaveOut := func(unit, part string) {
			if note := j.scope.describeOmission(j.tree, unit, part, work.drafts[unit]); !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
		}
		p.foreignNeeds = map[string][]string{}
		for _, unit := range slices.Compact(slices.Sorted(slices.Values(p.refused))) {
			if draft, isDeployment := work.drafts[unit]; isDeployment {
				_, added := work.changeOf(ctx, draft)
				foreign := slices.DeleteFunc(p.grantable(draft), func(privilege string) bool { return slices.Contains(added, privilege) })
				if p.foreignNeeds[unit] = foreign; len(foreign) > 0 {
					leaveOut(unit, "the privilege "+strings.Join(foreign, ", ")+" for ")
				}
			}
		}
		if slices.Contains(p.refused, signing.TrustUnit) && !work.editsPolicy && work.ownCommit(ctx, trustFile, "keys").IsZero() {
			p.refused = slices.DeleteFunc(p.refused, func(unit string) bool { return unit == signing.TrustUnit })
			leaveOut(signing.TrustUnit, "")
		}
		isForeign := func(name string) bool {
			draft, isDeployment := work.drafts[name] // otherwise the menu reports the error
			if !isDeployment {
				return false
			}
			if changed, _ := work.changeOf(ctx, draft); changed {
				return false
			}
			leaveOut(name, "")
			return true
		}
		all := slices.Clone(p.waits)
		p.waits = slices.DeleteFunc(p.waits, func(w dryrun.DataWait) bool { return isForeign(w.Deployment) })
		p.risks = slices.DeleteFunc(p.risks, func(r openRisk) bool { return isForeign(r.unit.Name) })
		j.otherWaits = append(j.otherWaits, all...)
	}
	return notes, nil
}

// describeOmission returns the note for a unit, or a part of it, that is left out. The draft is zero for the trust policy.
func (s *patchScope) describeOmission(tree *patchTree, unit, part string, draft fleet.Draft) string {
	name, command := unit, statusPatchCommand(unit)
	if unit != signing.TrustUnit {
		name, command = draft.String(), statusPatchCommand(draft.String())
		if s.plan != nil {
			command = planPatchCommand([]string{tree.pathOf(draft.Path())}, *s.plan)
		}
	}
	return terminal.Sanitize("The patch leaves out "+part+name+", because that change is not yours. If you have checked it, run:") + "\n  " + terminal.Sanitize(command)
}

// userWork finds the changes that the user has made.
type userWork struct {
	repo         *cli.Clone
	environments []string
	fork         signing.Hash // the last commit that the clone shares with the upstream branch
	key          string       // the fingerprint of the user's signing key, or ""
	folder       string       // see patchScope

	tree             *fleet.Tree
	drafts, upstream map[string]fleet.Draft // in the working tree, and at the fork
	editsPolicy      bool                   // the trust files differ from those at the fork
}

func (s *patchScope) findWork(ctx context.Context, repo *cli.Clone, tree *patchTree, environments []string) (w *userWork, err error) {
	w = &userWork{repo: repo, environments: environments, fork: s.fork(ctx, repo), key: repo.ConfiguredKey(ctx), folder: s.folder}
	if w.tree, err = tree.open(); err != nil {
		return nil, err
	}
	if w.drafts, err = w.tree.Drafts(environments); err != nil {
		return nil, err
	}
	root, err := w.rootOf(ctx, w.fork.String())
	if err != nil { // the upstream branch lacks the fleet's directory
		w.editsPolicy = true
		return w, nil //nolint:nilerr // every file is new
	}
	if w.upstream, err = w.tree.With(repo, root).Drafts(environments); err != nil {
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
		repo.SetDeployed(s.branch)
		name = repo.TrackingRef(ctx, s.branch)
	}
	tip, err := repo.Branch(ctx, name)
	if err != nil {
		return repo.Commit
	}
	fork, _ := repo.MergeBase(ctx, tip.Commit, repo.Commit) // zero without a common history
	return cmp.Or(fork, repo.Commit)
}

// rootOf returns the tree of the fleet's directory in a revision.
func (w *userWork) rootOf(ctx context.Context, revision string) (signing.Hash, error) {
	return localgit.ReadID(ctx, w.repo.Dir, "rev-parse", "--verify", "--quiet", revision+":./")
}

// changeOf reports whether the user has changed or named a deployment, and returns the privileges that the user has added.
func (w *userWork) changeOf(ctx context.Context, draft fleet.Draft) (changed bool, added []string) {
	if draft.Folder == w.folder {
		return true, draft.Privileges()
	}
	compare := func(before, after fleet.Draft) {
		if before.Tree == after.Tree {
			return
		}
		var old []string
		if !before.Tree.IsZero() {
			old = before.Privileges()
		}
		changed = true
		added = append(added, slices.DeleteFunc(after.Privileges(), func(privilege string) bool { return slices.Contains(old, privilege) })...)
	}
	upstream := w.upstream[draft.Name]
	compare(upstream, draft)
	if commit := w.ownCommit(ctx, draft.Path()); !commit.IsZero() && !upstream.Tree.IsZero() {
		root, _ := w.rootOf(ctx, commit.String()+"^") // zero for the first commit
		if earlier, err := w.tree.With(w.repo, root).Drafts(w.environments); err == nil {
			compare(earlier[draft.Name], upstream)
		}
	}
	return changed, added
}

// ownCommit returns the last commit of the upstream branch that changes one of the paths, if the user has signed it and it is
// not a merge. Otherwise it returns zero.
func (w *userWork) ownCommit(ctx context.Context, paths ...string) signing.Hash {
	id, err := localgit.ReadID(ctx, w.repo.Dir, append([]string{"rev-list", "--max-count=1", "--first-parent", w.fork.String(), "--"}, paths...)...)
	if err != nil {
		return signing.Hash{}
	}
	commit, err := signing.ReadCommit(w.repo, id)
	if err != nil || len(commit.Parents) > 1 {
		return signing.Hash{}
	}
	if approval, err := w.tree.Written.SignerOf(commit, time.Now()); err != nil || approval.Key != w.key {
		return signing.Hash{}
	}
	return id
}
