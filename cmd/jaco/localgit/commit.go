package localgit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Commit is a set of edits on top of a parent. Creating it changes no ref, and neither the working tree nor the index.
type Commit struct {
	Parent  signing.Hash
	Edits   []Edit
	Message string
}

// Draft creates the commit without a signature, for a review.
func (c Commit) Draft(ctx context.Context, dir string) (signing.Hash, error) {
	return c.create(ctx, dir, "-c", "user.name=jaco", "-c", "user.email=jaco@invalid", "commit-tree", "--no-gpg-sign")
}

// Sign creates the commit with the user's identity and signing key.
func (c Commit) Sign(ctx context.Context, dir string) (signing.Hash, error) {
	return c.create(ctx, dir, "commit-tree", "--gpg-sign")
}

// create writes the commit's tree, and passes it to the given "git commit-tree" command.
func (c Commit) create(ctx context.Context, dir string, commitTree ...string) (signing.Hash, error) {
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

func (c Commit) writeTree(ctx context.Context, dir string) (tree string, err error) {
	temp, err := os.MkdirTemp("", "jaco-index-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	index := ScratchIndex{Dir: dir, env: []string{indexVariable(temp)}}
	if _, err := index.Run(ctx, "read-tree", c.Parent.String()); err != nil {
		return "", err
	}
	if err := index.stage(ctx, c.Edits); err != nil {
		return "", err
	}
	tree, err = index.Run(ctx, "write-tree")
	return strings.TrimSpace(tree), err
}

// stage writes edits to the index.
func (s *ScratchIndex) stage(ctx context.Context, edits []Edit) error {
	var entries strings.Builder
	for _, e := range edits {
		fmt.Fprintf(&entries, "%06o %s\t%s\x00", e.Mode, e.Blob, e.Path)
	}
	cmd := s.command(ctx, "update-index", "--add", "-z", "--index-info")
	cmd.Stdin = strings.NewReader(entries.String())
	_, err := output(cmd, "update-index")
	return err
}
