package localgit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// ErrNoHead means that git cannot resolve HEAD for a directory.
var ErrNoHead = errors.New("no git repository with a commit")

// Head reads the git objects of a working tree's repository through "git cat-file". It does not
// check objects against their hashes; its callers do.
type Head struct {
	Commit signing.Hash
	Tree   signing.Hash // the directory's tree, which may be a subtree of the commit
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
}

var _ signing.Source = (*Head)(nil)

// OpenHead opens the HEAD commit of the repository that contains dir. It returns ErrNoHead if git
// is not installed, HEAD does not exist, or dir is not part of HEAD.
func OpenHead(ctx context.Context, dir string) (*Head, error) {
	h := &Head{}
	for _, want := range []struct {
		what string
		to   *signing.Hash
	}{{"HEAD^{commit}", &h.Commit}, {"HEAD:./", &h.Tree}} {
		var err error
		if *want.to, err = ReadID(ctx, dir, "rev-parse", "--verify", "--quiet", want.what); err != nil {
			return nil, explainMissingHead(ctx, dir)
		}
	}
	h.cmd = command(ctx, dir, "cat-file", "--batch")
	var err error
	if h.in, err = h.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := h.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	h.out = bufio.NewReader(out)
	if err := h.cmd.Start(); err != nil {
		return nil, fmt.Errorf("run git cat-file: %w", err)
	}
	return h, nil
}

// Close stops the git process and waits for it to exit.
func (h *Head) Close() error {
	return errors.Join(h.in.Close(), h.cmd.Wait())
}

// Object implements signing.Source.
func (h *Head) Object(id signing.Hash) (signing.Object, error) {
	if _, err := fmt.Fprintln(h.in, id); err != nil {
		return signing.Object{}, fmt.Errorf("request object %s from git: %w", id.Short(), err)
	}
	line, err := h.out.ReadString('\n')
	if err != nil {
		return signing.Object{}, fmt.Errorf("read object %s from git: %w", id.Short(), err)
	}
	words := strings.Fields(line)
	if len(words) != 3 {
		return signing.Object{}, fmt.Errorf("%s: %w in the repository", id.Short(), signing.ErrNotFound)
	}
	size, err := strconv.ParseInt(words[2], 10, 64)
	if err == nil && words[1] == "blob" && size > signing.MaxBlobSize {
		proof, err := signing.NewSizeProof(h.out, size)
		if err == nil {
			_, err = h.out.Discard(1) // git appends a newline
		}
		if err != nil {
			return signing.Object{}, fmt.Errorf("read object %s from git: %w", id.Short(), err)
		}
		return proof, nil
	}
	if err != nil || size < 0 || size > desired.MaxTotalBytes {
		return signing.Object{}, fmt.Errorf("object %s has %s bytes, which exceeds the limit of %d", id.Short(), words[2], desired.MaxTotalBytes)
	}
	data := make([]byte, size+1) // git appends a newline
	if _, err := io.ReadFull(h.out, data); err != nil {
		return signing.Object{}, fmt.Errorf("read object %s from git: %w", id.Short(), err)
	}
	o := signing.Object{Data: data[:size]}
	switch words[1] {
	case "commit":
		o.Type = signing.CommitObject
	case "tree":
		o.Type = signing.TreeObject
	case "blob":
		o.Type = signing.BlobObject
	default:
		o.Type = signing.TagObject
	}
	return o, nil
}

// explainMissingHead returns ErrNoHead, unless the repository has hashes that JACO cannot read.
func explainMissingHead(ctx context.Context, dir string) error {
	format, _ := Output(ctx, dir, "rev-parse", "--show-object-format") // empty outside of a repository
	if strings.TrimSpace(format) != "sha256" {
		return ErrNoHead
	}
	return fmt.Errorf("the repository in %s uses SHA-256, but JACO reads only SHA-1 repositories; "+
		"create the fleet repository with `git init --object-format=sha1`", dir)
}
