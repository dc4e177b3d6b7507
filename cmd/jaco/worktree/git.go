package worktree

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// IsBehind reports whether a commit has changes that HEAD lacks. Image tags do not count, because bots change them at any
// time, and a rebase merges them. The result is true if the clone does not have the commit.
func (t *Tree) IsBehind(ctx context.Context, commit signing.Hash) bool {
	out, err := localgit.Output(ctx, t.Dir, "diff", "--name-only", "--no-renames", "-z", "HEAD..."+commit.String(), "--")
	isOther := func(name string) bool { return name != "" && path.Base(name) != desired.ImagesFile }
	return err != nil || slices.ContainsFunc(strings.Split(out, "\x00"), isOther)
}

// CheckNotIgnored returns an error if git would leave one of the files out of a commit. The files need not exist.
func (t *Tree) CheckNotIgnored(ctx context.Context, names []string) error {
	ignored := localgit.WouldIgnore(ctx, t.Dir, names)
	if len(ignored) == 0 {
		return nil
	}
	var paths []string // git does not look into an ignored folder, so each needs an exception, even if it has tracked files
	for _, name := range ignored {
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			paths = append(paths, dir+"/")
		}
	}
	var exceptions []string
	for _, name := range append(localgit.WouldIgnore(ctx, t.Dir, paths, "--no-index"), ignored...) {
		exceptions = append(exceptions, status.ShellQuote(terminal.Sanitize("!/"+inAnyEnvironment(name))))
	}
	slices.Sort(exceptions)
	first := terminal.Sanitize(ignored[0])
	return cli.WithHint(fmt.Errorf("nothing was changed, because git ignores %s", first), fmt.Sprintf(
		"`git check-ignore -v %s` shows the rule. Remove it, or add exceptions, and repeat the command.\nTo add them, run: printf '%%s\\n' '' %s >> %s",
		status.ShellQuote(first), strings.Join(slices.Compact(exceptions), " "), status.ShellQuote(filepath.Join(t.Dir, ".gitignore"))))
}

var environmentFolder = regexp.MustCompile(`^(deployments/[^/]+/env)/[^/]+/`)

// inAnyEnvironment replaces the environment in a path with a wildcard.
func inAnyEnvironment(name string) string { return environmentFolder.ReplaceAllString(name, "$1/*/") }
