package secretfile

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// otherKeys stands for all recipients that are not age or SSH keys.
const otherKeys = "an OpenPGP or cloud key"

// environmentKeys returns the current and earlier keys of a folder's deployment in an environment. The result is nil
// if the cluster does not run the environment, or if a limited token does not cover it.
func (c *Cluster) environmentKeys(ctx context.Context, folder, environment string) []string {
	unit := signing.UnitName(c.Position.Environments, folder, environment)
	if unit == "" {
		return nil
	}
	own, err := c.Node.QueryRecipient(ctx, rpc.RecipientQuery{Unit: unit})
	if err != nil {
		return nil
	}
	return append([]string{own.Key}, own.Earlier...)
}

// ForeignKeys returns the keys of the folder's environments that must not read a file, with the names of their
// deployments. A file in env/NAME/ is only for NAME. A shared file is not for an environment that replaces it.
func (c *Cluster) ForeignKeys(ctx context.Context, path string) map[string]string {
	at := Locate(c.Trust, path)
	names := map[string]string{}
	for _, environment := range c.Position.Environments {
		if environment == at.Environment || at.Environment == "" && !c.IsReplaced(at, environment) {
			continue
		}
		for _, key := range c.environmentKeys(ctx, at.Folder, environment) {
			names[key] = signing.QualifiedName(at.Folder, environment)
		}
	}
	return names
}

// IsReplaced reports whether the working tree has an environment's own version of a shared file.
func (c *Cluster) IsReplaced(at Location, environment string) bool {
	folder := "deployments/" + at.Folder + "/"
	own := folder + desired.EnvironmentPath(environment, strings.TrimPrefix(at.Path, folder))
	_, err := os.Stat(filepath.Join(c.clone.Dir, own))
	return err == nil
}

// WithoutForeignKeys removes the ForeignKeys of a file from a list of recipients.
func (c *Cluster) WithoutForeignKeys(ctx context.Context, path string, keys []string) []string {
	foreign := c.ForeignKeys(ctx, path)
	return slices.DeleteFunc(keys, func(key string) bool { return foreign[key] != "" })
}

// UnknownReaders returns the recipients of a file that the cluster has no reason to trust. It trusts the signers who
// may approve the file under the policy in force, the environments that can use the file, and the readers of the
// approved file who are not former signers. The caller must also refuse the file's ForeignKeys.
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
	for _, environment := range at.Environments(c.Trust) {
		known = append(known, c.environmentKeys(ctx, at.Folder, environment)...)
	}
	listed := recipientsOf(file)
	current, err := c.WithoutFormerSigners(ctx, slices.Clone(listed))
	return slices.DeleteFunc(listed, func(key string) bool {
		return slices.Contains(current, key) && (slices.Contains(known, key) || c.mayApprove(at, key))
	}), err
}

// mayApprove reports whether a key belongs to a signer who may approve a file for an environment that can use it.
func (c *Cluster) mayApprove(at Location, key string) bool {
	owner := readers.Owner(c.Trust, key)
	return owner != nil &&
		slices.ContainsFunc(at.Environments(c.Trust), func(name string) bool {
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
