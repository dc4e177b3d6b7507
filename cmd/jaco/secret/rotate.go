package secret

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/signing"
)

// rotate replaces the data key of an approved file, and drops the readers who may not approve it. During a rotation
// of the cluster secret, it also replaces the deployments' earlier recipients, and skips a file that has none.
func (f *file) rotate(ctx context.Context, out io.Writer, client *rpc.Client, options flags) error {
	cluster, err := secretfile.OpenCluster(ctx, client, f.repo)
	if err != nil {
		return err
	}
	parsed, err := f.parse()
	if err != nil {
		return err
	}
	l := &readerList{cluster: cluster, at: secretfile.Locate(cluster.Trust, f.path), others: map[string]string{}}
	listed := readers.Listed(parsed)
	isRotating := false
	users := &readerList{cluster: cluster, at: l.at} // unlike l, it has every deployment that reads the file
	for _, unit := range cluster.Users(l.at) {
		d := deployment{name: cluster.DisplayName(unit)}
		if d.key, err = client.QueryRecipient(ctx, rpc.RecipientQuery{Unit: unit}); err != nil {
			return err
		}
		_, d.environment = signing.SplitUnitName(cluster.Position.Environments, unit)
		users.deployments = append(users.deployments, d)
		l.others[d.key.Key] = d.name
		isRotating = isRotating || len(d.key.Earlier) > 0
		if slices.ContainsFunc(d.key.Earlier, func(key string) bool { return slices.Contains(listed, key) }) {
			l.deployments = append(l.deployments, d)
		}
	}
	if isRotating && len(l.deployments) == 0 {
		fmt.Fprintf(out, "%s has no recipient that a rotation replaces.\n", terminal.Sanitize(f.path))
		return nil
	}
	opening, err := cluster.CheckBelongs(ctx, f.path, f.data, f.data)
	if errors.Is(err, secretfile.ErrUnapproved) {
		return cli.WithHint(fmt.Errorf("cannot encrypt %s again: %w", f.path, err), "Approve or revert its change first. To see that change, run: git log -p -- "+f.quotedPath())
	} else if err != nil {
		return fmt.Errorf("cannot encrypt %s again: %w", f.path, err)
	}
	if l.keys, err = cluster.WithoutFormerSigners(ctx, slices.DeleteFunc(secretfile.Holders(parsed), l.isOwn)); err != nil {
		return err
	}
	l.keys = cluster.WithoutForeignKeys(ctx, f.path, l.keys)
	dropped := slices.DeleteFunc(slices.Clone(l.keys), func(key string) bool { return !users.isOfNonApprover(key) })
	l.keys = slices.DeleteFunc(l.keys, users.isOfNonApprover)
	l.deployments = slices.DeleteFunc(l.deployments, func(d deployment) bool { return !slices.Contains(opening, d.key.Key) })
	rewrite := secretfile.Rewrite{Clone: f.root, Identities: f.identities(), Path: f.path, Data: f.data, File: parsed, Recipients: l.recipients()}
	data, err := rewrite.Rotate(ctx)
	if err != nil {
		return fmt.Errorf("cannot encrypt %s again: %w", f.path, err)
	}
	result, err := f.tree.Apply(ctx, worktree.Edit{
		Changes: []cli.FileChange{{Path: f.path, Data: data}},
		Allows:  func(e worktree.Effect) bool { return e.UsesSecret(f.path) || e.OnlyMountedFiles() },
		Advice:  "Use `sops rotate`, and check the result with `jaco status plan`.",
		Cluster: &worktree.Cluster{Environments: cluster.Position.Environments},
	})
	if err != nil {
		return err
	}
	if !options.signing.Sign { // the review shows the file and its readers
		fmt.Fprintf(out, "Wrote %s. Readers: %s\n", terminal.Sanitize(f.path), joinReaders(l.names()))
	}
	if len(dropped) > 0 {
		fmt.Fprintf(out, "No longer listed, because they may not approve this file: %s\n", joinReaders(l.namesOf(dropped)))
	}
	result.Print(out)
	if st, err := client.Status(ctx); err == nil {
		result.PrintRollbacks(out, st)
	}
	return nil
}
