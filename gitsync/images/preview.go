package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	fleetstate "github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// PreviewState is the state of a pull request's preview after a run.
type PreviewState string

// The values of PreviewState.
const (
	PreviewOpen   PreviewState = "open"
	PreviewClosed PreviewState = "closed"
)

// Preview describes the preview of a pull request.
type Preview struct {
	PullRequest uint64
	State       PreviewState
	// Target has no environment if the pull request had no preview.
	Target Target
	URL    string // "" if the preview is closed, or has no HTTP route
	// IsConfirmed is set if the cluster has seen the run's result. Otherwise the commit may wait although Report.Waiting is empty.
	IsConfirmed bool
	// WasRunning is set by ClosePreview if the cluster's approved files had the preview.
	WasRunning bool
}

// previewSlot is a preview environment, with its file at the branch head.
type previewSlot struct {
	target Target
	text   string
	file   previewFile
}

// edit returns the edit that replaces the environment's file.
func (s *previewSlot) edit(file previewFile, subject string) *edit {
	e := editOf(s.target, file.String())
	e.before, e.subject = s.text, subject
	return e
}

// isPreview reports whether a target is a preview environment. An invalid jaco.yaml makes it none.
func (s *snapshot) isPreview(t Target) bool {
	prefix := path.Join(deployments, t.Folder)
	files, err := fs.Sub(s.files, prefix)
	if err != nil || t.Environment == "" {
		return false
	}
	isPreview, _ := desired.IsPreviewEnvironment(files, prefix, t.Environment)
	return isPreview
}

// previewSlots returns the preview environments of a folder. The least recently changed environment comes first.
func (s *snapshot) previewSlots(folder string) (slots []previewSlot, err error) {
	targets, err := s.targets(folder)
	for _, t := range targets {
		if !s.isPreview(t) {
			continue
		}
		text, err := s.text(t)
		if err != nil {
			return nil, err
		}
		slots = append(slots, previewSlot{t, text, parsePreviewFile(text)})
	}
	slices.SortStableFunc(slots, func(a, b previewSlot) int { return a.file.updated.Compare(b.file.updated) })
	return slots, err
}

// findSlot returns the preview environments of a folder, and the environment of a pull request or nil.
func findSlot(head *snapshot, folder string, pullRequest uint64) (all []previewSlot, own *previewSlot, err error) {
	if all, err = head.previewSlots(folder); err == nil && len(all) == 0 {
		err = fmt.Errorf("%s/%s has no preview environment; to add some, run: jaco bootstrap environment add %[2]s amber blue coral --preview", deployments, folder)
	}
	if i := slices.IndexFunc(all, func(s previewSlot) bool { return s.file.opened.pullRequest == pullRequest }); i >= 0 {
		own = &all[i]
	}
	return all, own, err
}

// approvedSlot returns the environment whose approved file has a pull request. It returns nil if the cluster reports none.
func (s *snapshot) approvedSlot(all []previewSlot, pullRequest uint64) *previewSlot {
	for i, slot := range all {
		if s.cluster.unit(slot.target) == "" {
			continue
		}
		if approved, err := s.approved(slot.target); err == nil && approved != nil {
			if text, err := approved.text(slot.target); err == nil && parsePreviewFile(text).opened.pullRequest == pullRequest {
				return &all[i]
			}
		}
	}
	return nil
}

// SetPreview is like Set for the preview of a pull request. The assignments must name one folder, without an environment. It uses
// the pull request's environment, or else the environment that has been free longest. It changes no file if a build with the same or
// a higher number has closed the preview.
func (u *Updater) SetPreview(ctx context.Context, pullRequest uint64, assignments []Assignment, order uint64) (*Report, error) {
	this, folder, digests := build{pullRequest, order}, assignments[0].Target.Folder, map[string]string{}
	return u.retry(ctx, func(head *snapshot) (*Report, error) {
		all, slot, err := findSlot(head, folder, pullRequest)
		if err != nil {
			return nil, err
		}
		if slot == nil && slices.ContainsFunc(all, func(s previewSlot) bool { return s.file.closes(this) }) {
			return &Report{Revision: head.commit.ID, Preview: &Preview{PullRequest: pullRequest, State: PreviewClosed, Target: Target{Folder: folder}}}, nil
		}
		var file previewFile
		if slot != nil {
			file = slot.file
		} else if i := head.freeSlot(all); i >= 0 {
			slot, file = &all[i], previewFile{closed: all[i].file.closed, opened: this}
		} else {
			return nil, errNoFreeSlot(all)
		}
		if order >= file.newestOrder() {
			file.updated = u.Now()
		}
		e := slot.edit(file, fmt.Sprint("preview pull request ", pullRequest))
		for _, a := range assignments {
			a.Target = slot.target
			if err := u.assign(ctx, head, e, a, order, digests); err != nil {
				return nil, err
			}
		}
		if err := u.inheritTags(head, e); err != nil {
			u.warnf("cannot give %s production's tags for its other images: %v", slot.target, err)
		}
		url, err := head.previewURL(slot.target)
		if err != nil {
			return nil, err
		}
		return u.pushPreview(ctx, head, e, Preview{PullRequest: pullRequest, State: PreviewOpen, Target: slot.target, URL: url})
	})
}

