package signing

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"time"
)

// This file keeps the released names that predate RequestTag.

// RunPrefix and BackupPrefix begin the names of tags that request a job run or a backup.
const (
	RunPrefix    = "run/"
	BackupPrefix = "backup/"
)

// ActionOf returns the action of an exec, restart, retry or rollback tag, or "" for any other name.
func ActionOf(name string) Action {
	if a := RequestKindOf(name).Action; a != ActionRun && a != ActionBackup {
		return a
	}
	return ""
}

// ActionTag is an exec, restart or retry tag.
type ActionTag = RequestTag

// ReadActionTag is DecodeRequestTag for a well-formed exec, restart or retry tag.
func ReadActionTag(data []byte) (*ActionTag, error) {
	return readRequestTag(data, ActionExec, ActionRestart, ActionRetry)
}

// SignedAction is SignedRequest.
func (t *Trust) SignedAction(a *ActionTag, src Source, folder string, tree Hash, now time.Time) (Requirement, error) {
	return t.SignedRequest(a, src, folder, tree, now)
}

// RunTag is a run or backup tag. RequestTag describes its fields.
type RunTag struct {
	ID         [sha256.Size]byte
	Name       string
	Deployment string
	Job        string // empty for a backup tag
	Commit     Hash
	Time       time.Time
	request    *RequestTag
}

// ReadRunTag is DecodeRequestTag for a well-formed run tag.
func ReadRunTag(data []byte) (*RunTag, error) { return readRunTag(data, ActionRun) }

// ReadBackupTag is DecodeRequestTag for a well-formed backup tag.
func ReadBackupTag(data []byte) (*RunTag, error) { return readRunTag(data, ActionBackup) }

// SignedRun is SignedRequest for a RunTag, and returns the signer. The parameter "folder" is the id
// of the deployment's git tree.
func (t *Trust) SignedRun(r *RunTag, src Source, folder Hash, now time.Time) (signer string, err error) {
	name, _ := SplitQualifiedName(r.Deployment)
	signed, err := t.SignedRequest(r.request, src, name, folder, now)
	if err != nil {
		return "", err
	}
	return signed.Have[0], nil
}

func readRunTag(data []byte, action Action) (*RunTag, error) {
	r, err := readRequestTag(data, action)
	if err != nil {
		return nil, err
	}
	return &RunTag{ID: r.ID, Name: r.Name, Deployment: r.Deployment, Job: r.Service, Commit: r.Commit, Time: r.Time, request: r}, nil
}

// readRequestTag decodes a well-formed tag that requests one of the actions.
func readRequestTag(data []byte, actions ...Action) (*RequestTag, error) {
	r, err := DecodeRequestTag(data)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(actions, r.Action) {
		err = malformed("tag %q: expected the name to start with one of %v", clip([]byte(r.Name)), actions)
	}
	if err = cmp.Or(err, r.Malformed); err != nil {
		return nil, err
	}
	return r, nil
}
