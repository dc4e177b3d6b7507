package cli

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/signing"
)

// fetchedApprovals holds a copy of origin's approval tags. A plain fetch misses the tags of deleted branches, and
// refs/tags/ may have tags that origin lacks.
const fetchedApprovals = "refs/jaco/approve/"

// FetchApprovals fetches origin's approval tags and, unless it is "", a branch. A failure only makes predictions uncertain.
func (c *Clone) FetchApprovals(ctx context.Context, branch string) {
	arguments := []string{
		"fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--prune", "--no-prune-tags", "origin", "+refs/tags/approve/*:" + fetchedApprovals + "*",
	}
	if branch != "" {
		arguments = append(arguments, "+refs/heads/"+branch+":refs/remotes/origin/"+branch)
	}
	_, err := c.Output(ctx, arguments...)
	if c.tagsFetched = err == nil; err != nil {
		c.fetchProblem, _, _ = strings.Cut("this clone may be out of date: "+err.Error(), "\n")
	}
}

// ApprovalTags returns the approval tags that a node would read, and the reason why some may be missing.
func (c *Clone) ApprovalTags(ctx context.Context) (ids []signing.Hash, doubt string, err error) {
	arguments := []string{"for-each-ref", "--format=%(objectname) %(refname:lstrip=2) %(tag)", fetchedApprovals}
	if !c.tagsFetched {
		arguments = append(arguments, "refs/tags/approve/")
	}
	out, err := c.Output(ctx, arguments...)
	for line := range strings.Lines(out) {
		// Nodes ignore a tag whose signed name differs from its ref. A lightweight tag has no such name.
		if words := strings.Fields(line); len(words) == 3 && words[1] == words[2] {
			id, _ := signing.ParseHash(words[0]) // git prints full hashes
			ids = append(ids, id)
		}
	}
	return ids, c.fetchProblem, err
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
