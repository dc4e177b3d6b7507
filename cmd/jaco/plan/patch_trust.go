package plan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

const trustFile = stackimport.TrustFile

// patchTrust grants the privileges that refused deployments lack, and raises the version of a changed trust policy.
// It returns a description of each edit.
func patchTrust(ctx context.Context, tree *patchTree, clusters []patchProblems) (steps []string, err error) {
	if !slices.ContainsFunc(clusters, func(p patchProblems) bool { return len(p.refused) > 0 }) {
		return nil, nil
	}
	// In an outdated clone, a higher version would restore an old policy.
	if err := tree.requireCommits(ctx, append([]string{clusters[0].policy}, clusters[0].needs...)); err != nil {
		return nil, err
	}
	for _, p := range clusters {
		granted, err := grantMissingPrivileges(tree, p)
		if err != nil {
			return nil, err
		}
		steps = append(steps, granted...)
	}
	refusesPolicy := slices.ContainsFunc(clusters, func(p patchProblems) bool { return slices.Contains(p.refused, signing.TrustUnit) })
	isFirstCommit := clusters[0].policy == "" // it may have any version
	if isFirstCommit || len(steps) == 0 && !refusesPolicy {
		return steps, nil
	}
	raised, err := raiseTrustVersion(ctx, tree, clusters[0].policy)
	return append(steps, raised...), err
}

func grantMissingPrivileges(tree *patchTree, p patchProblems) (steps []string, err error) {
	units, err := tree.drafts(p.environments)
	if err != nil {
		return nil, err
	}
	var grants []composeedit.Grant
	var names []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(p.refused))) {
		u, found := units[name]
		if !found {
			continue
		}
		missing := p.grantable(u)
		for _, privilege := range missing {
			step := fmt.Sprintf("Grants %s the privilege %s", u, privilege)
			if effect := (stackimport.Grant{Privilege: privilege}).Effect(); effect != "" {
				step += " (" + effect + ")"
			}
			steps = append(steps, step+".")
		}
		if len(missing) > 0 {
			grants, names = append(grants, composeedit.Grant{Deployment: u.Folder, Environment: u.Environment, Privileges: missing}), append(names, name)
		}
	}
	if len(grants) == 0 {
		return nil, nil
	}
	text, err := composeedit.AddGrants(tree.files[trustFile].Data, grants)
	if err == nil {
		tree.write(trustFile, text)
		units, err = tree.drafts(p.environments)
	}
	if err != nil {
		return nil, fmt.Errorf("edit %s: %w", trustFile, err)
	}
	for _, name := range names {
		if missing := p.grantable(units[name]); len(missing) > 0 {
			return nil, fmt.Errorf("edit %s: an `allow` entry cannot grant %q to %s", trustFile, missing, units[name])
		}
	}
	return steps, nil
}

// grantable returns the missing privileges that the patch may grant to a deployment.
func (p *patchProblems) grantable(d fleet.Draft) []string {
	missing := d.MissingPrivileges()
	for _, need := range d.RestoreNeeds() {
		isCovered := slices.Contains(d.Granted, need.Privilege) || slices.Contains(missing, need.Privilege)
		if !isCovered && slices.Contains(p.refusedFields[d.Name], need.Field) {
			missing = append(missing, need.Privilege)
		}
	}
	return slices.DeleteFunc(missing, func(privilege string) bool {
		isUnapproved := p.approvedNeeds != nil && !slices.Contains(p.approvedNeeds[d.Name], privilege)
		return isUnapproved || slices.Contains(p.foreignNeeds[d.Name], privilege) || slices.Contains(p.withheld[d.Name], privilege)
	})
}

// raiseTrustVersion raises the version if the trust files differ from the policy in force, and their version is not higher.
// The parameter inForce is the hash of a commit in the clone.
func raiseTrustVersion(ctx context.Context, tree *patchTree, inForce string) (steps []string, err error) {
	head, err := localgit.OpenHead(ctx, tree.dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, head.Close()) }()
	base, err := localgit.ReadID(ctx, tree.dir, "rev-parse", "--verify", "--quiet", inForce+":./")
	if err != nil {
		return nil, err
	}
	approved, err := fleet.OpenTree(head, base)
	if err != nil {
		return nil, err
	}
	old := approved.Written
	text := tree.files[trustFile].Data
	version, err := composeedit.TrustVersion(text)
	if err != nil || version > old.Version {
		return nil, err
	}
	if differs, err := trustFilesDiffer(ctx, tree, base); err != nil || !differs {
		return nil, err
	}
	if text, err = composeedit.SetTrustVersion(text, old.Version+1); err != nil {
		return nil, fmt.Errorf("edit %s: %w", trustFile, err)
	}
	tree.write(trustFile, text)
	_, err = tree.drafts(nil) // parses the result
	return []string{
		fmt.Sprintf("Raises the version of trust.yaml to %d.", old.Version+1),
		fmt.Sprintf("To see all changes of that version, run: git diff %s -- trust.yaml keys",
			terminal.ShortID(inForce)),
	}, err
}

// trustFilesDiffer compares trust.yaml and keys/ with a git tree.
func trustFilesDiffer(ctx context.Context, tree *patchTree, base signing.Hash) (bool, error) {
	listing, err := (&cli.Clone{Dir: tree.dir}).Output(ctx, "ls-tree", "-r", "-z", "--full-tree", base.String(), "--", trustFile, "keys")
	if err != nil {
		return false, err
	}
	var before, after []string
	for entry := range strings.FieldsFuncSeq(listing, func(r rune) bool { return r == 0 }) {
		before = append(before, entry)
	}
	modes := map[dryrun.Mode]string{}
	for number, mode := range cli.GitModes {
		modes[mode] = number
	}
	for path, f := range tree.files {
		if path != trustFile && !strings.HasPrefix(path, "keys/") {
			continue
		}
		id, err := signing.HashObject(signing.Object{Type: signing.BlobObject, Data: f.Data})
		if err != nil {
			return false, err
		}
		after = append(after, fmt.Sprintf("%s blob %s\t%s", modes[f.Mode], id, path))
	}
	slices.Sort(before)
	slices.Sort(after)
	return !slices.Equal(before, after), nil
}
