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
	"regexp"
	"slices"
	"strings"
	"sync"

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

func (f secretFile) errorOf(cause error) error {
	return fmt.Errorf("cannot change the readers of %s: %w", terminal.Sanitize(f.path), cause)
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

// secretsEdit prepares the changes of the encrypted files in a clone, and of the configuration of sops.
type secretsEdit struct {
	policy     *policyEdit
	identities func() secretfile.Identities // shared by all files, so a passphrase is needed once
	files      []secretFile
	configs    []string // every .sops.yaml
	unparsed   []string // files in a form of SOPS that JACO does not read

	cluster *worktree.Cluster // nil unless a node has checked a file
	changes []cli.FileChange
	edited  []secretFile
	skipped map[skipReason][]string
	// failures holds the reasons why the command must fail after it has written the other changes.
	failures []error
	// deploymentKeys holds the recipients of the deployments whose files were checked.
	deploymentKeys map[string]bool
}

// skipReason is the reason why an encrypted file was not changed, as a clause.
type skipReason string

const (
	skipNotApprover skipReason = "the signer may not approve it"
	skipUnreadable  skipReason = "you cannot decrypt it; someone who can must run this command too"
	skipFailed      skipReason = "of the error below"
	skipOtherKeys   skipReason = "it has other keys than age; use `sops rotate -i --add-age KEY FILE`"
)

// openSecretsEdit reads the encrypted files that git tracks.
func openSecretsEdit(ctx context.Context, policy *policyEdit) (*secretsEdit, error) {
	tree := policy.Tree
	names, err := localgit.Output(ctx, tree.Dir, "ls-files", "-z")
	if err != nil {
		return nil, err
	}
	s := &secretsEdit{policy: policy, skipped: map[skipReason][]string{}, deploymentKeys: map[string]bool{}}
	s.identities = sync.OnceValue(func() secretfile.Identities { return secretfile.FindIdentities(ctx, tree.Dir) })
	for name := range strings.SplitSeq(names, "\x00") {
		if _, ok := sops.FormatOf(name); !ok {
			continue
		}
		info, err := os.Lstat(filepath.Join(tree.Dir, name))
		if _, unreadable := tree.ReadFile(name); err != nil && unreadable == nil {
			return nil, policyedit.Refuse("this sparse checkout omits the encrypted file "+terminal.Sanitize(name),
				"To check out all files, run: git sparse-checkout disable")
		}
		if err != nil || !info.Mode().IsRegular() {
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
	at := secretfile.Locate(trust, file)
	return at.Folder != "" && !slices.ContainsFunc(at.Environments(trust), func(name string) bool {
		return !trust.In(name).MayApprove(file, signer)
	})
}

// checkBelongs records and returns the reason why a file may not be decrypted for others, or returns nil.
func (s *secretsEdit) checkBelongs(ctx context.Context, cluster *secretfile.Cluster, f secretFile) error {
	s.cluster = &worktree.Cluster{Environments: cluster.Position.Environments}
	approved := f.data
	if committed, err := cluster.Committed(f.path); err == nil && s.changesOnlyReaders(committed, f) {
		approved = committed
	}
	own, err := cluster.CheckBelongs(ctx, f.path, approved, f.data)
	for _, key := range own {
		s.deploymentKeys[key] = true
	}
	if refusal, isRefused := errors.AsType[secretfile.RefusalError](err); isRefused {
		s.skip(skipReason(refusal), f)
	} else if err != nil {
		s.fail(f, err)
	}
	return err
}

// changesOnlyReaders reports whether the uncommitted change of a file looks like the result of an earlier signer command. The
// values have their old nonces, and each new reader may approve the file.
func (s *secretsEdit) changesOnlyReaders(committed []byte, f secretFile) bool {
	old, err := sops.Parse(f.path, committed)
	if err != nil || f.HasOtherKeys() != old.HasOtherKeys() || !maps.Equal(old.Nonces(), f.Nonces()) {
		return false
	}
	holders := secretfile.Holders(old)
	return !slices.ContainsFunc(f.holders(), func(key string) bool {
		return !slices.Contains(holders, key) && !mayApprove(s.policy.Before, readers.Name(key, s.policy.Before), f.path)
	})
}

// share adds recipients to the allowed files. It keeps the data keys, so no encrypted value changes.
func (s *secretsEdit) share(ctx context.Context, cluster *secretfile.Cluster, recipients []string, isAllowed func(file string) bool) error {
	user := s.policy.readingKeys(policyedit.OwnerOf(s.policy.Before, s.policy.UserKey))
	var shared []string
	var failure error
	for _, f := range s.files {
		if !isAllowed(f.path) {
			s.skip(skipNotApprover, f)
			continue
		}
		holders := f.holders()
		missing := slices.DeleteFunc(slices.Clone(recipients), func(key string) bool { return slices.Contains(holders, key) })
		isExpected := len(missing) > 0 && f.lists(user)
		if err := s.checkBelongs(ctx, cluster, f); err != nil {
			isDeployed := len(cluster.Users(secretfile.Locate(cluster.Trust, f.path))) > 0
			if isExpected && isDeployed && errors.Is(err, secretfile.ErrUnapproved) {
				s.failures = append(s.failures, cli.WithHint(f.errorOf(err), "Push and approve its change, or revert it."))
			}
			continue
		}
		if len(missing) > 0 {
			kept := cluster.WithoutForeignKeys(ctx, f.path, holders)
			data, err := s.rewrite(f, append(kept, missing...)).KeepDataKey()
			switch lacksKey := errors.Is(err, secretfile.ErrNoIdentity); {
			case lacksKey && f.HasOtherKeys():
				s.skip(skipOtherKeys, f)
				continue
			case lacksKey && !isExpected:
				s.skip(skipUnreadable, f)
			default:
				s.record(f, data, err)
			}
			if err != nil {
				failure = f.errorOf(err)
				continue
			}
		}
		shared = append(shared, f.path)
	}
	if failure != nil && len(shared) == 0 {
		return cli.WithHint(failure, "Nothing was changed. "+noSecretsHint)
	}
	withheld := slices.Concat(append(slices.Collect(maps.Values(s.skipped)), s.unparsed)...)
	err := s.editConfig(readers.ConfigFile, func(text []byte) ([]byte, error) {
		return composeedit.AddRecipients(text, recipients, shared, withheld)
	})
	if err != nil {
		return policyedit.Refuse(err.Error(), "Fix that file. "+noSecretsHint)
	}
	return nil
}

// listsAny reports whether a file lists one of a person's keys.
func (s *secretsEdit) listsAny(keys readingKeys) bool {
	return slices.ContainsFunc(s.files, func(f secretFile) bool { return f.lists(keys) })
}

// withdraw removes a person's keys, and encrypts their files with new data keys.
func (s *secretsEdit) withdraw(ctx context.Context, cluster *secretfile.Cluster, keys readingKeys) error {
	for _, f := range s.files {
		if !f.lists(keys) || s.checkBelongs(ctx, cluster, f) != nil {
			continue
		}
		kept, err := cluster.WithoutFormerSigners(ctx, slices.DeleteFunc(f.holders(), keys.has))
		if err != nil {
			return err
		}
		kept = cluster.WithoutForeignKeys(ctx, f.path, kept)
		data, err := s.rewrite(f, kept).Rotate(ctx, f.openPGPFlags(keys)...)
		s.record(f, data, err)
	}
	return nil
}

// withdrawFromConfigs removes a person's keys from every .sops.yaml.
func (s *secretsEdit) withdrawFromConfigs(keys readingKeys) {
	for _, name := range s.configs {
		if err := s.editConfig(name, func(text []byte) ([]byte, error) { return composeedit.RemoveRecipients(text, keys.has) }); err != nil {
			s.failures = append(s.failures, cli.WithHint(err, "Delete that file, or remove the person's keys from it manually."))
		}
	}
}

// stillListing returns the unchanged files that list one of a person's keys.
func (s *secretsEdit) stillListing(keys readingKeys) (paths []string) {
	for _, f := range s.files {
		if f.lists(keys) && !s.isEdited(f) {
			paths = append(paths, f.path)
		}
	}
	for _, name := range s.unparsed {
		if data, err := s.policy.ReadFile(name); err != nil || slices.ContainsFunc(keyInText.FindAllString(string(data), -1), keys.has) {
			paths = append(paths, name)
		}
	}
	return paths
}

// keyInText matches an age key, an SSH key or an OpenPGP fingerprint.
var keyInText = regexp.MustCompile(`age1\w+|ssh-\w+ [\w+/=]+|[0-9A-F]{40,}`)

func (s *secretsEdit) isEdited(f secretFile) bool {
	return slices.ContainsFunc(s.edited, func(e secretFile) bool { return e.path == f.path })
}

// allows reports whether an effect concerns a user of the edited files.
func (s *secretsEdit) allows(e worktree.Effect) bool {
	return e.OnlyMountedFiles() || slices.ContainsFunc(s.edited, func(f secretFile) bool { return e.UsesSecret(f.path) })
}

func (s *secretsEdit) skip(reason skipReason, f secretFile) {
	s.skipped[reason] = append(s.skipped[reason], f.path)
}

func (s *secretsEdit) rewrite(f secretFile, recipients []string) secretfile.Rewrite {
	return secretfile.Rewrite{Clone: s.policy.Dir, Identities: s.identities(), Path: f.path, Data: f.data, File: f.File, Recipients: recipients}
}

// record adds the result of a rewrite to the changes or to the failures.
func (s *secretsEdit) record(f secretFile, data []byte, err error) {
	if err != nil {
		s.fail(f, err)
		return
	}
	s.edited = append(s.edited, f)
	s.changes = append(s.changes, cli.FileChange{Path: f.path, Data: data})
}

func (s *secretsEdit) fail(f secretFile, err error) {
	s.skip(skipFailed, f)
	s.failures = append(s.failures, f.errorOf(err))
}

// editConfig edits a .sops.yaml, if git tracks that file.
func (s *secretsEdit) editConfig(name string, edit func([]byte) ([]byte, error)) error {
	if !slices.Contains(s.configs, name) {
		return nil
	}
	old, err := s.policy.ReadFile(name)
	if err != nil {
		return err
	}
	text, err := edit(old)
	if err != nil {
		return fmt.Errorf("cannot edit %s: %w", terminal.Sanitize(name), err)
	}
	if !bytes.Equal(old, text) {
		s.changes = slices.Insert(s.changes, 0, cli.FileChange{Path: name, Data: text})
	}
	return nil
}
