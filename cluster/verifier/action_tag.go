package verifier

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// VerifiedAction is the result of verifying an exec, restart or retry tag.
type VerifiedAction struct {
	// Request is the record for the tag. Its fields Revision and Approves depend on the cluster
	// state, and are not set.
	Request cluster.RunRequest
	// Tagged lists the accepted revisions that have the same content as the tagged commit.
	Tagged []signing.Hash
}

// IsForeign reports whether a tag's deployment name, such as "shop@prod", has an environment that
// this cluster does not have.
func (v *Verifier) IsForeign(name string) bool {
	folder, environment := signing.SplitQualifiedName(name)
	return signing.UnitName(v.Record().Position.Environments, folder, environment) == "" && environment != ""
}

// VerifyAction verifies one tag under this node's trust policy. Like a run tag, the tag must be
// recent and point to an accepted commit; see JudgeRun, which also describes slack. Errors include
// the remedy.
func (v *Verifier) VerifyAction(tag *signing.ActionTag, slack time.Duration) (VerifiedAction, error) {
	now, record := v.config.Now(), v.Record()
	if err := checkTagTime(tag.Time, now, slack); err != nil {
		return VerifiedAction{}, err
	}
	name, err := record.taggedUnit(tag.Deployment)
	if err != nil {
		return VerifiedAction{}, err
	}
	unit := record.Units[name]
	trust, err := record.Position.Trust(v.config.Objects)
	if err != nil {
		return VerifiedAction{}, err
	}
	folder, _ := record.Position.Locate(name)
	need, err := trust.For(record.Position, name).SignedAction(tag, v.config.Objects, folder, unit.Active.Tree, now)
	if err != nil {
		return VerifiedAction{}, err
	}
	tagged := revisionsWithContent(v.config.Objects, unit, folder, tag.Commit)
	if !slices.Contains(tagged, tag.Commit) && !acceptedBefore(v.config.Objects, record.Position.Commit, tag.Commit) {
		return VerifiedAction{}, fmt.Errorf("commit %s is not among the last %d accepted commits: tag an accepted commit, such as %s",
			tag.Commit.Short(), maxRunTagDepth, record.Position.Commit.Short())
	}
	q := cluster.RunRequest{ID: tag.ID, Tag: tag.Name, Deployment: name, Signer: need.Have[0], SignedAt: tag.Time}
	q.Service, q.Command, q.Timeout = tag.Service, tag.Command.Line, tag.Command.Timeout
	if tag.Action == signing.ActionExec {
		q.Need, q.Eligible = need.Need, need.Eligible
	}
	return VerifiedAction{Request: q, Tagged: tagged}, nil
}

// revisionsWithContent returns the retained revisions of a unit whose content equals the unit's
// content at a commit. A commit whose trees are not in the cluster state matches only itself.
func revisionsWithContent(src signing.Source, unit UnitRecord, folder string, commit signing.Hash) []signing.Hash {
	var revisions []signing.Hash
	for _, pin := range append([]*Pin{unit.Active, unit.Previous}, unit.Earlier...) {
		if pin == nil {
			continue
		}
		if tree, err := signing.ContentAt(src, commit, folder, pin.Environment); pin.Revision == commit || err == nil && tree == pin.Tree {
			revisions = append(revisions, pin.Revision)
		}
	}
	return revisions
}

// VerifyActionRequest verifies the tag of a proposed or recorded request, and checks that the record
// matches the tag.
func (v *Verifier) VerifyActionRequest(q *cluster.RunRequest) error {
	_, _, err := v.verifyRecord(q)
	return err
}

// verifyRecord is VerifyActionRequest. It also returns the tag, and the number of signers that the
// current policy requires.
func (v *Verifier) verifyRecord(q *cluster.RunRequest) (tag *signing.ActionTag, need int, err error) {
	if tag, err = signing.ReadActionTag(q.Content); err != nil {
		return nil, 0, err
	}
	verified, err := v.VerifyAction(tag, cluster.ClockTolerance)
	if err != nil {
		return nil, 0, err
	}
	want := &verified.Request
	if q.ID != want.ID || q.Tag != want.Tag || q.Deployment != want.Deployment || q.Service != want.Service || q.Job != "" || q.Signer != want.Signer ||
		!q.SignedAt.Equal(want.SignedAt) || q.Command != want.Command || q.Timeout != want.Timeout || (q.Approves == cluster.RunID{}) != (tag.Approves == "") {
		return nil, 0, fmt.Errorf("the request does not match its tag %s, signed by %s", want.Tag, want.Signer)
	}
	if tag.Action != signing.ActionRestart && !slices.Contains(verified.Tagged, q.Revision) {
		return nil, 0, fmt.Errorf("tag %s is for other files than those of revision %s", want.Tag, q.Revision.Short())
	}
	return tag, want.Need, nil
}

// VerifyCommand verifies the request for a one-off command and its approvals, and returns the signed
// command. Enough signers must have signed the same command for the service and for the content of
// q.Revision. The result "tags" identifies the tags that counted, which must not count again.
func (v *Verifier) VerifyCommand(q *cluster.RunRequest, approvals []cluster.RunRequest) (command signing.Command, tags []cluster.RunID, err error) {
	tag, need, err := v.verifyRecord(q)
	if err != nil {
		return signing.Command{}, nil, err
	}
	if !q.Requests(signing.ActionExec) {
		return signing.Command{}, nil, fmt.Errorf("tag %s does not request a command", tag.Name)
	}
	signers, tags := map[string]bool{q.Signer: true}, []cluster.RunID{q.ID}
	var problems []error
	for i := range approvals {
		a := &approvals[i]
		approval, _, err := v.verifyRecord(a)
		if err == nil && a.Revision != q.Revision {
			err = fmt.Errorf("tag %s is for another revision", a.Tag)
		}
		if err == nil {
			err = q.CheckApproval(approval)
		}
		if err != nil {
			problems = append(problems, err)
			continue
		}
		signers[a.Signer], tags = true, append(tags, a.ID)
	}
	if len(signers) < need {
		return signing.Command{}, nil, errors.Join(append([]error{fmt.Errorf("the command has %d of %d signers", len(signers), need)}, problems...)...)
	}
	return tag.Command, tags, nil
}
