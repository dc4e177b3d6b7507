package signer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// secretFile is an encrypted file in a clone.
type secretFile struct {
	path string
	data []byte
	*sops.File
}

// holders returns the normalized recipients, without those that are only listed.
func (f secretFile) holders() []string { return secretfile.Holders(f.File) }

// lists reports whether the file lists one of a person's keys.
func (f secretFile) lists(keys readingKeys) bool {
	return slices.ContainsFunc(readers.Listed(f.File), keys.has) || f.openPGPFlags(keys) != nil
}

// openPGPFlags returns the flags of "sops rotate" that remove a person's OpenPGP keys, or nil if the file has none of them.
func (f secretFile) openPGPFlags(keys readingKeys) (flags []string) {
	for _, k := range keys.signing {
		if f.HasOtherKeys() && bytes.Contains(f.data, []byte(k.Fingerprint)) {
			flags = append(flags, "--rm-pgp", k.Fingerprint)
		}
	}
	return flags
}

// secretsEdit prepares the changes of the encrypted files in a clone, and of the configuration of sops. It runs sops on copies
// of the encrypted files, so jaco sees neither a private key nor a secret.
type secretsEdit struct {
	tree     *worktree.Tree
	files    []secretFile
	configs  []string // every .sops.yaml
	unparsed []string // files in a form of SOPS that JACO does not read

	cluster *worktree.Cluster // nil unless a node has checked a file
	changes []cli.FileChange
	edited  []secretFile
	skipped map[skipReason][]string
	// deploymentKeys holds the recipients of the deployments whose files were checked.
	deploymentKeys map[string]bool
}

// skipReason is the reason why an encrypted file was not changed, as a clause.
type skipReason string

const (
	skipNotApprover skipReason = "the signer may not approve it"
	skipUnreadable  skipReason = "you cannot decrypt it; someone who can must run this command too"
	skipOtherKeys   skipReason = "it has other keys than age; use `sops rotate -i --add-age KEY FILE`"
)

// openSecretsEdit reads the encrypted files that git tracks.
func openSecretsEdit(ctx context.Context, tree *worktree.Tree) (*secretsEdit, error) {
	names, err := localgit.Output(ctx, tree.Dir, "ls-files", "-z")
	if err != nil {
		return nil, err
	}
	s := &secretsEdit{tree: tree, skipped: map[skipReason][]string{}, deploymentKeys: map[string]bool{}}
	for name := range strings.SplitSeq(names, "\x00") {
		if _, ok := sops.FormatOf(name); !ok {
			continue
		}
		if info, err := os.Lstat(filepath.Join(tree.Dir, name)); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if path.Base(name) == readers.ConfigFile {
			s.configs = append(s.configs, name)
			continue
		}
		data, err := tree.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if parsed, err := sops.Parse(name, data); err == nil {
			s.files = append(s.files, secretFile{name, data, parsed})
		} else if !errors.Is(err, sops.ErrNotEncrypted) {
			s.unparsed = append(s.unparsed, name)
		}
	}
	return s, nil
}

// mayApprove reports whether a signer may approve a file of a deployment in every environment that can use the file. Any
// environment can use a shared file, because a deployment keeps running when its folder gains other environments.
func mayApprove(trust *signing.Trust, signer, file string) bool {
	at, environments := secretfile.Locate(trust, file), trust.Environments
	if at.Environment != "" || len(environments) == 0 {
		environments = []string{at.Environment}
	}
	return at.Folder != "" && !slices.ContainsFunc(environments, func(name string) bool { return !trust.In(name).MayApprove(file, signer) })
}

// belongs reports whether a file may be decrypted for others. If not, it records the reason.
func (s *secretsEdit) belongs(ctx context.Context, cluster *secretfile.Cluster, f secretFile) (bool, error) {
	s.cluster = &worktree.Cluster{Environments: cluster.Position.Environments}
	own, err := cluster.CheckBelongs(ctx, f.path, f.data)
	for _, key := range own {
		s.deploymentKeys[key] = true
	}
	if refusal, isRefused := errors.AsType[secretfile.RefusalError](err); isRefused {
		s.skip(skipReason(refusal), f)
		return false, nil
	}
	return err == nil, err
}