// freeSlot returns the index of the first free environment, or -1. It prefers one for which the cluster reports no waiting change.
func (s *snapshot) freeSlot(all []previewSlot) int {
	isFree := func(slot previewSlot) bool { return slot.file.isFree() }
	isUsable := func(slot previewSlot) bool {
		unit := s.cluster.unit(slot.target)
		return isFree(slot) && (unit == "" || s.cluster.Status.Sync.PendingOf(unit) == nil)
	}
	if i := slices.IndexFunc(all, isUsable); i >= 0 {
		return i
	}
	return slices.IndexFunc(all, isFree)
}

func errNoFreeSlot(all []previewSlot) error {
	var text strings.Builder
	for _, s := range all {
		fmt.Fprintf(&text, "\n  %s: pull request %d, updated %s", s.target, s.file.opened.pullRequest, s.file.updated.UTC().Format(time.DateTime))
	}
	return fmt.Errorf("all preview environments are in use:%s\nClose a preview with --preview NUMBER --close %s, or add an environment", &text, all[0].target.Folder)
}

// previewURL returns the address of a preview environment. It returns an error if the environment is invalid.
func (s *snapshot) previewURL(t Target) (string, error) {
	prefix := path.Join(deployments, t.Folder)
	files, err := fs.Sub(s.files, prefix)
	if err != nil {
		return "", err
	}
	name := signing.UnitName([]string{"", t.Environment}, t.Folder, t.Environment)
	d, err := fleetstate.NewDraft(files, name, t.Folder, t.Environment).Compile()
	if err != nil {
		return "", fmt.Errorf("%s is invalid: %w", t, err)
	}
	return d.Preview.URL, nil
}

func (u *Updater) pushPreview(ctx context.Context, head *snapshot, e *edit, p Preview) (*Report, error) {
	report, err := u.pushOneCommit(ctx, head, editSet{e.target: e}, "set")
	if report != nil {
		report.Preview = &p
	}
	return report, err
}

// ClosePreview frees the environment of a pull request, unless a build with a higher number has updated the preview. It
// records the number even if the pull request has no preview, because its first build may still be running.
func (u *Updater) ClosePreview(ctx context.Context, pullRequest uint64, folder string, order uint64) (*Report, error) {
	this := build{pullRequest, order}
	return u.retry(ctx, func(head *snapshot) (*Report, error) {
		all, slot, err := findSlot(head, folder, pullRequest)
		if err != nil {
			return nil, err
		}
		result := Preview{PullRequest: pullRequest, State: PreviewClosed, Target: Target{Folder: folder}}
		running := head.approvedSlot(all, pullRequest)
		result.WasRunning = running != nil
		var file previewFile
		switch {
		case slot == nil && running != nil: // an earlier close waits
			slot, file = running, running.file
			result.Target = running.target
		case slot == nil && slices.ContainsFunc(all, func(s previewSlot) bool { return s.file.closes(this) }):
			result.IsConfirmed = head.cluster.unit(all[0].target) != ""
			return &Report{Revision: head.commit.ID, Preview: &result}, nil
		case slot == nil:
			slot, file = &all[0], all[0].file
		case slot.file.newestOrder() > order:
			result.State, result.Target = PreviewOpen, slot.target
			result.URL, err = head.previewURL(slot.target)
			return &Report{Revision: head.commit.ID, Preview: &result}, err
		default:
			result.Target, file = slot.target, slot.file.freed(u.Now())
		}
		if !file.closes(this) {
			file.closed = append(file.closed, this)
		}
		return u.pushPreview(ctx, head, slot.edit(file, fmt.Sprint("close the preview of pull request ", pullRequest)), result)
	})
}

// ExpirePreviews closes the previews that have had no update for the given time, and returns them.
func (u *Updater) ExpirePreviews(ctx context.Context, ttl time.Duration) (expired []Preview, err error) {
	_, err = u.retry(ctx, func(head *snapshot) (*Report, error) {
		expired = nil
		folders, err := fs.ReadDir(head.files, deployments)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		edits := editSet{}
		for _, folder := range folders {
			slots, _ := head.previewSlots(folder.Name()) // a damaged folder must not stop the bot's other work
			for _, s := range slots {
				if s.file.isFree() || u.Now().Sub(s.file.updated) < ttl || !u.mayExpire(head, s.target) {
					continue
				}
				edits[s.target] = s.edit(s.file.freed(u.Now()), "close the previews that have expired")
				expired = append(expired, Preview{PullRequest: s.file.opened.pullRequest, State: PreviewClosed, Target: s.target})
			}
		}
		if len(edits) == 0 {
			return &Report{}, nil
		}
		return u.pushOneCommit(ctx, head, edits, "set")
	})
	return expired, err
}

// mayExpire reports whether the bot may close a preview unasked. The preview must be approved, or anyone could mark staging as a
// preview. The bot's signature must be enough, or its commit would block the environment. A dry run without a key assumes that it is.
func (u *Updater) mayExpire(head *snapshot, t Target) bool {
	if u.Author.key != nil {
		if signer, err := u.signer(head); err != nil || !u.mayDeploy(head, t, signer) {
			return false
		}
	}
	err := u.checkApproved(head, t)
	if c := head.cluster; err == nil && c.unit(t) != "" && c.Status.Sync.PendingOf(c.unit(t)) != nil {
		err = fmt.Errorf("a change waits: %s", waitReason(c, t))
	}
	if err != nil {
		u.warnf("the expired preview in %s stays open: %v", t, err)
	}
	return err == nil
}
