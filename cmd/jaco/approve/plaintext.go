package approve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/secretguess"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/desired/yamlhint"
	"github.com/jaco-sh/jaco/signing"
)

// checkNoPlaintext returns an error if a push of a commit, or of a tag on it, would give the host a secret in
// plaintext. It checks each commit that is new to the host, because a later removal leaves the secret in the history.
// If isDraft is set, the commit holds the clone's edits.
func checkNoPlaintext(ctx context.Context, repo *cli.Clone, tip signing.Hash, isDraft bool) error {
	search := plaintextSearch{repo: repo, tip: tip}
	found, err := search.run(ctx, nil)
	if err == nil && len(found) > 0 {
		// The host may have the commits under a ref that the clone does not track, such as a pull request's.
		found, err = search.run(ctx, remoteCommits(ctx, repo))
	}
	if err != nil {
		return fmt.Errorf("search the new commits for secrets: %w", err)
	}
	if len(found) == 0 {
		return nil
	}
	if isDraft {
		return plaintextError(found, tip)
	}
	return plaintextError(found, signing.Hash{})
}

// remoteCommits returns the objects that the refs of the host point to, or nil if the host is unreachable.
func remoteCommits(ctx context.Context, repo *cli.Clone) (ids []string) {
	refs, _ := repo.Output(ctx, "ls-remote", repo.Remote(ctx))
	for line := range strings.Lines(refs) {
		id, _, _ := strings.Cut(line, "\t")
		ids = append(ids, id)
	}
	return ids
}

// plaintext is a secret in a version of a file. Its Line is 0 if it cannot be marked as public.
type plaintext struct {
	secretguess.Literal
	file   localgit.Edit
	commit signing.Hash
}

// plaintextSearch finds the secrets that the history of a commit adds to the host.
type plaintextSearch struct {
	repo *cli.Clone
	tip  signing.Hash
}

// run treats the remote-tracking branches and the given commits as pushed.
func (s plaintextSearch) run(ctx context.Context, pushed []string) (found []plaintext, err error) {
	commits, bases, err := localgit.Outgoing(ctx, s.repo.Dir, s.repo.Remote(ctx), s.tip, pushed)
	if err != nil {
		return nil, err
	}
	var secretFiles []string // a commit may name a file that an earlier commit has added
	for _, id := range commits {
		edits, err := localgit.AddedBy(ctx, s.repo.Dir, id)
		if err != nil {
			return nil, err
		}
		secretFiles = append(secretFiles, s.secretFiles(id, edits)...)
		for _, edit := range edits {
			inFile, err := s.searchFile(edit, secretFiles)
			if err != nil {
				return nil, err
			}
			for _, literal := range inFile {
				found = append(found, plaintext{Literal: literal, file: edit, commit: id})
			}
		}
	}
	return s.withoutPublic(ctx, found, bases), nil
}

// readFolder calls visit for each readable file below a folder of a commit.
func (s plaintextSearch) readFolder(id signing.Hash, folder string, visit func(name string, data []byte)) {
	commit, err := signing.ReadCommit(s.repo, id)
	if err != nil {
		return
	}
	files := signing.NewTreeFS(s.repo, commit.Tree)
	_ = fs.WalkDir(files, folder, func(name string, _ fs.DirEntry, _ error) error {
		if !isSearched(name) {
			return nil
		}
		if data, err := fs.ReadFile(files, name); err == nil {
			visit(name, data)
		}
		return nil
	})
}

// secretFiles returns the files that `secrets` names in the edited deployments of a commit.
func (s plaintextSearch) secretFiles(id signing.Hash, edits []localgit.Edit) (files []string) {
	var folders []string
	for _, edit := range edits {
		folders = append(folders, deploymentFolder(edit.Path))
	}
	for _, folder := range slices.Compact(folders) {
		if folder == "" {
			continue
		}
		s.readFolder(id, folder, func(name string, data []byte) {
			for _, file := range secretguess.SecretFiles(name, string(data)) {
				files = append(files, path.Join(folder, file), path.Join(path.Dir(name), file))
			}
		})
	}
	return files
}

