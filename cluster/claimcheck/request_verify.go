package claimcheck

import (
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

var (
	// ErrTagTooOld is returned for a request tag that has expired.
	ErrTagTooOld = errors.New("the tag is too old")
	// ErrTagTooEarly is returned for a request tag that is dated in the future.
	ErrTagTooEarly = errors.New("the tag is dated in the future")
)

// RequestCheck verifies request tags of all kinds under one trust policy at one time. Nodes use it
// for new requests, and audit trace and VerifyBundle use it for past requests.
type RequestCheck struct {
	Objects  signing.Source
	Position signing.Position
	Trust    *signing.Trust // the policy in force at Position
	// Revision returns the content of a deployment's revision, or the zero value if it is unknown. A
	// zero commit selects the newest revision.
	Revision func(unit string, commit signing.Hash) signing.Unit
	Time     time.Time
	// Slack is the allowed difference between Time and the clock of the node that accepted the tag.
	Slack time.Duration
}

// Verify returns the record for a tag, without the fields that depend on the cluster state. It
// checks the signature and the signer's rights first. With an error, which includes the remedy, the
// record has a Deployment and a Signer only if these two checks passed.
func (c *RequestCheck) Verify(tag *signing.RequestTag) (cluster.TagRequest, error) {
	q := cluster.TagRequest{ID: tag.ID, Tag: tag.Name, SignedAt: tag.Time}
	folder, environment := signing.SplitQualifiedName(tag.Deployment)
	unit := signing.UnitName(c.Position.Environments, folder, environment)
	if unit == "" {
		return q, fmt.Errorf("%q is not a deployment of this cluster: check the name with `jaco status`, and push a new tag", tag.Deployment)
	}
	var tree signing.Hash
	if unit != signing.ClusterUnit {
		tree = c.Revision(unit, signing.Hash{}).Tree
	}
	folder, environment = c.Position.Locate(unit)
	signed, err := c.Trust.In(environment).SignedRequest(tag, c.Objects, folder, tree, c.Time)
	if err == nil && tag.Action == signing.ActionRollback {
		q.Deployment, q.Signer = unit, signed.Have[0]
		signed, err = c.Trust.In(environment).SignedRollback(tag, c.Objects, folder, tree, c.Revision(unit, tag.Commit).Tree, c.Time)
		q.Need, q.Eligible, q.Revision = signed.Need, signed.Eligible, tag.Commit
	}
	if err != nil {
		return q, err
	}
	q.Deployment, q.Signer = unit, signed.Have[0]
	if tag.Action == signing.ActionRun {
		q.Job = tag.Service
	} else {
		q.Service = tag.Service
	}
	if tag.Malformed != nil {
		return q, tag.Malformed
	}
	switch _, found := c.Position.Resolve(tag.Deployment); {
	case !found && c.Position.Units[unit].Environment != "":
		return q, fmt.Errorf("deployment %s has environments: name one in the tag, such as %s", tag.Deployment, signing.QualifiedName(folder, environment))
	case !found || tree.IsZero():
		return q, fmt.Errorf("deployment %s has no accepted revision: check the name with `jaco status`, and push a new tag", tag.Deployment)
	}
	if signing.RequestKindOf(tag.Name).HasCommand {
		q.Command, q.Timeout, q.Need, q.Eligible = tag.Command.Line, tag.Command.Timeout, signed.Need, signed.Eligible
	}
	if tag.Action.IsIntervention() {
		q.Need = signed.Need
		q.Eligible = signed.Eligible
		q.Revision = tag.Commit
	}
	return q, CheckTagTime(tag.Time, c.Time, c.Slack)
}

// VerifyRecord verifies the tag of a proposed or recorded request, and checks that the record matches
// the tag. The result "need" is the number of signers that a command or rollback needs under the policy.
func (c *RequestCheck) VerifyRecord(q *cluster.TagRequest) (tag *signing.RequestTag, need int, err error) {
	if tag, err = signing.DecodeRequestTag(q.Content); err != nil {
		return nil, 0, err
	}
	want, err := c.Verify(tag)
	if err != nil {
		return nil, 0, err
	}
	if q.ID != want.ID || q.Tag != want.Tag || q.Deployment != want.Deployment || q.Service != want.Service || q.Job != want.Job || q.Signer != want.Signer ||
		!q.SignedAt.Equal(want.SignedAt) || q.Command != want.Command || q.Timeout != want.Timeout || (q.Approves == cluster.RunID{}) != (tag.Approves == "") {
		return nil, 0, fmt.Errorf("the request does not match its tag %s, signed by %s", want.Tag, want.Signer)
	}
	countsSigners := tag.Action == signing.ActionRollback || tag.Action.IsIntervention()
	if countsSigners && (q.Revision != want.Revision || q.Need < want.Need) {
		return nil, 0, fmt.Errorf("tag %s is for revision %s, and needs %d signers", want.Tag, want.Revision.Short(), want.Need)
	}
	if signing.RequestKindOf(tag.Name).BindsContent && !c.HasContentOf(q.Deployment, tag.Commit, q.Revision) {
		return nil, 0, fmt.Errorf("tag %s is for other files than those of revision %s", want.Tag, q.Revision.Short())
	}
	return tag, want.Need, nil
}

// HasContentOf reports whether a deployment has the content of one of its revisions at a commit. A
// commit whose trees are not in c.Objects matches only itself.
func (c *RequestCheck) HasContentOf(unit string, commit, revision signing.Hash) bool {
	known := c.Revision(unit, revision)
	if revision.IsZero() || known.Tree.IsZero() {
		return false
	}
	folder, _ := c.Position.Locate(unit)
	tree, err := signing.ContentAt(c.Objects, commit, folder, known.Environment)
	return commit == revision || err == nil && tree == known.Tree
}

// CheckTagTime returns an error unless a request tag with the given date is valid now.
func CheckTagTime(date, now time.Time, slack time.Duration) error {
	if now.Sub(date) > cluster.RunRequestAge+slack {
		return fmt.Errorf("%w: it is dated %s and was valid for %s: push a new tag", ErrTagTooOld, date.UTC().Format(time.RFC3339), cluster.RunRequestAge)
	}
	if date.Sub(now) > cluster.ClockTolerance+slack {
		return fmt.Errorf("%w: its date is %s, but this node's time is %s: correct the wrong clock",
			ErrTagTooEarly, date.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}
