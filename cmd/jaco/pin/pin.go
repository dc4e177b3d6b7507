// Package pin implements "jaco bootstrap images --pin". It adds a digest to the images in the user's clone, so that the
// signature of the next commit covers the code that runs.
package pin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/signing"
)

// Registry resolves tags to digests; see images.Registry.
type Registry interface {
	Digest(ctx context.Context, image, tagOrDigest string) (string, error)
}

// Options holds the inputs of Run.
type Options struct {
	Dir    string // a directory of the clone
	Target string // DEPLOYMENT[@ENVIRONMENT][/SERVICE]
	// Newest selects the images that the tags point to now, instead of the images that run.
	Newest   bool
	DryRun   bool
	Registry Registry
	// Status returns the status of the cluster. With Newest, it may fail.
	Status func(context.Context) (*status.Status, error)
}

// Run pins the images, and prints the result. If an image cannot be resolved, it still pins the others, and returns an error.
func Run(ctx context.Context, o Options, out io.Writer) error {
	root, err := cli.FleetRoot(o.Dir)
	if err != nil {
		return err
	}
	tree, err := worktree.Open(ctx, root)
	if err != nil {
		return err
	}
	f, sites, err := openFolder(tree, o.Target)
	if err != nil {
		return err
	}
	c := chooser{registry: o.Registry, newest: o.Newest}
	if !o.Newest {
		if c.status, err = o.Status(ctx); err != nil {
			return cli.WithHint(fmt.Errorf("cannot find out which images run: %w", err),
				"To pin the images that the tags point to now, add --newest. That can update a database.")
		}
	}
	results := make([]result, len(sites))
	for i := range sites {
		results[i] = pinSite(ctx, f, &sites[i], &c)
	}
	apply := tree.Apply
	if o.DryRun {
		apply = tree.Check
	}
	st := c.status
	if st == nil {
		st = o.optionalStatus(ctx)
	}
	edit := o.edit(st, tree.FolderChanges(f.prefix, f.files))
	effects, err := apply(ctx, edit)
	if err != nil {
		return err
	}
	err = report(out, results, edit.Changes, o.DryRun)
	if len(edit.Changes) > 0 {
		effects.Print(out)
	}
	if st != nil {
		effects.PrintRollbacks(out, st)
	}
	return err
}

// optionalStatus returns the status of the cluster, or nil if no node answers soon.
func (o Options) optionalStatus(ctx context.Context) *status.Status {
	ctx, cancel := context.WithTimeout(ctx, cli.NodeTimeout)
	defer cancel()
	st, _ := o.Status(ctx)
	return st
}

// edit returns an edit that may change only the environment that the target names. Within it, folder.write has checked
// each service. The status may be nil.
func (o Options) edit(st *status.Status, changes []cli.FileChange) worktree.Edit {
	deployment, _, _ := strings.Cut(o.Target, "/")
	folder, environment := signing.SplitQualifiedName(deployment)
	command := "jaco bootstrap images --pin " + status.ShellQuote(folder+strings.TrimPrefix(o.Target, deployment))
	if o.Newest {
		command += " --newest"
	}
	e := worktree.Edit{
		Changes: changes,
		Advice: "To pin only " + environment + ", first set the image in its own override file.\n" +
			"To pin the shared image in all environments, run: " + command,
	}
	var first string // the environment of a folder without environments, if it is known
	if st != nil && len(st.Cluster.Environments) > 0 {
		e.Cluster = &worktree.Cluster{Environments: st.Cluster.Environments}
		first = st.Cluster.Environments[0]
	}
	e.Allows = func(effect worktree.Effect) bool {
		return environment == "" || environment == cmp.Or(effect.Environment, first)
	}
	return e
}

// result is the outcome for one site.
type result struct {
	*site
	choice
	err error // a skipped error is no failure
}

// skipped is the reason why an image cannot be pinned by this command.
type skipped struct{ error }

func pinSite(ctx context.Context, f *folder, s *site, c *chooser) result {
	r := result{site: s}
	if r.err = f.checkEditable(s); r.err != nil {
		return r
	}
	if r.choice, r.err = c.choose(ctx, s); r.err != nil || r.digest == s.pinned() {
		return r
	}
	r.err = f.write(s, r.digest)
	return r
}

func report(out io.Writer, results []result, changes []cli.FileChange, dryRun bool) error {
	t := terminal.NewTable(out, "SERVICE", "IMAGE", "DIGEST", "SOURCE")
	var failures []error
	for _, r := range results {
		digest, source := status.ShortDigest(r.digest), r.source
		if r.replaces != "" && r.replaces != r.digest {
			digest = status.ShortDigest(r.replaces) + " → " + digest
		}
		switch _, isSkipped := errors.AsType[skipped](r.err); {
		case isSkipped:
			digest, source = "", "skipped: "+r.err.Error()
		case r.err != nil:
			digest, source, failures = "", "failed", append(failures, fmt.Errorf("cannot pin %s: %w", r.name(), r.err))
		}
		t.Add(terminal.TextCell(r.name()), terminal.TextCell(r.tagged()), terminal.TextCell(digest), t.Reason(r.name(), source))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	var paths []string
	for _, change := range changes {
		paths = append(paths, change.Path)
	}
	switch {
	case len(paths) == 0:
		fmt.Fprintln(out, "No file was changed.")
	case dryRun:
		fmt.Fprintln(out, terminal.Sanitize("Dry run: would edit "+strings.Join(paths, ", ")+"."))
	default:
		fmt.Fprintln(out, terminal.Sanitize("Edited "+strings.Join(paths, ", ")+"."))
	}
	return errors.Join(failures...)
}
