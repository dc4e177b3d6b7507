package signer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// secretFile is an encrypted file in a clone.
type secretFile struct {
	path string
	data []byte
	*sops.File
}

// recipients returns the age recipients as the file spells them.
func (f secretFile) recipients() (list []string) {
	for _, key := range f.WrappedKeys() {
		list = append(list, key.Recipient)
	}
	return list
}

// holders returns the normalized recipients, without those that are only listed.
func (f secretFile) holders() []string { return secretfile.Holders(f.File) }

// removalFlags returns the flags of "sops rotate" that remove a person's keys, or nil if the file has none of them.
func (f secretFile) removalFlags(keys readingKeys) (flags []string) {
	if own := slices.DeleteFunc(f.recipients(), func(r string) bool { return !keys.has(r) }); len(own) > 0 {
		flags = append(flags, "--rm-age", strings.Join(own, ","))
	}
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
	dir      string
	files    []secretFile
	configs  []string // every .sops.yaml
	unparsed []string // files in a form of SOPS that JACO does not read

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
func openSecretsEdit(ctx context.Context, dir string) (*secretsEdit, error) {
	names, err := localgit.Output(ctx, dir, "ls-files", "-z")
	if err != nil {
		return nil, err
	}
	s := &secretsEdit{dir: dir, skipped: map[skipReason][]string{}, deploymentKeys: map[string]bool{}}
	for name := range strings.SplitSeq(names, "\x00") {
		if _, ok := sops.FormatOf(name); !ok {
			continue
		}
		if info, err := os.Lstat(filepath.Join(dir, name)); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if path.Base(name) == readers.ConfigFile {
			s.configs = append(s.configs, name)
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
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
	own, err := cluster.CheckBelongs(ctx, f.path, f.data)
	for _, key := range own {
		s.deploymentKeys[key] = true
	}
	if refusal, isRefused := errors.AsType[secretfile.Refusal](err); isRefused {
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
			if err := s.runSOPS(ctx, f, append(holders, missing...), "updatekeys", "--yes"); err != nil {
				s.skip(skipUnreadable, f)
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
	return slices.ContainsFunc(s.files, func(f secretFile) bool { return f.removalFlags(keys) != nil })
}

// withdraw removes a person's keys, and encrypts their files with new data keys.
func (s *secretsEdit) withdraw(ctx context.Context, cluster *secretfile.Cluster, keys readingKeys) error {
	var failure error
	for _, f := range s.files {
		if f.removalFlags(keys) == nil {
			continue
		}
		if belongs, err := s.belongs(ctx, cluster, f); err != nil {
			return err
		} else if !belongs {
			continue
		}
		// A new data key would let in those who are only listed.
		removed, kept := keys, slices.DeleteFunc(f.holders(), keys.has)
		removed.recipients = slices.DeleteFunc(readers.Listed(f.File), func(key string) bool { return slices.Contains(kept, key) })
		if err := s.runSOPS(ctx, f, kept, append([]string{"rotate", "--in-place"}, f.removalFlags(removed)...)...); err != nil {
			s.skip(skipUnreadable, f)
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

// folders returns the folders of the edited files.
func (s *secretsEdit) folders(trust *signing.Trust) (folders []string) {
	for _, f := range s.edited {
		folders = append(folders, secretfile.Locate(trust, f.path).Folder)
	}
	return folders
}

func (s *secretsEdit) skip(reason skipReason, f secretFile) {
	s.skipped[reason] = append(s.skipped[reason], f.path)
}

// runSOPS runs a sops command on a copy of a file, and records the result as a change. sops gets a configuration
// with exactly the given recipients, because the rules of .sops.yaml may list other people. The result may list no others.
func (s *secretsEdit) runSOPS(ctx context.Context, f secretFile, recipients []string, arguments ...string) error {
	const skipHint = "\n" + noSecretsHint
	if _, err := exec.LookPath("sops"); err != nil {
		return refuseEdit("the program sops is not installed", "Install sops 3.10 or later from https://getsops.io."+skipHint)
	}
	temporary, err := os.MkdirTemp("", "jaco-signer-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temporary)
	list, err := json.Marshal(strings.Join(recipients, ","))
	config, file := filepath.Join(temporary, "config.yaml"), filepath.Join(temporary, path.Base(f.path))
	err = errors.Join(err, os.WriteFile(config, fmt.Appendf(nil, "creation_rules: [{age: %s}]\n", list), 0o600), os.WriteFile(file, f.data, 0o600))
	if err != nil {
		return err
	}
	run := func(arguments ...string) error {
		return exec.CommandContext(ctx, "sops", slices.Concat([]string{"--config", config}, arguments, []string{file})...).Run()
	}
	// sops updatekeys does not verify the MAC, so it would share a data key that was copied from another file.
	if arguments[0] == "updatekeys" {
		err = run("decrypt")
	}
	if err == nil {
		err = run(arguments...)
	}
	if err != nil {
		return refuseEdit(fmt.Sprintf("sops cannot decrypt %s (%v)", terminal.Sanitize(f.path), err),
			"Run the command on the computer that has your private key, or set SOPS_AGE_KEY_FILE or\n"+
				"SOPS_AGE_SSH_PRIVATE_KEY_FILE. sops cannot use an SSH agent. `sops decrypt FILE` shows the cause."+skipHint)
	}
	data, err := os.ReadFile(file)
	if err == nil {
		err = checkRecipients(f.path, data, recipients)
	}
	if err != nil {
		return fmt.Errorf("read %s after sops has changed it: %w", terminal.Sanitize(f.path), err)
	}
	s.edited, s.changes = append(s.edited, f), append(s.changes, cli.FileChange{Path: f.path, Data: data})
	return nil
}

// checkRecipients returns an error if an encrypted file lists other age recipients than the given ones.
func checkRecipients(name string, data []byte, recipients []string) error {
	parsed, err := sops.Parse(name, data)
	if err == nil && slices.ContainsFunc(readers.Listed(parsed), func(key string) bool { return !slices.Contains(recipients, key) }) {
		return errors.New("it has an unexpected recipient")
	}
	return err
}

// editConfig edits a .sops.yaml, if git tracks that file.
func (s *secretsEdit) editConfig(name string, edit func([]byte) ([]byte, error)) error {
	if !slices.Contains(s.configs, name) {
		return nil
	}
	old, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil {
		return err
	}
	text, err := edit(old)
	if err != nil {
		return refuseEdit(fmt.Sprintf("cannot edit %s: %v", terminal.Sanitize(name), err), "Fix that file, or add --no-secrets to change only the trust policy.")
	}
	if !bytes.Equal(old, text) {
		s.changes = slices.Insert(s.changes, 0, cli.FileChange{Path: name, Data: text})
	}
	return nil
}
