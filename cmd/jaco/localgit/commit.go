package localgit

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// FileCommit is a commit that writes one file. Creating it changes no ref, and neither the working tree nor the index.
type FileCommit struct {
	Parent  signing.Hash
	Path    string // relative to the root of the repository
	Data    []byte // nil removes the file
	Message string
}

// Draft creates the commit without a signature, for a review.
func (c FileCommit) Draft(ctx context.Context, dir string) (signing.Hash, error) {
	return c.create(ctx, dir, "-c", "user.name=jaco", "-c", "user.email=jaco@invalid", "commit-tree", "--no-gpg-sign")
}

// Sign creates the commit with the user's identity and signing key.
func (c FileCommit) Sign(ctx context.Context, dir string) (signing.Hash, error) {
	return c.create(ctx, dir, "commit-tree", "--gpg-sign")
}

// create writes the commit's tree, and passes it to the given "git commit-tree" command.
func (c FileCommit) create(ctx context.Context, dir string, commitTree ...string) (signing.Hash, error) {
	tree, err := c.writeTree(ctx, dir)
	if err != nil {
		return signing.Hash{}, err
	}
	cmd := command(ctx, dir, append(commitTree, "-p", c.Parent.String(), "-m", c.Message, tree)...)
	out, err := output(cmd, "commit-tree")
	if err != nil {
		return signing.Hash{}, err
	}
	return signing.ParseHash(strings.TrimSpace(out))
}

func (c FileCommit) writeTree(ctx context.Context, dir string) (tree string, err error) {
	temp, err := os.MkdirTemp("", "jaco-index-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	git := func(input string, args ...string) (string, error) {
		// A split index would write its shared part into the repository.
		cmd := command(ctx, dir, append([]string{"-c", "core.splitIndex=false"}, args...)...)
		cmd.Env = append(os.Environ(), "GIT_INDEX_FILE="+filepath.Join(temp, "index"))
		cmd.Stdin = strings.NewReader(input)
		out, err := output(cmd, args[0])
		return strings.TrimSpace(out), err
	}
	if _, err := git("", "read-tree", c.Parent.String()); err != nil {
		return "", err
	}
	entry := "0 " + signing.Hash{}.String() // mode 0 removes the path
	if c.Data != nil {
		blob, err := git(string(c.Data), "hash-object", "-w", "--no-filters", "--stdin")
		if err != nil {
			return "", err
		}
		entry = "100644 " + blob
	}
	if _, err := git(entry+"\t"+c.Path+"\x00", "update-index", "--add", "-z", "--index-info"); err != nil {
		return "", err
	}
	return git("", "write-tree")
}
