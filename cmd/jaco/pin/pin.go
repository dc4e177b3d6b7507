// Package pin implements "jaco bootstrap images --pin". It adds a digest to the images in the user's clone, so that the
// signature of the next commit covers the code that runs.
package pin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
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
	// Status returns the status of the cluster. It is not called with Newest.
	Status func(context.Context) (*status.Status, error)
}

// Run pins the images, and prints the result. If an image cannot be resolved, it still pins the others, and returns an error.
func Run(ctx context.Context, o Options, out io.Writer) error {
	root, err := cli.FleetRoot(o.Dir)
	if err != nil {
		return err
	}
	files, err := cli.ReadTree(ctx, root)
	if err != nil {
		return err
	}
	f, sites, err := openFolder(files, o.Target)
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
	changes := f.changes()
	if !o.DryRun {
		if err := cli.WriteChanges(root, changes); err != nil {
			return err
		}
	}
	return report(out, results, changes, o.DryRun)
}

// result is the outcome for one site.
type result struct {
	*site
	choice
	changed bool
	err     error // a skipped error is no failure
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
	r.changed = r.err == nil
	return r
}

func report(out io.Writer, results []result, changes []cli.FileChange, dryRun bool) error {
	t := terminal.NewTable(out, "SERVICE", "IMAGE", "DIGEST", "SOURCE")
	var replaced []string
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
		case r.changed:
			replaced = append(replaced, r.name())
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
		fmt.Fprintln(out, terminal.Sanitize("The commit replaces "+cluster.ListNames(slices.Compact(replaced))+" once."))
	}
	return errors.Join(failures...)
}
