package localgit

import (
	"context"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Outgoing returns the commits that a push of tip would send to a remote, newest first, and their parents there.
// The remote has its remote-tracking branches, and the commits in pushed, which the clone may lack.
func Outgoing(
	ctx context.Context, dir, remote string, tip signing.Hash, pushed []string,
) (commits, bases []signing.Hash, err error) {
	var excluded strings.Builder
	for _, id := range pushed {
		excluded.WriteString("^" + id + "\n")
	}
	cmd := command(ctx, dir, "rev-list", "--topo-order", "--boundary", "--ignore-missing", "--stdin", tip.String(),
		"--not", "--remotes="+remote)
	cmd.Stdin = strings.NewReader(excluded.String())
	out, err := output(cmd, "rev-list")
	for line := range strings.FieldsSeq(out) {
		text, isBase := strings.CutPrefix(line, "-")
		id, _ := signing.ParseHash(text) // git prints full hashes
		if isBase {
			bases = append(bases, id)
		} else {
			commits = append(commits, id)
		}
	}
	return commits, bases, err
}

// AddedBy returns the files that a commit adds or changes, compared with its first parent.
func AddedBy(ctx context.Context, dir string, commit signing.Hash) ([]Edit, error) {
	edits, err := diffTree(ctx, dir, "--root", "--no-commit-id", "--diff-merges=first-parent", commit.String())
	return slices.DeleteFunc(edits, func(edit Edit) bool { return edit.Blob.IsZero() }), err
}

// HistoryHas reports whether one of the commits or of their ancestors has a blob.
func HistoryHas(ctx context.Context, dir string, commits []signing.Hash, blob signing.Hash) bool {
	return slices.ContainsFunc(commits, func(commit signing.Hash) bool {
		out, _ := Output(ctx, dir, "log", "-1", "--format=%H", "--find-object="+blob.String(), commit.String(), "--")
		return out != ""
	})
}

// Untracked returns the files below some top-level paths that git neither tracks nor ignores.
func Untracked(ctx context.Context, dir string, tops []string) ([]string, error) {
	out, err := Output(ctx, dir, append([]string{"ls-files", "-z", "--others", "--exclude-standard", "--"}, tops...)...)
	return splitNames([]byte(out)), err
}
