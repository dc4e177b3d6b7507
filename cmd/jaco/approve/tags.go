package approve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
)

// Hints for a signature that git cannot make, and for a signature that does not count.
const (
	signingHint    = "Set gpg.format to ssh and user.signingkey to your key, with `git config`."
	unknownKeyHint = "Set user.signingkey to a key that trust.yaml lists, or ask a root signer to add your key."
)

// signTags signs the tags, and sets their ids. The clone gets no ref before the push, so that no later `git push
// --tags` publishes a tag that was not pushed.
func signTags(ctx context.Context, repo *cli.Clone, tags []reviewTag) error {
	for i, tag := range tags {
		if err := checkNoPlaintext(ctx, repo, tag.commit, false); err != nil { // git sends the tag's commits too
			return err
		}
		if err := repo.Git(ctx, "tag", "--sign", "--message", tag.message, tag.name, tag.commit.String()); err != nil {
			return cli.WithHint(err, cmp.Or(blockingTagHint(ctx, repo, tags), signingHint))
		}
		ref := "refs/tags/" + tag.name
		id, err := localgit.ReadID(ctx, repo.Dir, "rev-parse", "--verify", ref)
		if err := errors.Join(err, repo.Git(context.WithoutCancel(ctx), "update-ref", "-d", ref)); err != nil {
			return err
		}
		tags[i].id = id
	}
	return nil
}

// refsOf returns the refs of signed tags.
func refsOf(tags []reviewTag) (refs []localgit.Ref) {
	for _, tag := range tags {
		refs = append(refs, localgit.Ref{Name: "refs/tags/" + tag.name, ID: tag.id})
	}
	return refs
}

// pushTags pushes signed tags, if there are any, and prints their names.
func (s *reviewSession) pushTags(ctx context.Context, tags []reviewTag) error {
	if len(tags) == 0 {
		return nil
	}
	if err := s.repo.Push(ctx, refsOf(tags)...); err != nil {
		if hint := blockingTagHint(ctx, s.repo, tags); hint != "" {
			err = cli.WithHint(err, hint)
		}
		return err
	}
	s.printPushed(tags)
	return nil
}

func (s *reviewSession) printPushed(tags []reviewTag) {
	for _, tag := range tags {
		fmt.Fprintf(s.out, "Pushed the tag %s\n", review.Printable(tag.name))
	}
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
	remote, _ := repo.Output(ctx, "ls-remote", "--refs", "--tags", repo.Remote(ctx)) // empty if the host is unreachable
	for _, name := range folders {
		before := len(commands)
		if slices.Contains(strings.Fields(remote), "refs/tags/"+name) {
			commands = append(commands, "git push "+repo.Remote(ctx)+" :refs/tags/"+name)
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
