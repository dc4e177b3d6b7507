package approve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// Hints for a signature that git cannot make, and for a signature that does not count.
const (
	signingHint    = "Set gpg.format to ssh and user.signingkey to your key, with `git config`."
	unknownKeyHint = "Set user.signingkey to a key that trust.yaml lists, or ask a root signer to add your key."
)

// pushTags signs the tags and pushes all of them or none. It calls check with the ids of the signed tags before the push.
// After a failure it deletes the tags, so that no later `git push --tags` publishes them.
func pushTags(ctx context.Context, repo *cli.Clone, tags []reviewTag, check func(ids []signing.Hash) error) (ids []signing.Hash, err error) {
	var refs []string
	defer func() {
		for i := 0; err != nil && i < len(refs); i++ {
			err = errors.Join(err, repo.Git(context.WithoutCancel(ctx), "update-ref", "-d", refs[i]))
		}
	}()
	for _, tag := range tags {
		if err := checkNoPlaintext(ctx, repo, tag.commit, false); err != nil { // git sends the tag's commits too
			return nil, err
		}
		if err := repo.Git(ctx, "tag", "--sign", "--message", tag.message, tag.name, tag.commit.String()); err != nil {
			return nil, cli.WithHint(err, cmp.Or(blockingTagHint(ctx, repo, tags), signingHint))
		}
		refs = append(refs, "refs/tags/"+tag.name)
		id, err := localgit.ReadID(ctx, repo.Dir, "rev-parse", "--verify", "refs/tags/"+tag.name)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	if err := check(ids); err != nil {
		return nil, err
	}
	if err := repo.Git(ctx, append([]string{"push", "--quiet", "--atomic", "--no-follow-tags", "origin"}, refs...)...); err != nil {
		if hint := blockingTagHint(ctx, repo, tags); hint != "" {
			err = cli.WithHint(err, hint)
		}
		return nil, err
	}
	return ids, nil
}

// blockingTagHint returns the command that deletes each tag whose name is a folder in the name of a new tag, or "".
// Git cannot store both.
func blockingTagHint(ctx context.Context, repo *cli.Clone, tags []reviewTag) string {
	var folders, blocking, commands []string
	for _, tag := range tags {
		for at, letter := range tag.name {
			if folder := tag.name[:at]; letter == '/' && !slices.Contains(folders, folder) {
				folders = append(folders, folder)
			}
		}
	}
	remote, _ := repo.Output(ctx, "ls-remote", "--refs", "--tags", "origin") // empty if origin is unreachable
	for _, name := range folders {
		before := len(commands)
		if slices.Contains(strings.Fields(remote), "refs/tags/"+name) {
			commands = append(commands, "git push origin :refs/tags/"+name)
		}
		if _, err := repo.Output(ctx, "show-ref", "--verify", "refs/tags/"+name); err == nil {
			commands = append(commands, "git tag --delete "+name)
		}
		if len(commands) > before {
			blocking = append(blocking, name)
		}
	}
	if len(blocking) == 0 {
		return ""
	}
	return fmt.Sprintf("The existing tag %s blocks every tag name below it. Delete it, and then repeat the review:\n  %s",
		strings.Join(blocking, " and "), strings.Join(commands, " && "))
}
