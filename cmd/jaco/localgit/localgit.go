// Package localgit runs the user's git in a local clone. No other code of the CLI starts git.
//
// The CLI uses the installed git, and not a library, so that the user's configuration, credentials and
// signing key apply. Each function takes any directory in the clone.
package localgit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

func command(ctx context.Context, dir string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...)
}

// Output runs a git command and returns its standard output. An error includes git's messages.
func Output(ctx context.Context, dir string, args ...string) (string, error) {
	return output(command(ctx, dir, args...), args[0])
}

// Feed runs a git command with the given standard input. It skips the command if the input is empty.
func Feed(ctx context.Context, dir, input string, args ...string) error {
	if input == "" {
		return nil
	}
	cmd := command(ctx, dir, args...)
	cmd.Stdin = strings.NewReader(input)
	_, err := output(cmd, args[0])
	return err
}

func output(cmd *exec.Cmd, name string) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return "", errors.New("git must be installed to read a clone")
	}
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", name, err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

// Run runs a git command, and writes all its output to messages, for the user to read.
func Run(ctx context.Context, dir string, messages io.Writer, args ...string) error {
	cmd := command(ctx, dir, args...)
	cmd.Stdout, cmd.Stderr = messages, messages
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("git %s: %w", args[0], err)
	}
	return nil
}

// ReadID runs a git command in dir and parses its output as one object ID.
func ReadID(ctx context.Context, dir string, args ...string) (signing.Hash, error) {
	out, err := command(ctx, dir, args...).Output()
	if err != nil {
		return signing.Hash{}, fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return signing.ParseHash(strings.TrimSpace(string(out)))
}

// ResolveCommit returns the commit that a user's argument names. Unlike git, it prefers a branch to a tag of the same
// name, because anyone who can push may create a tag named origin/main.
func ResolveCommit(ctx context.Context, dir, revision string) (id signing.Hash, err error) {
	prefixes := []string{"refs/remotes/", "refs/heads/", ""}
	if _, err := signing.ParseHash(revision); err == nil || revision == "HEAD" || strings.HasPrefix(revision, "refs/") {
		prefixes = []string{""}
	}
	for _, prefix := range prefixes {
		if id, err = ReadID(ctx, dir, "rev-parse", "--verify", "--quiet", "--end-of-options", prefix+revision+"^{commit}"); err == nil {
			break
		}
	}
	return id, err
}

// MergeTree returns the tree that results from merging head into tip, and whether it has conflicts.
func MergeTree(ctx context.Context, dir string, tip, head signing.Hash) (tree signing.Hash, conflicts bool, err error) {
	out, err := command(ctx, dir, "merge-tree", "--write-tree", "--no-messages", tip.String(), head.String()).Output()
	first, _, _ := strings.Cut(string(out), "\n")
	tree, errParse := signing.ParseHash(first)
	if errParse != nil {
		return tree, false, fmt.Errorf("git merge-tree: %w", cmp.Or(err, errParse))
	}
	return tree, err != nil, nil // git exits with 1 after a conflict
}

// Unpushed counts the commits of a local branch that its upstream lacks. It returns 0 if the branch is not checked
// out, or has no upstream.
func Unpushed(ctx context.Context, dir, branch string) int {
	if current, _ := Output(ctx, dir, "symbolic-ref", "--quiet", "HEAD"); strings.TrimSpace(current) != "refs/heads/"+branch {
		return 0
	}
	out, _ := Output(ctx, dir, "rev-list", "--count", "@{upstream}..HEAD", "--")
	count, _ := strconv.Atoi(strings.TrimSpace(out))
	return count
}

// IgnoredFiles lists the existing files and folders that git ignores, below the given paths or else below
// dir. The list is empty outside of a repository.
func IgnoredFiles(ctx context.Context, dir string, paths ...string) []string {
	args := []string{"ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory", "--"}
	out, _ := command(ctx, dir, append(args, paths...)...).Output()
	return splitNames(out)
}

// WouldIgnore returns the names that git would ignore. The files need not exist. The options are those of git check-ignore.
func WouldIgnore(ctx context.Context, dir string, names []string, options ...string) []string {
	cmd := command(ctx, dir, append([]string{"check-ignore", "-z", "--stdin"}, options...)...)
	cmd.Stdin = strings.NewReader(strings.Join(names, "\x00"))
	out, _ := cmd.Output() // it fails if no file is ignored
	return splitNames(out)
}

// splitNames splits the output of a command with the option -z.
func splitNames(out []byte) []string {
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })
}
