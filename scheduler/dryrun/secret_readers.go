package dryrun

import (
	"context"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// SecretReaders names the readers of an encrypted file that is new, or that gains a reader.
type SecretReaders struct {
	File    string   `json:"file"`
	Readers []string `json:"readers"`
}

// addSecretReaders lists the readers of the changed files. It warns of each new reader that is neither a deployment of the
// file's folder nor a signer who may approve the file.
func (p *planner) addSecretReaders(ctx context.Context) {
	for _, unit := range slices.Sorted(maps.Keys(p.changed)) {
		for _, file := range p.changed[unit].Paths {
			listed := p.listedReaders(p.Tree.Root, file)
			earlier := p.listedReaders(p.Base, file)
			gained := slices.DeleteFunc(slices.Clone(listed), func(key string) bool { return slices.Contains(earlier, key) })
			if len(gained) > 0 {
				p.describeReaders(ctx, unit, file, listed, gained)
			}
		}
	}
}

// listedReaders returns the recipients of a file in a tree, or nil unless it is an encrypted file.
func (p *planner) listedReaders(tree signing.Hash, file string) []string {
	if _, ok := sops.FormatOf(file); !ok || tree.IsZero() {
		return nil
	}
	data, _ := fs.ReadFile(signing.NewTreeFS(p.source, tree), file) // the file may be new or removed
	parsed, err := sops.Parse(file, data)
	if err != nil {
		return nil
	}
	return readers.Listed(parsed)
}

func (p *planner) describeReaders(ctx context.Context, unit, file string, listed, gained []string) {
	folder, environment := signing.SplitUnitName(p.Environments, unit)
	own := p.folderRecipients(ctx, folder)
	if strings.HasPrefix(file, path.Join("deployments", folder, signing.EnvironmentsDir, environment)+"/") {
		if problem := describeForeignReader(file, p.displayName(unit), gained, own); problem != "" {
			refusal := Refusal{Unit: unit, Environment: environment, File: file, Reason: reasonRecipient,
				Message: problem}
			p.plan.Refused = append(p.plan.Refused, refusal)
		}
	}
	var names, unexpected []string
	for _, key := range listed {
		name, isOwn := own[key]
		if !isOwn {
			name = readers.Name(key, p.Trust)
		}
		names = append(names, name)
		owner := readers.Owner(p.Trust, key)
		mayBeOwn := isOwn || len(own) == 0 && owner == nil && strings.HasPrefix(key, "age1")
		mayApprove := owner != nil && p.Trust.In(environment).MayApprove(file, owner.Name)
		if slices.Contains(gained, key) && !mayBeOwn && !mayApprove {
			unexpected = append(unexpected, name)
		}
	}
	slices.Sort(names)
	if !slices.ContainsFunc(p.plan.Secrets, func(s SecretReaders) bool { return s.File == file }) {
		p.plan.Secrets = append(p.plan.Secrets, SecretReaders{File: file, Readers: slices.Compact(names)})
	}
	isRefused := slices.ContainsFunc(p.plan.Refused, func(r Refusal) bool { return r.File == file })
	if len(unexpected) > 0 && !isRefused {
		p.plan.Warnf(status.CodeSecretRisk, "%s can be read by %s, who may not approve it for %s; check that before you push, because the push reveals the secret",
			file, strings.Join(unexpected, ", "), p.displayName(unit))
	}
}

// describeForeignReader returns a problem if another deployment than the owner can decrypt a file, and otherwise "".
// The parameter names is the result of folderRecipients.
func describeForeignReader(file, owner string, recipients []string, names map[string]string) string {
	foreign := maps.Clone(names)
	maps.DeleteFunc(foreign, func(_, name string) bool { return name == owner })
	found := review.FindForeignReader(file, recipients, foreign)
	if found == nil {
		return ""
	}
	return found.String() + "\nDelete the file, and set new values with: jaco bootstrap secret " +
		status.ShellQuote(file)
}

// folderRecipients maps the recipients of a folder's deployments to their names. It is empty if they are unknown, as in
// an offline plan.
func (p *planner) folderRecipients(ctx context.Context, folder string) map[string]string {
	own := map[string]string{}
	for _, environment := range append([]string{""}, p.Environments...) {
		if p.Key == nil {
			break
		}
		unit := signing.UnitName(p.Environments, folder, environment)
		if key, err := p.Key(ctx, unit); err == nil { // checkSecrets reports the error
			if key.EarlierUnknown {
				return nil
			}
			for _, recipient := range append(key.Earlier, key.Recipient) {
				own[recipient] = p.displayName(unit)
			}
		}
	}
	return own
}
