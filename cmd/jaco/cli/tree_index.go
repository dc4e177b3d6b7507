package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// GitModes maps the modes in git's index to the modes of a plan. It lacks only the mode of a nested
// repository.
var GitModes = map[string]dryrun.Mode{"100644": dryrun.Plain, "100755": dryrun.Executable, "120000": dryrun.Symlink}

// readStaged reads the files below the top-level paths as "git add --all" would stage them. A
// commit can differ from the files on disk: git converts line endings, skips ignored files, and
// keeps executable bits and symbolic links that the file system cannot store.
//
// It returns false if git is not installed, or sees none of the paths.
func (t *treeReader) readStaged(ctx context.Context, tops []string) (found bool, err error) {
	return withStaged(ctx, t.dir, tops, func(index localgit.ScratchIndex) error {
		if err := refuseHidingAttributes(ctx, index, tops); err != nil {
			return err
		}
		return t.readEntries(ctx, index, tops)
	})
}

// withStaged stages the top-level paths in a temporary index, and calls use with it. It returns false as readStaged does.
func withStaged(ctx context.Context, dir string, tops []string, use func(localgit.ScratchIndex) error) (found bool, err error) {
	index := localgit.ScratchIndex{Dir: dir}
	visible, listErr := index.VisibleFiles(ctx, tops)
	if listErr != nil || visible == "" {
		return false, ctx.Err()
	}
	temp, err := os.MkdirTemp("", "jaco-plan-")
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	if err := index.MoveTo(ctx, temp); err != nil {
		return false, err
	}
	if err := index.AddAll(ctx, tops); err != nil {
		return false, err
	}
	return true, use(index)
}

// refuseHidingAttributes returns an error if git shows a file differently from what a commit contains. Anyone who can
// push can add a .gitattributes file, because it needs no approval.
func refuseHidingAttributes(ctx context.Context, index localgit.ScratchIndex, tops []string) error {
	paths, err := index.Run(ctx, append([]string{"ls-files", "-z", "--"}, tops...)...)
	if err != nil {
		return err
	}
	out, err := index.Attributes(ctx, paths, "ident", "working-tree-encoding")
	if err != nil {
		return err
	}
	for fields := range slices.Chunk(strings.Split(strings.TrimSuffix(out, "\x00"), "\x00"), 3) { // path, attribute, value
		if len(fields) == 3 && fields[2] != "unspecified" && fields[2] != "unset" && dryrun.Relevant(fields[0]) {
			return fmt.Errorf("%q has the git attribute %s, which can hide parts of the file from you and from the plan: "+
				"remove the attribute from .gitattributes, and check the file with `git show HEAD:FILE`", fields[0], fields[1])
		}
	}
	return nil
}

// readEntries reads the files of an index below the top-level paths.
func (t *treeReader) readEntries(ctx context.Context, index localgit.ScratchIndex, tops []string) error {
	entries, err := index.Run(ctx, append([]string{"ls-files", "-z", "--stage", "--"}, tops...)...)
	if err != nil {
		return err
	}
	var files []dryrun.File
	var ids strings.Builder
	for entry := range strings.FieldsFuncSeq(entries, func(r rune) bool { return r == 0 }) {
		meta, path, _ := strings.Cut(entry, "\t")
		mode, rest, _ := strings.Cut(meta, " ")
		id, _, _ := strings.Cut(rest, " ")
		if !dryrun.Relevant(path) {
			continue
		}
		if GitModes[mode] == "" {
			if err := t.walk(path); err != nil {
				return err
			}
			continue
		}
		files = append(files, dryrun.File{Path: path, Mode: GitModes[mode]})
		ids.WriteString(id + "\n")
	}
	return index.ReadObjects(ctx, ids.String(), func(out *bufio.Reader) error { return t.readBlobs(out, files) })
}

// readBlobs reads the content of each file from the output of "git cat-file --batch".
func (t *treeReader) readBlobs(out *bufio.Reader, files []dryrun.File) error {
	for _, f := range files {
		var id string
		var size int64
		if _, err := fmt.Fscanf(out, "%s blob %d\n", &id, &size); err != nil {
			return fmt.Errorf("read %s from git: %w", f.Path, err)
		}
		if err := t.limits.Add(f.Path, size); err != nil {
			return err
		}
		data := make([]byte, size+1) // git appends a newline
		if _, err := io.ReadFull(out, data); err != nil {
			return fmt.Errorf("read %s from git: %w", f.Path, err)
		}
		f.Data = data[:size]
		t.files = append(t.files, f)
	}
	return nil
}
