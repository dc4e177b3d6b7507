package localgit

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ScratchIndex runs git on a temporary copy of a repository's index. New objects go to a temporary
// directory too, so the repository does not change. Call MoveTo before any command that writes.
type ScratchIndex struct {
	Dir string
	env []string
}

// MoveTo makes later commands use an index and an object directory in temp.
func (s *ScratchIndex) MoveTo(ctx context.Context, temp string) error {
	realObjects, err := s.gitPath(ctx, "objects")
	if err != nil {
		return err
	}
	if err := s.copyTo(ctx, temp); err != nil {
		return err
	}
	objects := filepath.Join(temp, "objects")
	s.env = append(s.env, "GIT_OBJECT_DIRECTORY="+objects)
	if err := os.MkdirAll(filepath.Join(objects, "info"), 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(objects, "info", "alternates"), []byte(filepath.ToSlash(realObjects)+"\n"), 0o600)
}

// indexVariable returns the environment variable that selects the index in a temporary directory.
func indexVariable(temp string) string { return "GIT_INDEX_FILE=" + filepath.Join(temp, "index") }

// copyTo makes later commands use a copy of the index in temp. New objects still go to the repository.
func (s *ScratchIndex) copyTo(ctx context.Context, temp string) error {
	realIndex, err := s.gitPath(ctx, "index")
	if err != nil {
		return err
	}
	s.env = []string{indexVariable(temp)}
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
	index := filepath.Join(temp, "index")
	return errors.Join(os.WriteFile(index, data, 0o600), os.Chtimes(index, info.ModTime(), info.ModTime()))
}

// AddAll stages the files below some top-level paths as "git add --all" would. Unlike that command, it accepts a path
// that is missing, ignored, or outside of a sparse checkout.
func (s *ScratchIndex) AddAll(ctx context.Context, tops []string) error {
	names, err := s.checkedOutFiles(ctx, tops)
	if err != nil {
		return err
	}
	isIgnored := func(name string) bool { return len(WouldIgnore(ctx, s.Dir, []string{name + "/"}, "--no-index")) > 0 }
	for _, top := range tops {
		mode := "--all"
		switch isFolder := strings.Contains("\x00"+names, "\x00"+top+"/"); {
		case isFolder && isIgnored(top):
			mode = "--update" // only its tracked files count
		case !isFolder && !strings.Contains("\x00"+names, "\x00"+top+"\x00"):
			continue
		}
		if _, err := s.Run(ctx, "add", "--sparse", mode, "--", top); err != nil {
			return err
		}
	}
	return nil
}

// VisibleFiles returns the files below some top-level paths that git tracks or does not ignore. Each ends with a zero
// byte.
func (s *ScratchIndex) VisibleFiles(ctx context.Context, tops []string) (string, error) {
	return s.Run(ctx, append([]string{"ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"},
		tops...)...)
}

// checkedOutFiles is like VisibleFiles, but leaves out the files that a sparse checkout omits.
func (s *ScratchIndex) checkedOutFiles(ctx context.Context, tops []string) (string, error) {
	args := []string{"ls-files", "-z", "-t", "--cached", "--others", "--exclude-standard", "--"}
	entries, err := s.Run(ctx, append(args, tops...)...)
	var names strings.Builder
	for entry := range strings.SplitSeq(entries, "\x00") {
		if state, name, found := strings.Cut(entry, " "); found && state != "S" {
			names.WriteString(name + "\x00")
		}
	}
	return names.String(), err
}

// gitPath returns the absolute path of a file in the repository's git directory.
func (s *ScratchIndex) gitPath(ctx context.Context, name string) (string, error) {
	out, err := s.Run(ctx, "rev-parse", "--git-path", name)
	if err != nil {
		return "", err
	}
	path := strings.TrimSuffix(out, "\n")
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.Dir, path)
	}
	return filepath.Abs(path)
}

func (s *ScratchIndex) command(ctx context.Context, args ...string) *exec.Cmd {
	// A split index would write its shared part into the repository.
	cmd := command(ctx, s.Dir, append([]string{"-c", "core.splitIndex=false"}, args...)...)
	cmd.Env = append(os.Environ(), s.env...)
	return cmd
}

// Run runs git and returns its standard output.
func (s *ScratchIndex) Run(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := s.command(ctx, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", errors.Join(ctx.Err(), fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes())))
	}
	return string(out), nil
}

// Attributes returns the output of "git check-attr -z" for a list of paths that each end with a zero byte.
func (s *ScratchIndex) Attributes(ctx context.Context, paths string, attributes ...string) (string, error) {
	cmd := s.command(ctx, append([]string{"check-attr", "-z", "--stdin"}, attributes...)...)
	cmd.Stdin = strings.NewReader(paths)
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git check-attr: %w", err)
	}
	return string(out), nil
}

// ReadObjects calls read with the output of "git cat-file --batch" for ids, which has one object ID per line.
func (s *ScratchIndex) ReadObjects(ctx context.Context, ids string, read func(*bufio.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := s.command(ctx, "cat-file", "--batch")
	cmd.Stdin = strings.NewReader(ids)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("run git cat-file: %w", err)
	}
	if err := read(bufio.NewReader(out)); err != nil {
		cancel()
		_ = cmd.Wait() // reports only that git was killed
		return err
	}
	return cmd.Wait()
}
