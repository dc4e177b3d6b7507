package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

const (
	approvalRefs = "refs/tags/approve/"
	// fetchedApprovals holds origin's approval tags that are missing from approvalRefs. A plain fetch misses the tags of
	// deleted branches.
	fetchedApprovals = "refs/jaco/approve/"
)

// tagList maps the names of approval tags, without "approve/", to their objects.
type tagList map[string]signing.Hash

// listTags runs a git command that prints an object and a ref on each line, and returns the refs below a prefix.
func (c *Clone) listTags(ctx context.Context, prefix string, arguments ...string) (tagList, error) {
	out, err := c.Output(ctx, arguments...)
	tags := tagList{}
	for line := range strings.Lines(out) {
		hash, ref, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if name, found := strings.CutPrefix(ref, prefix); found {
			tags[name], _ = signing.ParseHash(hash) // git prints full hashes
		}
	}
	return tags, err
}

func (c *Clone) localTags(ctx context.Context, prefix string) (tagList, error) {
	return c.listTags(ctx, prefix, "for-each-ref", "--format=%(objectname)%09%(refname)", prefix)
}

// FetchApprovals fetches origin's approval tags and, unless it is "", a branch. A failure only makes predictions uncertain.
func (c *Clone) FetchApprovals(ctx context.Context, branch string) {
	remote, err := c.listTags(ctx, approvalRefs, "ls-remote", "--tags", "--refs", "origin")
	if err == nil {
		err = c.fetchMissing(ctx, remote, branch)
	}
	if c.remoteTags = remote; err != nil {
		c.remoteTags = nil
		c.fetchProblem, _, _ = strings.Cut("this clone may be out of date: "+err.Error(), "\n")
	}
}

// fetchMissing fetches a branch and the missing remote tags, and deletes the fetched tags that origin has deleted.
// Writing a ref for each tag would cost more than the rest of a review.
func (c *Clone) fetchMissing(ctx context.Context, remote tagList, branch string) error {
	own, ownErr := c.localTags(ctx, approvalRefs)
	fetched, fetchedErr := c.localTags(ctx, fetchedApprovals)
	if err := errors.Join(ownErr, fetchedErr); err != nil {
		return err
	}
	var deletions, refspecs strings.Builder
	for name, id := range fetched {
		if remote[name] != id {
			fmt.Fprintf(&deletions, "delete %s%s\n", fetchedApprovals, name)
		}
	}
	for name, id := range remote {
		if own[name] != id && fetched[name] != id {
			fmt.Fprintf(&refspecs, "+%s%s:%s%[2]s\n", approvalRefs, name, fetchedApprovals)
		}
	}
	if branch != "" {
		fmt.Fprintf(&refspecs, "+refs/heads/%s:refs/remotes/origin/%[1]s\n", branch)
	}
	if err := localgit.Feed(ctx, c.Dir, deletions.String(), "update-ref", "--stdin"); err != nil {
		return err
	}
	return localgit.Feed(ctx, c.Dir, refspecs.String(), "fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-prune", "--stdin", "origin")
}

// ApprovalTags returns the approval tags that a node would read, and the reason why some may be missing.
func (c *Clone) ApprovalTags(ctx context.Context) (ids []signing.Hash, doubt string, err error) {
	lists := []tagList{c.remoteTags}
	if c.remoteTags == nil { // approvalRefs may have unpushed tags, so it is only a fallback
		own, ownErr := c.localTags(ctx, approvalRefs)
		fetched, fetchedErr := c.localTags(ctx, fetchedApprovals)
		lists, err = []tagList{fetched, own}, errors.Join(ownErr, fetchedErr)
	}
	for _, tags := range lists {
		for _, name := range slices.Sorted(maps.Keys(tags)) {
			if c.isNamed(tags[name], "approve/"+name) {
				ids = append(ids, tags[name])
			}
		}
	}
	return ids, c.fetchProblem, err
}

// isNamed reports whether an object is a tag with the given signed name. Nodes ignore a tag whose ref has another name.
func (c *Clone) isNamed(id signing.Hash, name string) bool {
	object, err := c.Object(id)
	if err != nil || object.Type != signing.TagObject {
		return false
	}
	tag, err := signing.DecodeTag(object.Data)
	return err == nil && tag.Name == name
}

// ConfiguredKey returns the fingerprint of the key with which git signs tags, or "" if the configuration does not show it.
func (c *Clone) ConfiguredKey(ctx context.Context) string {
	setting := func(arguments ...string) string {
		value, _ := c.Output(ctx, append([]string{"config"}, arguments...)...) // empty if it is not set
		return value
	}
	switch setting("gpg.format") {
	case "ssh":
		return sshFingerprint(c.Dir, setting("--type=path", "user.signingkey"))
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

// BranchAt returns the deployed branch with the given tip, as the clone shows it without a node.
func (c *Clone) BranchAt(ctx context.Context, name string, tip signing.Hash) (*fleet.Branch, error) {
	tags, _, err := c.ApprovalTags(ctx)
	return &fleet.Branch{Source: c, Name: cmp.Or(name, "main"), Tip: tip, Tags: tags, Now: time.Now}, err
}
