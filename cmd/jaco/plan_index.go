package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/scheduler/preview"
)

// gitModes maps the modes in git's index to the modes of a plan. It lacks only the mode of a nested
// repository.
var gitModes = map[string]preview.Mode{"100644": preview.Plain, "100755": preview.Executable, "120000": preview.Symlink}

// scratchIndex runs git on a temporary copy of a repository's index. New objects go to a temporary
// directory too, so the repository does not change.
type scratchIndex struct {
	dir string
	env []string
}

// readStaged reads the files below the top-level paths as "git add --all" would stage them. A
// commit can differ from the files on disk: git converts line endings, skips ignored files, and
// keeps executable bits and symbolic links that the file system cannot store.
//
// It returns false if git is not installed, or sees none of the paths.
func (t *treeReader) readStaged(ctx context.Context, tops []string) (found bool, err error) {
	index := scratchIndex{dir: t.dir}
	visible, listErr := index.run(ctx, append([]string{"ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"}, tops...)...)
	if listErr != nil || visible == "" {
		return false, ctx.Err()
	}
	// "git add" fails for a path that matches nothing.
	tops = slices.DeleteFunc(slices.Clone(tops), func(top string) bool {
		return !strings.Contains("\x00"+visible, "\x00"+top+"\x00") && !strings.Contains("\x00"+visible, "\x00"+top+"/")
	})
	temp, err := os.MkdirTemp("", "jaco-plan-")
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	if err := index.moveTo(ctx, temp); err != nil {
		return false, err
	}
	if _, err := index.run(ctx, append([]string{"add", "--all", "--"}, tops...)...); err != nil {
		return false, err
	}
	entries, err := index.run(ctx, append([]string{"ls-files", "-z", "--stage", "--"}, tops...)...)
	if err != nil {
		return false, err
	}
	if err := index.refuseHidingAttributes(ctx, tops); err != nil {
		return false, err
	}
	return true, t.readEntries(ctx, index, entries)
}

// refuseHidingAttributes returns an error if git shows a file differently from what a commit contains. Anyone who can
// push can add a .gitattributes file, because it needs no approval.
func (s *scratchIndex) refuseHidingAttributes(ctx context.Context, tops []string) error {
	paths, err := s.run(ctx, append([]string{"ls-files", "-z", "--"}, tops...)...)
	if err != nil {
		return err
	}
	cmd := s.command(ctx, "check-attr", "-z", "--stdin", "ident", "working-tree-encoding")
	cmd.Stdin = strings.NewReader(paths)
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("git check-attr: %w", err)
	}
	for fields := range slices.Chunk(strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"), 3) { // path, attribute, value
		if len(fields) == 3 && fields[2] != "unspecified" && fields[2] != "unset" && preview.Relevant(fields[0]) {
			return fmt.Errorf("%q has the git attribute %s, which can hide parts of the file from you and from the plan: "+
				"remove the attribute from .gitattributes, and check the file with `git show HEAD:FILE`", fields[0], fields[1])
		}
	}
	return nil
}

// readEntries reads the files in the output of "git ls-files -z --stage".
func (t *treeReader) readEntries(ctx context.Context, index scratchIndex, entries string) error {
	var files []preview.File
	var ids strings.Builder
	for entry := range strings.FieldsFuncSeq(entries, func(r rune) bool { return r == 0 }) {
		meta, path, _ := strings.Cut(entry, "\t")
		mode, rest, _ := strings.Cut(meta, " ")
		id, _, _ := strings.Cut(rest, " ")
		if !preview.Relevant(path) {
			continue
		}
		if gitModes[mode] == "" {
			if err := t.walk(path); err != nil {
				return err
			}
			continue
		}
		files = append(files, preview.File{Path: path, Mode: gitModes[mode]})
		ids.WriteString(id + "\n")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := index.command(ctx, "cat-file", "--batch")
	cmd.Stdin = strings.NewReader(ids.String())
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("run git cat-file: %w", err)
	}
	if err := t.readBlobs(bufio.NewReader(out), files); err != nil {
		cancel()
		_ = cmd.Wait() // reports only that git was killed
		return err
	}
	return cmd.Wait()
}

// readBlobs reads the content of each file from the output of "git cat-file --batch".
func (t *treeReader) readBlobs(out *bufio.Reader, files []preview.File) error {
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

// moveTo makes later commands use an index and an object directory in temp.
func (s *scratchIndex) moveTo(ctx context.Context, temp string) error {
	realIndex, err := s.gitPath(ctx, "index")
	if err != nil {
		return err
	}
	realObjects, err := s.gitPath(ctx, "objects")
	if err != nil {
		return err
	}
	index, objects := filepath.Join(temp, "index"), filepath.Join(temp, "objects")
	s.env = []string{"GIT_INDEX_FILE=" + index, "GIT_OBJECT_DIRECTORY=" + objects}
	if err := os.MkdirAll(filepath.Join(objects, "info"), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(objects, "info", "alternates"), []byte(filepath.ToSlash(realObjects)+"\n"), 0o600); err != nil {
		return err
	}
	info, err := os.Stat(realIndex)
	if errors.Is(err, fs.ErrNotExist) { // nothing was ever staged
		return nil
	}
	if err != nil {
		return err
	}
	data, err := os.ReadFile(realIndex)
	if err != nil {
		return err
	}
	// Git needs the index's modification time to detect files that changed in the same instant.
	return errors.Join(os.WriteFile(index, data, 0o600), os.Chtimes(index, info.ModTime(), info.ModTime()))
}

// gitPath returns the absolute path of a file in the repository's git directory.
func (s *scratchIndex) gitPath(ctx context.Context, name string) (string, error) {
	out, err := s.run(ctx, "rev-parse", "--git-path", name)
	if err != nil {
		return "", err
	}
	path := strings.TrimSuffix(out, "\n")
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.dir, path)
	}
	return filepath.Abs(path)
}

func (s *scratchIndex) command(ctx context.Context, args ...string) *exec.Cmd {
	// A split index would write its shared part into the repository.
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", s.dir, "-c", "core.splitIndex=false"}, args...)...)
	cmd.Env = append(os.Environ(), s.env...)
	return cmd
}

// run runs git and returns its standard output.
func (s *scratchIndex) run(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := s.command(ctx, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", errors.Join(ctx.Err(), fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes())))
	}
	return string(out), nil
}
