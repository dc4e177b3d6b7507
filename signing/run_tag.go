package signing

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"
)

// RunPrefix and BackupPrefix begin the names of tags that request a job run or a backup.
const (
	RunPrefix    = "run/"
	BackupPrefix = "backup/"
)

// RunTag is an annotated tag that requests one action: run/<deployment>/<job>/<anything> runs a
// job, and backup/<deployment>/<anything> backs up a deployment's volumes.
type RunTag struct {
	// ID is the SHA-256 of the signed payload, which includes the name and the time. The tag's
	// object id is not unique enough: some signatures have two encodings, so anyone could derive
	// a second valid object from a signed tag.
	ID         [sha256.Size]byte
	Name       string    // "run/shop/report/2026-12-21"
	Deployment string    // "shop" or "shop@prod"; see Position.Resolve
	Job        string    // empty for a backup tag
	Commit     Hash      // the tagged commit
	Time       time.Time // by the tagger's clock
	tag        *Tag
}

// ReadRunTag decodes a tag that requests a job run. It does not verify the signature: use
// Trust.SignedRun.
func ReadRunTag(data []byte) (*RunTag, error) { return readRequestTag(data, false) }

// ReadBackupTag decodes a tag that requests a backup. It does not verify the signature: use
// Trust.SignedRun.
func ReadBackupTag(data []byte) (*RunTag, error) { return readRequestTag(data, true) }

func readRequestTag(data []byte, backup bool) (*RunTag, error) {
	if len(data) > MaxApprovalTag {
		return nil, malformed("the tag has %d bytes, the limit for a run or backup tag is %d", len(data), MaxApprovalTag)
	}
	tag, err := DecodeTag(data)
	if err != nil {
		return nil, err
	}
	prefix, pattern := RunPrefix, "DEPLOYMENT/JOB/ANYTHING"
	if backup {
		prefix, pattern = BackupPrefix, "DEPLOYMENT/ANYTHING"
	}
	rest, found := strings.CutPrefix(tag.Name, prefix)
	want := strings.Count(pattern, "/") + 1
	parts := strings.SplitN(rest, "/", want)
	if !found || len(parts) != want || slices.Contains(parts, "") {
		return nil, malformed("tag %q: expected the name %s%s", clip([]byte(tag.Name)), prefix, pattern)
	}
	if tag.Type != CommitObject {
		return nil, malformed("tag %q points to a %s, not to a commit", clip([]byte(tag.Name)), tag.Type)
	}
	r := &RunTag{ID: sha256.Sum256(tag.Payload), Name: tag.Name, Deployment: parts[0], Commit: tag.Object, Time: tag.Tagger.Time.UTC(), tag: tag}
	if !backup {
		r.Job = parts[1]
	}
	return r, nil
}

// SignedRun verifies a run or backup tag and returns its signer. The signer must be allowed to
// approve the deployment's compose file, and both signer and key must be valid at the given time.
// One signature is enough, because the request changes no configuration. The parameter "folder" is
// the id of the deployment's git tree. With environments, the policy must be the result of Trust.For.
func (t *Trust) SignedRun(r *RunTag, src Source, folder Hash, now time.Time) (signer string, err error) {
	who, err := t.signature(r.tag.Payload, r.tag.Signature, now)
	if err != nil {
		return "", err
	}
	name, _ := SplitQualifiedName(r.Deployment)
	path, err := composeFile(src, name, folder)
	if err != nil {
		return "", err
	}
	if t.isForge(who.Signer) || !t.mayApprove(path, who.Signer) {
		action := "job runs"
		if r.Job == "" {
			action = "backups"
		}
		return "", fmt.Errorf("%s may not request %s, because that requires permission to approve %s (allowed signers: %s)",
			who.Signer, action, path, joinOrNone(t.approvers(path, now)))
	}
	return who.Signer, nil
}

// composeFile returns the path of the compose file in a deployment's folder.
func composeFile(src Source, deployment string, folder Hash) (string, error) {
	entries, err := ReadTree(src, folder)
	if err != nil {
		return "", err
	}
	for _, name := range composeNames() {
		if slices.ContainsFunc(entries, func(e TreeEntry) bool { return e.Name == name }) {
			return deployDir + "/" + deployment + "/" + name, nil
		}
	}
	return deployDir + "/" + deployment + "/" + composeNames()[0], nil // the default; jaco.yaml may name other files
}
