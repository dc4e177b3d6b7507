package localgit

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Edit is the change of one file. Its content is a blob, so a later write to the file does not change it.
type Edit struct {
	Path string // relative to the root of the repository
	Mode uint32 // as in a tree; 0 removes the file
	Blob signing.Hash
}

// Version returns the file after the edit.
func (e Edit) Version() signing.FileVersion {
	return signing.FileVersion{Path: e.Path, Content: e.Blob, Mode: e.Mode}
}

// StoreFile returns the edit that gives a regular file a content. If data is nil, the edit removes the file.
func StoreFile(ctx context.Context, dir, path string, data []byte) (Edit, error) {
	if data == nil {
		return Edit{Path: path}, nil
	}
	cmd := command(ctx, dir, "hash-object", "-w", "--no-filters", "--stdin")
	cmd.Stdin = strings.NewReader(string(data))
	out, err := output(cmd, "hash-object")
	if err != nil {
		return Edit{}, err
	}
	blob, err := signing.ParseHash(strings.TrimSpace(out))
	return Edit{Path: path, Mode: signing.ModeFile, Blob: blob}, err
}

// Diff returns the edits that turn one commit or tree into another. If paths are given, it compares only those.
func Diff(ctx context.Context, dir string, from, to signing.Hash, paths ...string) ([]Edit, error) {
	return diffTree(ctx, dir, append([]string{from.String(), to.String(), "--"}, paths...)...)
}

func diffTree(ctx context.Context, dir string, args ...string) (edits []Edit, err error) {
	out, err := Output(ctx, dir, append([]string{"diff-tree", "-r", "-z", "--no-renames", "--no-abbrev"}, args...)...)
	if err != nil {
		return nil, err
	}
	for pair := range slices.Chunk(splitNames([]byte(out)), 2) {
		fields := strings.Fields(pair[0])       // both modes, both objects, and the status
		blob, _ := signing.ParseHash(fields[3]) // git prints full hashes
		mode, _ := strconv.ParseUint(fields[1], 8, 32)
		edits = append(edits, Edit{Path: pair[1], Mode: uint32(mode), Blob: blob})
	}
	return edits, nil
}

// Uncommitted returns the edits that "git add --all" and "git commit" would add to a commit below some top-level
// paths. The directory must be the root of the clone. The function stores the blobs, but does not change the index.
func Uncommitted(ctx context.Context, dir string, head signing.Hash, tops []string) (_ []Edit, err error) {
	temp, err := os.MkdirTemp("", "jaco-index-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	index := ScratchIndex{Dir: dir}
	if err := index.copyTo(ctx, temp); err != nil {
		return nil, err
	}
	if err := index.AddAll(ctx, tops); err != nil {
		return nil, err
	}
	out, err := index.Run(ctx, "write-tree")
	if err != nil {
		return nil, err
	}
	tree, err := signing.ParseHash(strings.TrimSpace(out))
	if err != nil {
		return nil, err
	}
	return Diff(ctx, dir, head, tree, tops...)
}

// Checkout moves the current branch and the working tree from the parent of a commit to another commit, as if that
// commit had been made first. The commit's edits are therefore replaced, but all other and later edits stay. If that is
// impossible, Checkout returns an error, and changes no file.
func Checkout(ctx context.Context, dir string, from Commit, to signing.Hash) error {
	head, err := ReadID(ctx, dir, "rev-parse", "--verify", "HEAD")
	if err != nil {
		return err
	}
	if head != from.Parent {
		return errors.New("another git command has moved HEAD")
	}
	local, err := from.Draft(ctx, dir)
	if err != nil {
		return err
	}
	index := ScratchIndex{Dir: dir} // the real index, because it has not been moved
	if err := index.stage(ctx, from.Edits); err != nil {
		return err
	}
	_, _ = Output(ctx, dir, "update-index", "-q", "--refresh") // it fails for a file with later edits
	if _, err := Output(ctx, dir, "read-tree", "-m", "-u", local.String(), to.String()); err != nil {
		return err
	}
	_, err = Output(ctx, dir, "update-ref", "-m", "jaco audit review", "HEAD", to.String(), head.String())
	if err != nil {
		return err
	}
	if _, absent := ReadID(ctx, dir, "rev-parse", "--verify", "--quiet", "REVERT_HEAD"); absent == nil {
		_, err = Output(ctx, dir, "revert", "--quit") // like git commit, end "git revert --no-commit"
	}
	return err
}

// FastForward updates the current branch from its fetched upstream, if git can do that without touching an edited file.
func FastForward(ctx context.Context, dir string) {
	// Each caller also works in a clone that is behind.
	_, _ = Output(ctx, dir, "merge", "--quiet", "--ff-only", "--no-autostash", "@{upstream}")
}
