package images

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	fleetstate "github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// reportOutcome sets report.Waiting and report.Tags, after the bot has written its files. It asks the cluster, and otherwise
// reports only the approvals that the policy requires.
func (u *Updater) reportOutcome(ctx context.Context, head *snapshot, report *Report) {
	if len(report.edits) == 0 {
		return
	}
	if head.cluster != nil && len(report.Commits) > 0 {
		u.askCluster(ctx)
		var err error
		if head, _, err = u.fetch(ctx); err != nil {
			u.warnf("cannot tell whether the commit waits: %v", err)
			return
		}
	}
	for _, e := range report.edits {
		t, c := e.target, head.cluster
		if c.unit(t) == "" || !u.hasSeen(c, report.Revision) {
			if len(report.Commits) > 0 && !u.mayDeploy(head, t, report.signer) {
				report.Waiting = append(report.Waiting, fmt.Sprintf("%s waits for %s; for the next step, run: jaco status %[1]s", t, u.missingApprovals(head, t, report.signer)))
			}
			continue
		}
		if report.Preview != nil { // such a run has one edit
			report.Preview.IsConfirmed = true
			u.approveEarlierCloses(ctx, head, t, report)
		}
		pending := c.Status.Sync.PendingOf(c.unit(t))
		if pending == nil {
			continue
		}
		tag, err := u.approveOwnChange(ctx, head, e, pending, report.signer)
		if err != nil {
			u.warnf("cannot approve the change of %s with a tag: %v", t, err)
		}
		if tag == "" {
			report.Waiting = append(report.Waiting, fmt.Sprintf("%s waits: %s", t, waitReason(c, t)))
			continue
		}
		report.Tags = append(report.Tags, tag)
	}
}

// approveEarlierCloses approves the signed closes that still wait in the other previews of a target's folder. A closed pull
// request has no further build that could do so.
func (u *Updater) approveEarlierCloses(ctx context.Context, head *snapshot, t Target, report *Report) {
	slots, _ := head.previewSlots(t.Folder) // the run has read them before
	for _, s := range slots {
		pending := head.cluster.Status.Sync.PendingOf(head.cluster.unit(s.target))
		isWaitingClose := pending != nil && s.target != t && s.file.isFree()
		if !isWaitingClose || checkSigners(head, s.target, u.Now()) != nil {
			continue
		}
		if tag, err := u.approveOwnChange(ctx, head, editOf(s.target, s.text), pending, report.signer); err != nil {
			u.warnf("cannot approve the change of %s with a tag: %v", s.target, err)
		} else if tag != "" {
			report.Tags = append(report.Tags, tag)
		}
	}
}

// mayDeploy reports whether a signer's commit is enough to change a target's tags.
func (u *Updater) mayDeploy(head *snapshot, t Target, signer string) bool {
	trust := head.trust.In(t.Environment)
	return trust.ApprovesAlone(signer, t.file(), u.Now()) && !trust.NeedsReceipt(t.file())
}

// shortfall describes the approvals that a signer's commit lacks.
type shortfall struct {
	countsSigner bool // the signer's own signature is an approval
	missing      int
	others       []string // the signers who can give the missing approvals
}

// missingApprovals returns the approvals that the policy requires for a signer's change of a target's file.
func (u *Updater) missingApprovals(head *snapshot, t Target, signer string) shortfall {
	trust := head.trust.In(t.Environment)
	if trust.ApprovesAlone(signer, t.file(), u.Now()) {
		return shortfall{countsSigner: true}
	}
	needs := trust.AlsoApproves(t.file(), t.file(), u.Now())
	s := shortfall{countsSigner: slices.Contains(needs.Eligible, signer), missing: needs.Need}
	s.others = slices.DeleteFunc(needs.Eligible, func(name string) bool { return name == signer })
	if s.countsSigner {
		s.missing--
	}
	return s
}

