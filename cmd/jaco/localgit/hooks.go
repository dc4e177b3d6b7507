package localgit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// commitHooks lists the hooks that "git commit" runs before it creates a commit, in their order.
var commitHooks = []string{"pre-commit", "prepare-commit-msg", "commit-msg"}

// RunHooks runs the clone's commit hooks on a temporary index with the commit's edits. It returns the message, which a
// hook may have edited. It returns an error if a hook fails or changes the files, which the user has not reviewed then.
func (c Commit) RunHooks(ctx context.Context, dir string, messages io.Writer) (message string, err error) {
	index := ScratchIndex{Dir: dir}
	if !HasHooks(ctx, dir, commitHooks...) {
		return c.Message, nil
	}
	temp, err := os.MkdirTemp("", "jaco-hooks-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	before, err := index.stageOnHead(ctx, temp, c.Edits)
	if err != nil {
		return "", err
	}
	file := filepath.Join(temp, "COMMIT_EDITMSG")
	if err := os.WriteFile(file, []byte(c.Message+"\n"), 0o600); err != nil {
		return "", err
	}
	arguments := map[string][]string{"prepare-commit-msg": {file, "message"}, "commit-msg": {file}}
	for _, hook := range commitHooks {
		cmd := index.command(ctx, append([]string{"hook", "run", "--ignore-missing", hook, "--"},
			arguments[hook]...)...)
		cmd.Env = append(cmd.Env, "GIT_EDITOR=:")
		cmd.Stdout = messages
		cmd.Stderr = messages
		if err := cmd.Run(); err != nil {
			return "", fmt.Errorf("the clone's %s hook has failed: %w", hook, err)
		}
	}
	if after, err := index.Run(ctx, "write-tree"); err != nil || after != before {
		return "", errors.Join(errors.New("a commit hook of the clone has changed the files"), err)
	}
	edited, err := os.ReadFile(file)
	return strings.TrimSpace(string(edited)), err
}

// HasHooks reports whether a clone has a file for one of the named hooks, or any hook in its configuration.
func HasHooks(ctx context.Context, dir string, names ...string) bool {
	s := ScratchIndex{Dir: dir}
	hooks, err := s.gitPath(ctx, "hooks")
	exists := func(hook string) bool {
		_, err := os.Stat(filepath.Join(hooks, hook))
		return err == nil
	}
	configured, _ := s.Run(ctx, "config", "--get-regexp", `^hook\.`) // git fails if no key matches
	return err != nil || configured != "" || slices.ContainsFunc(names, exists)
}

// stageOnHead moves the index to temp, gives it the files of HEAD with some edits, and returns its tree. Unlike a new
// index, a copy keeps the files that a sparse checkout omits.
func (s *ScratchIndex) stageOnHead(ctx context.Context, temp string, edits []Edit) (tree string, err error) {
	if err := s.copyTo(ctx, temp); err != nil {
		return "", err
	}
	if _, err := s.Run(ctx, "read-tree", "--reset", "HEAD"); err != nil {
		return "", err
	}
	if err := s.stage(ctx, edits); err != nil {
		return "", err
	}
	return s.Run(ctx, "write-tree")
}
