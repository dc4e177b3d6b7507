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
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

const approvalRefs = "refs/tags/approve/"

// ApprovalTags returns the approval tags that a node would read, and the reason why some may be missing.
func (c *Clone) ApprovalTags(ctx context.Context) (ids []signing.Hash, doubt string, err error) {
	prefixes := []string{localgit.FetchedApprovals, approvalRefs}
	if c.fetcher != nil {
		switch hasFetched, err := c.fetcher.Result(); {
		case hasFetched: // approvalRefs may have unpushed tags, so it is only a fallback
			prefixes = prefixes[:1]
		case err != nil:
			doubt = "this clone may be out of date, because git cannot fetch"
		}
	}
	for _, prefix := range prefixes {
		out, err := c.Output(ctx, "for-each-ref", "--format=%(objectname) %(refname)", prefix)
		if err != nil {
			return nil, "", err
		}
		for line := range strings.Lines(out) {
			hash, name, _ := strings.Cut(strings.TrimSpace(line), " "+prefix)
			id, _ := signing.ParseHash(hash) // git prints full hashes
			if c.isNamed(id, "approve/"+name) {
				ids = append(ids, id)
			}
		}
	}
	return ids, doubt, nil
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
