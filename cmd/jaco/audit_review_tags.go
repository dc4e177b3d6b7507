package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// fetchedApprovals holds a copy of origin's approval tags. A plain fetch misses the tags of deleted branches, and
// refs/tags/ may have tags that origin lacks.
const fetchedApprovals = "refs/jaco/approve/"

// fetchApprovals fetches origin's approval tags and, unless it is "", a branch. A failure only makes predictions uncertain.
func (c *reviewClone) fetchApprovals(ctx context.Context, branch string) {
	arguments := []string{
		"fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--prune", "--no-prune-tags", "origin", "+refs/tags/approve/*:" + fetchedApprovals + "*",
	}
	if branch != "" {
		arguments = append(arguments, "+refs/heads/"+branch+":refs/remotes/origin/"+branch)
	}
	_, err := c.output(ctx, arguments...)
	if c.tagsFetched = err == nil; err != nil {
		c.fetchProblem, _, _ = strings.Cut("this clone may be out of date: "+err.Error(), "\n")
	}
}

// approvalTags returns the approval tags that a node would read, and the reason why some may be missing.
func (c *reviewClone) approvalTags(ctx context.Context) (ids []signing.Hash, doubt string, err error) {
	arguments := []string{"for-each-ref", "--format=%(objectname) %(refname:lstrip=2) %(tag)", fetchedApprovals}
	if !c.tagsFetched {
		arguments = append(arguments, "refs/tags/approve/")
	}
	out, err := c.output(ctx, arguments...)
	for line := range strings.Lines(out) {
		// Nodes ignore a tag whose signed name differs from its ref. A lightweight tag has no such name.
		if words := strings.Fields(line); len(words) == 3 && words[1] == words[2] {
			id, _ := signing.ParseHash(words[0]) // git prints full hashes
			ids = append(ids, id)
		}
	}
	return ids, c.fetchProblem, err
}

// configuredKey returns the fingerprint of the key with which git signs tags, or "" if the configuration does not show it.
func (c *reviewClone) configuredKey(ctx context.Context) string {
	setting := func(arguments ...string) string {
		value, _ := c.output(ctx, append([]string{"config"}, arguments...)...) // empty if it is not set
		return value
	}
	switch setting("gpg.format") {
	case "ssh":
		return sshFingerprint(c.dir, setting("--type=path", "user.signingkey"))
	case "", "openpgp":
		program := cmp.Or(setting("gpg.openpgp.program"), setting("gpg.program"), "gpg")
		return openPGPFingerprint(ctx, program, setting("user.signingkey"))
	}
	return ""
}

// sshFingerprint returns the fingerprint for a value of user.signingkey, or "". The value is a public key, or the path of
// a key file. The function reads no private key.
func sshFingerprint(dir, value string) string {
	material := []byte(strings.TrimPrefix(value, "key::"))
	path := strings.TrimSuffix(value, ".pub") + ".pub"
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	if public, err := os.ReadFile(path); err == nil {
		material = public
	}
	if keys, err := signing.ParseKeys(material); err == nil && len(keys) == 1 {
		return keys[0].Fingerprint
	}
	return ""
}

// openPGPFingerprint returns the fingerprint of the only primary key that an ID selects, or "".
func openPGPFingerprint(ctx context.Context, program, id string) string {
	if id == "" {
		return ""
	}
	out, err := exec.CommandContext(ctx, program, "--batch", "--with-colons", "--list-keys", "--", id).Output()
	if err != nil || strings.Count("\n"+string(out), "\npub:") != 1 {
		return ""
	}
	for line := range strings.Lines(string(out)) {
		if fields := strings.Split(line, ":"); fields[0] == "fpr" && len(fields) > 9 {
			return fields[9]
		}
	}
	return ""
}

// push signs the tags and pushes all of them or none. It calls check with the ids of the signed tags before the push.
// After a failure it deletes the tags, so that no later `git push --tags` publishes them.
func (c *reviewClone) push(ctx context.Context, tags []reviewTag, check func(ids []signing.Hash) error) (ids []signing.Hash, err error) {
	var refs []string
	defer func() {
		for i := 0; err != nil && i < len(refs); i++ {
			err = errors.Join(err, c.git(context.WithoutCancel(ctx), "update-ref", "-d", refs[i]))
		}
	}()
	for _, tag := range tags {
		if err := c.git(ctx, "tag", "--sign", "--message", tag.message, tag.name, tag.commit.String()); err != nil {
			return nil, withHint(err, cmp.Or(c.blockingTagHint(ctx, tags), "Set gpg.format to ssh and user.signingkey to your key, with `git config`."))
		}
		refs = append(refs, "refs/tags/"+tag.name)
		id, err := localgit.ReadID(ctx, c.dir, "rev-parse", "--verify", "refs/tags/"+tag.name)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	if err := check(ids); err != nil {
		return nil, err
	}
	if err := c.git(ctx, append([]string{"push", "--quiet", "--atomic", "--no-follow-tags", "origin"}, refs...)...); err != nil {
		if hint := c.blockingTagHint(ctx, tags); hint != "" {
			err = withHint(err, hint)
		}
		return nil, err
	}
	return ids, nil
}

// blockingTagHint returns the command that deletes each tag whose name is a folder in the name of a new tag, or "".
// Git cannot store both.
func (c *reviewClone) blockingTagHint(ctx context.Context, tags []reviewTag) string {
	var folders, blocking, commands []string
	for _, tag := range tags {
		for at, letter := range tag.name {
			if folder := tag.name[:at]; letter == '/' && !slices.Contains(folders, folder) {
				folders = append(folders, folder)
			}
		}
	}
	remote, _ := c.output(ctx, "ls-remote", "--refs", "--tags", "origin") // empty if origin is unreachable
	for _, name := range folders {
		before := len(commands)
		if slices.Contains(strings.Fields(remote), "refs/tags/"+name) {
			commands = append(commands, "git push origin :refs/tags/"+name)
		}
		if _, err := c.output(ctx, "show-ref", "--verify", "refs/tags/"+name); err == nil {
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
