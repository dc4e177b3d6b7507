package audit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// clone holds the commits and approval tags of a local clone of the fleet repository.
type clone struct {
	dir           string
	branchCommits map[string]bool   // commits reachable from the branch
	tags          map[string]string // object IDs by tag name, without "refs/tags/"
}

// readClone runs git to read a clone's approval tags and the commits of the given branch. The
// commits come from both the local branch and its remote-tracking branch.
func readClone(ctx context.Context, dir, branch string) (*clone, error) {
	c := &clone{dir: dir, branchCommits: map[string]bool{}, tags: map[string]string{}}
	var refs []string
	for _, ref := range []string{"refs/remotes/" + localgit.RemoteOf(ctx, dir, branch) + "/" + branch,
		"refs/heads/" + branch} {
		if _, err := localgit.Output(ctx, c.dir, "rev-parse", "--verify", "--quiet", "--end-of-options", ref+"^{commit}"); err == nil {
			refs = append(refs, ref)
		}
	}
	if len(refs) == 0 {
		if _, err := localgit.Output(ctx, c.dir, "rev-parse", "--git-dir"); err != nil {
			return nil, fmt.Errorf("--repo %s: %w", dir, err)
		}
		return nil, cli.WithHint(fmt.Errorf("--repo %s: the clone has no branch %s", dir, branch), "Run `git fetch` in the clone.")
	}
	chain, err := localgit.Output(ctx, c.dir, append([]string{"rev-list", "--end-of-options"}, refs...)...)
	if err != nil {
		return nil, fmt.Errorf("--repo %s: %w", dir, err)
	}
	for id := range strings.FieldsSeq(chain) {
		c.branchCommits[id] = true
	}
	tags, err := localgit.Output(ctx, c.dir, "for-each-ref", "--format=%(objectname) %(refname:lstrip=2)", "refs/tags/approve/")
	if err != nil {
		return nil, fmt.Errorf("--repo %s: %w", dir, err)
	}
	for line := range strings.Lines(tags) {
		id, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		c.tags[name] = id
	}
	return c, nil
}

// compare checks that the clone contains the commits and tags that an audit log reports as
// accepted. It returns the mismatches. A tag that is merely missing from the clone yields a warning
// instead.
func (c *clone) compare(ctx context.Context, report *proof.BundleReport, claims *claimList) (mismatches, warnings []string, err error) {
	onBranch := func(what string, id signing.Hash) {
		if c.branchCommits[id.String()] {
			return
		}
		if _, err := localgit.Output(ctx, c.dir, "cat-file", "-e", id.String()+"^{commit}"); err != nil {
			mismatches = append(mismatches,
				fmt.Sprintf("%s %s is not in the clone\n  Run `git fetch`. If the commit is still missing, it was never pushed or the history was rewritten.", what, id))
			return
		}
		mismatches = append(mismatches, fmt.Sprintf("%s %s is in the clone, but not on branch %s", what, id, report.Branch))
	}
	// A reanchor switches the cluster to a rewritten history. Commits accepted before the last
	// reanchor may no longer be on the branch, so skip them.
	var reanchored uint64 // number of the last claim that reanchored
	for claim, err := range claims.All() {
		if err != nil {
			return nil, nil, err
		}
		if claim.Reanchored {
			reanchored = claim.Number
		}
	}
	if reanchored <= 1 {
		onBranch("the anchor", report.Anchor)
	}
	for claim, err := range claims.All() {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return nil, nil, err
		}
		if claim.Number >= reanchored && claim.Refused == "" {
			onBranch(fmt.Sprintf("the commit of claim %d", claim.Number), claim.Commit)
		}
		for _, tag := range claim.Tags {
			switch inClone, found := c.tags[tag.Name]; {
			case !found:
				warnings = append(warnings,
					fmt.Sprintf("tag %s, which claim %d relies on, is not in the clone: it was deleted or not fetched (run `git fetch --tags`)", tag.Name, claim.Number))
			case inClone != tag.ID.String():
				mismatches = append(mismatches, fmt.Sprintf("tag %s was moved: it is %s in the clone, but claim %d relies on %s", tag.Name, inClone, claim.Number, tag.ID))
			}
		}
	}
	return mismatches, warnings, nil
}

// verifyClone implements "audit verify --repo". It compares a verified report with the clone in
// dir, adds warnings to the report, and returns an error for any mismatch.
func verifyClone(ctx context.Context, report *proof.BundleReport, claims *claimList, dir string) error {
	c, err := readClone(ctx, dir, report.Branch)
	if err != nil {
		return err
	}
	mismatches, warnings, err := c.compare(ctx, report, claims)
	if err != nil {
		return err
	}
	report.Warnings = append(report.Warnings, warnings...)
	if len(mismatches) > 0 {
		return &cli.ExitCodeError{Code: cli.ExitVerification,
			Err: fmt.Errorf("verification failed: the clone %s does not match the audit log:\n%s", dir, terminal.Indent(strings.Join(mismatches, "\n")))}
	}
	return nil
}
