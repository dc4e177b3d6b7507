package worktree

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// Edit is a set of changes, with the effects that the user has asked for.
type Edit struct {
	Changes []cli.FileChange
	// Needs lists the files that the printed steps create, which git must not ignore either.
	Needs []string
	// Allows reports whether an effect is within the command's scope. If it is nil, no service may change.
	Allows func(Effect) bool
	// Advice tells the user what to do if an effect is not allowed.
	Advice string
	// Cluster is nil if the command has asked no node.
	Cluster *Cluster
}

// Result describes a checked edit.
type Result struct {
	// Restarts lists the services whose replicas are replaced, such as shop@prod/web.
	Restarts []string
	// Deployments lists the existing deployments whose files change.
	Deployments []Deployment
	broken      []Effect
}

// Apply is like Check, and then writes all of the changes or none.
func (t *Tree) Apply(ctx context.Context, e Edit) (*Result, error) {
	result, err := t.Check(ctx, e)
	if err != nil {
		return nil, err
	}
	return result, cli.WriteChanges(t.Dir, e.Changes)
}

// Check returns the effects of an edit. It returns an error if the edit does not allow one of them, or if a commit would
// lack one of its files.
func (t *Tree) Check(ctx context.Context, e Edit) (*Result, error) {
	needed := slices.Clone(e.Needs)
	for _, c := range e.Changes {
		if !c.Remove {
			needed = append(needed, c.Path)
		}
	}
	if err := t.CheckNotIgnored(ctx, needed); err != nil {
		return nil, err
	}
	if t.Unreadable != nil {
		return &Result{Deployments: []Deployment{{Name: "each deployment with an edited file"}}}, nil
	}
	deployments, err := changedDeployments(t.Files, t.with(e.Changes), e.Cluster)
	if err != nil {
		return nil, err
	}
	result := &Result{Deployments: deployments}
	var refused []string
	for i := range deployments {
		for _, effect := range deployments[i].effects() {
			if e.Allows == nil || !e.Allows(effect) {
				refused = append(refused, "\n  "+terminal.Sanitize(effect.String()))
			} else if effect.Kind == Broken {
				result.broken = append(result.broken, effect)
			}
		}
		result.Restarts = append(result.Restarts, deployments[i].restarts()...)
	}
	if len(refused) > 0 {
		return nil, cli.WithHint(errors.New("nothing was changed, because the edit would have these other effects:"+strings.Join(refused, "")), e.Advice)
	}
	return result, nil
}

// Unknown lists the deployments whose restarts are unknown, because their files are invalid before or after the edit.
func (r *Result) Unknown() (names []string) {
	for i := range r.Deployments {
		if d := &r.Deployments[i]; d.Before == nil || d.After == nil {
			names = append(names, d.Name)
		}
	}
	return names
}

// Print prints which services restart.
func (r *Result) Print(out io.Writer) {
	for _, effect := range r.broken {
		fmt.Fprintln(out, "Warning:", terminal.Sanitize(effect.String()))
	}
	unknown := r.Unknown()
	if len(r.Restarts) > 0 {
		terminal.Println(out, "Once you push it, these services restart: "+terminal.Sanitize(strings.Join(r.Restarts, ", ")), "  ")
	} else if len(unknown) == 0 {
		fmt.Fprintln(out, "No service restarts.")
	}
	if len(unknown) > 0 {
		fmt.Fprintf(out, "Once your edits are complete, check %s with `jaco status plan`.\n", terminal.Sanitize(strings.Join(unknown, ", ")))
	}
}

// PrintRollbacks warns about each edited deployment that is rolled back, because its files have changes that do not run.
func (r *Result) PrintRollbacks(out io.Writer, st *status.Status) {
	for _, edited := range r.Deployments {
		unit := signing.UnitName(st.Cluster.Environments, edited.Folder, edited.Environment)
		isRolledBack := func(d status.Deployment) bool { return d.Name == unit && d.Outcome.IsRolledBack() }
		if slices.ContainsFunc(st.Deployments, isRolledBack) {
			fmt.Fprintf(out, "Warning: %s is rolled back, and this edit can deploy the withdrawn change again.\n"+
				"Undo that change with `git revert` in the same push, and check with `jaco status plan`.\n",
				terminal.Sanitize(edited.Name))
		}
	}
}
