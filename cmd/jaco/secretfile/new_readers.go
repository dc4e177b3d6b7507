package secretfile

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// otherKeys stands for all recipients that are not age or SSH keys.
const otherKeys = "an OpenPGP or cloud key"

// UnknownReaders returns the recipients of a file that the cluster has no reason to trust. It trusts the signers who
// may approve the file under the policy in force, the environments of the file's folder, and the readers of the
// approved file who are not former signers.
func (c *Cluster) UnknownReaders(ctx context.Context, path string, file *sops.File) (unknown []string, err error) {
	at := Locate(c.Trust, path)
	var known []string
	for _, deployment := range c.Users(at) {
		data, err := c.Approved(deployment, path)
		if err != nil {
			return nil, err
		}
		if approved, invalid := sops.Parse(path, data); invalid == nil {
			known = append(known, recipientsOf(approved)...)
		}
	}
	for _, environment := range append([]string{""}, c.Position.Environments...) {
		query := rpc.RecipientQuery{Unit: signing.UnitName(c.Position.Environments, at.Folder, environment)}
		if own, err := c.Node.QueryRecipient(ctx, query); err == nil { // a limited token covers only some environments
			known = append(append(known, own.Key), own.Earlier...)
		}
	}
	listed := recipientsOf(file)
	current, err := c.WithoutFormerSigners(ctx, slices.Clone(listed))
	return slices.DeleteFunc(listed, func(key string) bool {
		return slices.Contains(current, key) && (slices.Contains(known, key) || c.mayApprove(at, key))
	}), err
}

// mayApprove reports whether a key belongs to a signer who may approve a file for an environment that can use it.
func (c *Cluster) mayApprove(at Location, key string) bool {
	environments := c.Trust.Environments
	if at.Environment != "" || len(environments) == 0 {
		environments = []string{at.Environment}
	}
	owner := readers.Owner(c.Trust, key)
	return owner != nil &&
		slices.ContainsFunc(environments, func(name string) bool {
			return c.Trust.In(name).MayApprove(at.Path, owner.Name)
		})
}

func recipientsOf(file *sops.File) []string {
	if file.HasOtherKeys() {
		return append(readers.Listed(file), otherKeys)
	}
	return readers.Listed(file)
}

// LosesPerson reports whether a current or former signer can read the old version of a file, but not the new version.
func (c *Cluster) LosesPerson(ctx context.Context, before, after *sops.File) (bool, error) {
	kept := readers.Listed(after)
	lost := slices.DeleteFunc(Holders(before), func(key string) bool { return slices.Contains(kept, key) })
	if slices.ContainsFunc(lost, func(key string) bool { return readers.Owner(c.Trust, key) != nil }) {
		return true, nil
	}
	others, err := c.WithoutFormerSigners(ctx, slices.Clone(lost))
	return len(others) < len(lost), err
}
