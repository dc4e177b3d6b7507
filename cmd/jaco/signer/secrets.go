package signer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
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

// secretsEdit prepares the changes of .sops.yaml and of the encrypted files in a clone. It runs sops on copies
// of the encrypted files, so jaco sees neither a private key nor a secret.
type secretsEdit struct {
	dir      string
	files    []secretFile
	unparsed []string // files in a form of SOPS that JACO does not read

	changes []cli.FileChange
	edited  []secretFile
	skipped map[skipReason][]string
}

// skipReason is the reason why an encrypted file was not changed.
type skipReason int

const (
	skipNotApprover skipReason = iota
	skipUnreadable
	skipOtherKeys
)

// openSecretsEdit reads the encrypted files that git tracks.
func openSecretsEdit(ctx context.Context, dir string) (*secretsEdit, error) {
	names, err := localgit.Output(ctx, dir, "ls-files", "-z")
	if err != nil {
		return nil, err
	}
	s := &secretsEdit{dir: dir, skipped: map[skipReason][]string{}}
	for name := range strings.SplitSeq(names, "\x00") {
		if _, ok := sops.FormatOf(name); !ok || path.Base(name) == stackimport.SOPSFile {
			continue
		}
		if info, err := os.Lstat(filepath.Join(dir, name)); err != nil || !info.Mode().IsRegular() {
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

// deploymentFolder returns the name of the folder in deployments/ that contains a file, or "".
func deploymentFolder(file string) string {
	if parts := strings.SplitN(file, "/", 3); len(parts) == 3 && parts[0] == "deployments" {
		return parts[1]
	}
	return ""
}

// readDrafts returns the deployments of the working tree in dir, in every environment.
func readDrafts(ctx context.Context, dir string) (map[string]fleet.Draft, error) {
	files, err := cli.ReadTree(ctx, dir)
	if err != nil {
		return nil, err
	}
	tree, err := cli.OpenFiles(files)
	if err != nil {
		return nil, err
	}
	return tree.AllDrafts()
}

// mayApprove reports whether a signer may approve a file of a deployment in every environment that can use the file. Any
// environment can use a shared file, because a deployment keeps running when its folder gains other environments.
func mayApprove(trust *signing.Trust, signer, file string) bool {
	folder, environments := deploymentFolder(file), trust.Environments
	inFolder := func(name string) bool { return strings.HasPrefix(file, "deployments/"+folder+"/env/"+name+"/") }
	if at := slices.IndexFunc(environments, inFolder); at >= 0 {
		environments = environments[at : at+1]
	} else if len(environments) == 0 {
		environments = []string{""}
	}
	return folder != "" && !slices.ContainsFunc(environments, func(name string) bool { return !trust.In(name).MayApprove(file, signer) })
}

// share adds recipients to the allowed files. It keeps the data keys, so no encrypted value changes.
func (s *secretsEdit) share(ctx context.Context, recipients []string, isAllowed func(file string) bool) error {
	var shared []string
	var failure error
	for _, f := range s.files {
		has := func(key string) bool {
			return slices.ContainsFunc(f.recipients(), func(r string) bool { return withoutKeyComment(r) == key })
		}
		missing := slices.DeleteFunc(slices.Clone(recipients), has)
		switch {
		case !isAllowed(f.path):
			s.skip(skipNotApprover, f)
			continue
		case len(missing) == 0:
		case f.HasOtherKeys(): // sops updatekeys would remove those keys
			s.skip(skipOtherKeys, f)
			continue
		default:
			if err := s.runSOPS(ctx, f, append(f.recipients(), missing...), "updatekeys", "--yes"); err != nil {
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
	withheld := slices.Concat(s.skipped[skipNotApprover], s.skipped[skipUnreadable], s.skipped[skipOtherKeys], s.unparsed)
	return s.editConfig(func(text []byte) ([]byte, error) {
		return composeedit.AddRecipients(text, recipients, shared, withheld)
	})
}

// withdraw removes a person's keys, and encrypts their files with new data keys.
func (s *secretsEdit) withdraw(ctx context.Context, keys readingKeys) error {
	var failure error
	for _, f := range s.files {
		if flags := f.removalFlags(keys); flags != nil {
			if err := s.runSOPS(ctx, f, f.recipients(), append([]string{"rotate", "--in-place"}, flags...)...); err != nil {
				s.skip(skipUnreadable, f)
				failure = err
			}
		}
	}
	if failure != nil && len(s.edited) == 0 {
		return failure
	}
	return s.editConfig(func(text []byte) ([]byte, error) { return composeedit.RemoveRecipients(text, keys.has) })
}

func (s *secretsEdit) skip(reason skipReason, f secretFile) {
	s.skipped[reason] = append(s.skipped[reason], f.path)
}

// runSOPS runs a sops command on a copy of a file, and records the result as a change. sops gets a configuration
// with exactly the given recipients, because the rules of .sops.yaml may list other people.
func (s *secretsEdit) runSOPS(ctx context.Context, f secretFile, recipients []string, arguments ...string) error {
	const skipHint = "\nTo change only the trust policy, add --no-secrets."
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
	if err := exec.CommandContext(ctx, "sops", slices.Concat([]string{"--config", config}, arguments, []string{file})...).Run(); err != nil {
		return refuseEdit(fmt.Sprintf("sops cannot decrypt %s (%v)", terminal.Sanitize(f.path), err),
			"Run the command on the computer that has your private key, or set SOPS_AGE_KEY_FILE or\n"+
				"SOPS_AGE_SSH_PRIVATE_KEY_FILE. sops cannot use an SSH agent. `sops decrypt FILE` shows the cause."+skipHint)
	}
	data, err := os.ReadFile(file)
	if err == nil {
		_, err = sops.Parse(f.path, data)
	}
	if err != nil {
		return fmt.Errorf("read %s after sops has changed it: %w", terminal.Sanitize(f.path), err)
	}
	s.edited, s.changes = append(s.edited, f), append(s.changes, cli.FileChange{Path: f.path, Data: data})
	return nil
}

// editConfig edits .sops.yaml, if the clone has that file.
func (s *secretsEdit) editConfig(edit func([]byte) ([]byte, error)) error {
	old, err := os.ReadFile(filepath.Join(s.dir, stackimport.SOPSFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	text, err := edit(old)
	if err != nil {
		return refuseEdit("cannot edit .sops.yaml: "+err.Error(), "Fix that file, or add --no-secrets to change only the trust policy.")
	}
	if !bytes.Equal(old, text) {
		s.changes = slices.Insert(s.changes, 0, cli.FileChange{Path: stackimport.SOPSFile, Data: text})
	}
	return nil
}

// compileAffected compiles the working tree's deployments that have an edited file, by their display names. A deployment
// that is invalid or cannot be read is nil; the plan reports why.
func (s *secretsEdit) compileAffected(ctx context.Context) map[string]*desired.Deployment {
	compiled := map[string]*desired.Deployment{}
	if len(s.edited) == 0 {
		return compiled
	}
	folders := map[string]bool{}
	for _, f := range s.edited {
		folders[deploymentFolder(f.path)] = true
	}
	drafts, err := readDrafts(ctx, s.dir)
	if err != nil {
		return map[string]*desired.Deployment{"each deployment with an edited file": nil}
	}
	for name, draft := range drafts {
		if folders[draft.Folder] {
			if draft.OnlyIfRunning {
				name = "(if it runs) " + name
			}
			if d, err := draft.Compile(); err == nil || !draft.OnlyIfRunning {
				compiled[name] = d
			}
		}
	}
	return compiled
}

// replacedServices lists the services whose replicas are replaced.
func replacedServices(before, after map[string]*desired.Deployment) (services []string) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if before[name] == nil || after[name] == nil {
			services = append(services, name+" (unknown, because it is invalid; see `jaco status plan`)")
			continue
		}
		for _, change := range desired.Diff(before[name], after[name]) {
			if change.Kind == desired.Replaced {
				services = append(services, name+"/"+change.Service)
			}
		}
	}
	return services
}