// searchFile returns the secrets in a version of a file.
func (s plaintextSearch) searchFile(file localgit.Edit, secretFiles []string) ([]secretguess.Literal, error) {
	isRegular := file.Mode == signing.ModeFile || file.Mode == signing.ModeExecutable
	if !isRegular || !isSearched(file.Path) {
		return nil, nil
	}
	object, err := s.repo.Object(file.Blob)
	if err != nil {
		return nil, err
	}
	isNamed := slices.Contains(secretFiles, file.Path) || slices.Contains(secretFiles, sharedPath(file.Path))
	return findSecrets(file.Path, object.Data, isNamed), nil
}

// withoutPublic removes the values that the host already has in the bases, and the values that the tip declares public.
func (s plaintextSearch) withoutPublic(ctx context.Context, found []plaintext, bases []signing.Hash) []plaintext {
	if found = slices.DeleteFunc(found, func(p plaintext) bool { return p.IsPublic }); len(found) == 0 {
		return nil
	}
	public := map[string]bool{}
	for _, id := range append(bases, s.tip) {
		s.readFolder(id, ".", func(name string, data []byte) {
			for _, literal := range findSecrets(name, data, false) {
				public[literal.Value] = public[literal.Value] || literal.IsPublic || id != s.tip
			}
		})
	}
	tree, invalid := fleet.OpenCommit(s.repo, s.tip)
	return slices.DeleteFunc(found, func(p plaintext) bool {
		isGranted := invalid == nil && allowsPlaintext(tree.Written, p.file.Path)
		return isGranted || public[p.Value] || localgit.HistoryHas(ctx, s.repo.Dir, bases, p.file.Blob)
	})
}

// findSecrets returns the secrets in a file. If isNamed is set, the whole file is a secret.
func findSecrets(name string, data []byte, isNamed bool) (found []secretguess.Literal) {
	_, isEncrypted := sops.FormatOf(name)
	if !isEncrypted && !isNamed {
		return secretguess.FindInFile(name, string(yamlhint.UTF8(data)))
	}
	file, err := sops.Parse(name, data)
	if len(data) > 0 && (!isEncrypted || errors.Is(err, sops.ErrNotEncrypted)) {
		return []secretguess.Literal{{Value: string(data)}}
	}
	if err != nil {
		return nil
	}
	keys, _ := file.Unencrypted()
	for _, key := range keys {
		if secretguess.IsSecretName(key) && !strings.Contains(key, "_unencrypted") {
			found = append(found, secretguess.Literal{Name: key, Value: name + "\x00" + key})
		}
	}
	return found
}

// isSearched selects the files that JACO reads, and env files elsewhere. It omits image tags and sops' configuration.
func isSearched(name string) bool {
	base := path.Base(name)
	if base == desired.ImagesFile || base == readers.ConfigFile {
		return false
	}
	isEnvFile := strings.HasPrefix(base, ".env") || path.Ext(base) == ".env"
	return isEnvFile || strings.HasPrefix(name, "deployments/") || strings.HasPrefix(name, "keys/")
}

// deploymentFolder returns deployments/NAME for a file below that folder, and otherwise "".
func deploymentFolder(file string) string {
	if parts := strings.SplitN(file, "/", 3); len(parts) == 3 && parts[0] == "deployments" {
		return path.Join(parts[:2]...)
	}
	return ""
}

// sharedPath returns the path of the shared file that a file in env/NAME/ replaces, and any other path unchanged.
func sharedPath(file string) string {
	if parts := strings.SplitN(file, "/", 5); len(parts) == 5 && parts[2] == signing.EnvironmentsDir {
		return path.Join(parts[0], parts[1], parts[4])
	}
	return file
}

// allowsPlaintext reports whether a deployment that can read a file has the privilege clear-secrets.
func allowsPlaintext(trust *signing.Trust, file string) bool {
	at := secretfile.Locate(trust, file)
	return at.Folder != "" && slices.ContainsFunc(at.Environments(trust), func(environment string) bool {
		granted := trust.In(environment).FolderPrivileges(at.Folder, at.Folder)
		return slices.Contains(granted, desired.PrivilegeClearSecrets)
	})
}
