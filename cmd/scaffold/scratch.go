package scaffold

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// scratch is a temporary bare repository in which the account's own git builds the first commits.
// It uses only plumbing commands, so the user's hooks, filters and ignore rules change nothing.
type scratch struct {
	*Account
	// dir belongs to this process, and the account can read it. Only the repository in it belongs
	// to the account.
	dir string
	// gitDir is the repository in which git runs. It is the temporary one, except in SetUpClone.
	gitDir string
}

// newScratch creates the repository. The caller must remove dir.
func newScratch(ctx context.Context, account *Account) (*scratch, error) {
	if _, err := exec.LookPath("git"); err != nil {
		return nil, errors.New("git is not installed; init needs git 2.34 or newer to prepare an empty repository")
	}
	parent := ""
	if account.ids != nil {
		parent = "/tmp" // root's TMPDIR may be closed to the account
	}
	dir, err := os.MkdirTemp(parent, "jaco-init-")
	if err != nil {
		return nil, err
	}
	s := &scratch{Account: account, dir: dir}
	s.gitDir = s.repository()
	err = os.Mkdir(s.repository(), 0o700)
	if account.ids != nil {
		err = errors.Join(err, os.Chmod(dir, 0o711), //nolint:gosec // the account must reach the repository
			os.Chown(s.repository(), int(account.ids.uid), int(account.ids.gid)))
	}
	if err == nil {
		_, err = output(s.git(ctx, "init", "--quiet", "--bare", "--template=", "--object-format=sha1"))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create a temporary repository: %w", err), os.RemoveAll(dir))
	}
	return s, nil
}

func (s *scratch) repository() string { return filepath.Join(s.dir, "repo.git") }

func (s *scratch) git(ctx context.Context, args ...string) *exec.Cmd {
	cmd := s.command(ctx, s.dir, "git", append([]string{"--git-dir=" + s.gitDir}, args...)...)
	cmd.Env = append(cmd.Env, "GIT_DEFAULT_REF_FORMAT=files") // package gitsync cannot read reftables
	return cmd
}

// config returns a value of the account's git configuration, or "" if it is not set.
func (s *scratch) config(ctx context.Context, args ...string) (string, error) {
	value, err := output(s.git(ctx, append([]string{"config", "--default=", "--get"}, args...)...))
	if err != nil {
		return "", fmt.Errorf("read the git configuration of %s: %w", s.name, err)
	}
	return value, nil
}

// share writes public data to a file that the account can read, and returns the file's path.
func (s *scratch) share(name string, data []byte) (string, error) {
	path := filepath.Join(s.dir, name)
	return path, errors.Join(os.WriteFile(path, data, 0o600), os.Chmod(path, 0o644)) //nolint:gosec // the data is public
}

// commit adds a signed commit with the given files on top of parent, which is zero for the first
// commit, and points the branch to it.
func (s *scratch) commit(
	ctx context.Context, branch string, parent signing.Hash, files map[string][]byte, message string, key *signingKey,
) (signing.Hash, error) {
	tree, err := s.writeTree(ctx, files)
	if err != nil {
		return signing.Hash{}, fmt.Errorf("write the first files: %w", err)
	}
	options, err := s.commitOptions(ctx, key)
	if err != nil {
		return signing.Hash{}, err
	}
	args := slices.Concat(options, []string{"commit-tree", "-S", "-m", message, tree})
	if !parent.IsZero() {
		args = append(args, "-p", parent.String())
	}
	commit, err := output(s.git(ctx, args...))
	if err != nil {
		return signing.Hash{}, fmt.Errorf("git cannot sign with the key %s from %s: %w\n"+
			"Nothing was pushed. Signing needs git 2.34 or newer, and the private key: load an SSH key with ssh-add, and log in with `ssh -A`",
			key.fingerprint, key.origin, err)
	}
	if _, err := output(s.git(ctx, "update-ref", "refs/heads/"+branch, commit)); err != nil {
		return signing.Hash{}, fmt.Errorf("create branch %s: %w", branch, err)
	}
	return signing.ParseHash(commit)
}

// writeTree adds files to the index, and returns the ID of the index's tree.
func (s *scratch) writeTree(ctx context.Context, files map[string][]byte) (string, error) {
	for _, path := range slices.Sorted(maps.Keys(files)) {
		cmd := s.git(ctx, "hash-object", "-w", "--stdin")
		cmd.Stdin = bytes.NewReader(files[path])
		blob, err := output(cmd)
		if err != nil {
			return "", err
		}
		if _, err := output(s.git(ctx, "update-index", "--add", "--cacheinfo", "100644", blob, path)); err != nil {
			return "", err
		}
	}
	return output(s.git(ctx, "write-tree"))
}

// commitOptions returns git's options for the key, and for an author if the account has none.
func (s *scratch) commitOptions(ctx context.Context, key *signingKey) ([]string, error) {
	name, nameErr := s.config(ctx, "user.name")
	email, emailErr := s.config(ctx, "user.email")
	return []string{
		"-c", "gpg.format=" + key.format, "-c", "user.signingkey=" + key.selector, "-c", "i18n.commitEncoding=UTF-8",
		"-c", "user.name=" + cmp.Or(name, key.signer), "-c", "user.email=" + cmp.Or(email, key.email(), key.signer+"@localhost"),
	}, cmp.Or(nameErr, emailErr)
}

// push creates the branch in the remote repository, with the account's own credentials. It never
// forces, so it cannot replace a commit. SSH also accepts the host keys in knownHosts.
func (s *scratch) push(ctx context.Context, url, branch string, knownHosts []byte) error {
	ref := "refs/heads/" + branch
	cmd := s.git(ctx, "push", "--quiet", "--no-verify", "--no-signed", "--", url, ref+":"+ref)
	if len(knownHosts) > 0 && lookupEnv(s.env, "GIT_SSH") == "" {
		configured, err := s.config(ctx, "core.sshCommand")
		if err != nil {
			return err
		}
		if _, err := s.share("known_hosts", knownHosts); err != nil {
			return err
		}
		ssh := cmp.Or(lookupEnv(s.env, "GIT_SSH_COMMAND"), configured, "ssh")
		cmd.Env = append(cmd.Env, "GIT_SSH_COMMAND="+ssh+" -o 'GlobalKnownHostsFile=known_hosts /etc/ssh/ssh_known_hosts'")
	}
	_, err := output(cmd)
	return err
}