// share adds recipients to the allowed files. It keeps the data keys, so no encrypted value changes.
func (s *secretsEdit) share(ctx context.Context, cluster *secretfile.Cluster, recipients []string, isAllowed func(file string) bool) error {
	var shared []string
	var failure error
	for _, f := range s.files {
		if !isAllowed(f.path) {
			s.skip(skipNotApprover, f)
			continue
		}
		if belongs, err := s.belongs(ctx, cluster, f); err != nil {
			return err
		} else if !belongs {
			continue
		}
		holders := f.holders()
		missing := slices.DeleteFunc(slices.Clone(recipients), func(key string) bool { return slices.Contains(holders, key) })
		switch {
		case len(missing) == 0:
		case f.HasOtherKeys(): // sops updatekeys would remove those keys
			s.skip(skipOtherKeys, f)
			continue
		default:
			data, err := s.rewrite(f, append(holders, missing...)).KeepDataKey(ctx)
			if err := s.record(f, data, err); err != nil {
				failure = err
				continue
			}
		}
		shared = append(shared, f.path)
	}
	if failure != nil && len(shared) == 0 {
		return failure
	}
	withheld := slices.Concat(append(slices.Collect(maps.Values(s.skipped)), s.unparsed)...)
	return s.editConfig(readers.ConfigFile, func(text []byte) ([]byte, error) {
		return composeedit.AddRecipients(text, recipients, shared, withheld)
	})
}

// listsAny reports whether a file lists one of a person's keys.
func (s *secretsEdit) listsAny(keys readingKeys) bool {
	return slices.ContainsFunc(s.files, func(f secretFile) bool { return f.lists(keys) })
}

// withdraw removes a person's keys, and encrypts their files with new data keys.
func (s *secretsEdit) withdraw(ctx context.Context, cluster *secretfile.Cluster, keys readingKeys) error {
	var failure error
	for _, f := range s.files {
		if !f.lists(keys) {
			continue
		}
		if belongs, err := s.belongs(ctx, cluster, f); err != nil {
			return err
		} else if !belongs {
			continue
		}
		kept, err := cluster.WithoutFormerSigners(ctx, slices.DeleteFunc(f.holders(), keys.has))
		if err != nil {
			return err
		}
		data, err := s.rewrite(f, kept).Rotate(ctx, f.openPGPFlags(keys)...)
		if err := s.record(f, data, err); err != nil {
			failure = err
		}
	}
	if len(s.edited) > 0 {
		return nil
	}
	return failure
}

// withdrawFromConfigs removes a person's keys from every .sops.yaml.
func (s *secretsEdit) withdrawFromConfigs(keys readingKeys) error {
	for _, name := range s.configs {
		if err := s.editConfig(name, func(text []byte) ([]byte, error) { return composeedit.RemoveRecipients(text, keys.has) }); err != nil {
			return err
		}
	}
	return nil
}

// allows reports whether an effect concerns a user of the edited files.
func (s *secretsEdit) allows(e worktree.Effect) bool {
	return e.OnlyMountedFiles() || slices.ContainsFunc(s.edited, func(f secretFile) bool { return e.UsesSecret(f.path) })
}

func (s *secretsEdit) skip(reason skipReason, f secretFile) {
	s.skipped[reason] = append(s.skipped[reason], f.path)
}

func (s *secretsEdit) rewrite(f secretFile, recipients []string) secretfile.Rewrite {
	return secretfile.Rewrite{Clone: s.tree.Dir, Path: f.path, Data: f.data, Recipients: recipients}
}

// record adds the result of a rewrite to the changes, or skips the file.
func (s *secretsEdit) record(f secretFile, data []byte, err error) error {
	if err != nil {
		s.skip(skipUnreadable, f)
		return cli.WithHint(err, "Nothing was changed. "+noSecretsHint)
	}
	s.edited, s.changes = append(s.edited, f), append(s.changes, cli.FileChange{Path: f.path, Data: data})
	return nil
}

// editConfig edits a .sops.yaml, if git tracks that file.
func (s *secretsEdit) editConfig(name string, edit func([]byte) ([]byte, error)) error {
	if !slices.Contains(s.configs, name) {
		return nil
	}
	old, err := s.tree.ReadFile(name)
	if err != nil {
		return err
	}
	text, err := edit(old)
	if err != nil {
		return policyedit.Refuse(fmt.Sprintf("cannot edit %s: %v", terminal.Sanitize(name), err), "Fix that file, or add --no-secrets to change only the trust policy.")
	}
	if !bytes.Equal(old, text) {
		s.changes = slices.Insert(s.changes, 0, cli.FileChange{Path: name, Data: text})
	}
	return nil
}