// String describes a commit that waits. If it lacks no approval, it lacks a receipt.
func (s shortfall) String() string {
	if s.missing == 0 {
		return "a receipt"
	}
	return fmt.Sprintf("approval by %d of: %s", s.missing, strings.Join(s.others, ", "))
}

// approveOwnChange pushes an approval tag if a waiting change has only the lines of this run and of other signed builds. It returns the
// tag's name, or "". The bot's commits otherwise keep waiting after the revert of the unapproved change that preceded them.
func (u *Updater) approveOwnChange(ctx context.Context, head *snapshot, e *edit, pending *status.Pending, signer string) (string, error) {
	t := e.target
	if e.isPolled || pending.Review == "" || !u.mayDeploy(head, t, signer) {
		return "", nil
	}
	approved, err := head.approved(t)
	if err != nil || approved == nil {
		return "", err
	}
	revision, err := signing.ParseHash(pending.Revision)
	if err != nil {
		return "", err
	}
	waiting, err := head.at(revision)
	if err != nil {
		return "", err
	}
	change, err := fleetstate.Compare(u.Repository, head.trust, signing.CompareRequest{
		Unit:            pending.Deployment,
		Environments:    head.cluster.Node.Environments,
		Base:            approved.commit.ID,
		BaseEnvironment: pending.BaseEnvironment,
		Head:            revision,
	})
	if err != nil || len(change.Files) != 1 || change.Files[0].Path != t.file() {
		return "", err
	}
	before, err := approved.text(t)
	if err != nil {
		return "", err
	}
	after, err := waiting.text(t)
	e = e.withSignedBuilds(waiting, before, u.Now())
	if err != nil || after != e.text() || !e.explains(before, approved.isPreview(t)) {
		return "", err
	}
	name := fmt.Sprintf("approve/%s/%s-%s", change.Scope, revision.Short(), signer)
	tag, err := u.Author.signTag(name, revision, change.TagMessage("Approve "+change.Scope), u.Now())
	if err == nil {
		err = u.Repository.PushTag(ctx, name, tag)
	}
	if err != nil {
		return "", err
	}
	return name, nil
}

// withSignedBuilds returns a copy of the edit that also sets the waiting builds of other images, if their commits need no further
// approval. Otherwise two pipelines that each set one image would block each other.
func (e *edit) withSignedBuilds(waiting *snapshot, approved string, now time.Time) *edit {
	all := *e
	all.tags = maps.Clone(e.tags)
	all.orders = maps.Clone(e.orders)
	for variable, tag := range desired.ImageTags(e.base) {
		isOtherBuild := e.tags[variable] == "" && e.recorded[variable] > readOrders(approved)[variable]
		if isOtherBuild && checkSignersOf(waiting, e.target, []string{variable}, now) == nil {
			all.tags[variable] = tag
			all.orders[variable] = e.recorded[variable]
		}
	}
	return &all
}

// explains reports whether the edit's text differs from another text only in the lines that this run has written. In a preview,
// the run also writes the preview's state, and may remove any line.
func (e *edit) explains(other string, isPreview bool) bool {
	own := strings.Split(setOrders(desired.SetImageTags("", e.tags), e.orders), "\n")
	isOwn := func(line string) bool {
		return slices.Contains(own, line) || isPreview && parsePreviewFile(line).tags == ""
	}
	isReplaced := func(line string) bool {
		variable, _ := parseOrder(line)
		if variable == "" {
			variable, _, _ = strings.Cut(line, "=")
		}
		_, found := e.tags[variable]
		return found || isPreview
	}
	before, after := strings.Split(other, "\n"), strings.Split(e.text(), "\n")
	addsOther := slices.ContainsFunc(after, func(line string) bool { return !slices.Contains(before, line) && !isOwn(line) })
	removesOther := slices.ContainsFunc(before, func(line string) bool { return !slices.Contains(after, line) && !isReplaced(line) })
	return !addsOther && !removesOther
}
