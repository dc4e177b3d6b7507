package images

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Assignment names the tag of a build for a variable.
type Assignment struct {
	Target   Target
	Variable string
	Tag      string // TAG or TAG@DIGEST
}

// ParseAssignments parses DEPLOYMENT[@ENVIRONMENT]/VARIABLE=TAG. More variables may follow after commas.
func ParseAssignments(text string) (all []Assignment, err error) {
	var target Target
	name, list, _ := strings.Cut(text, "/")
	target.Folder, target.Environment = signing.SplitQualifiedName(name)
	hasTarget := target.Folder != "" && !strings.HasSuffix(name, "@")
	for item := range strings.SplitSeq(list, ",") {
		variable, tag, assigned := strings.Cut(item, "=")
		if !hasTarget || !assigned || variable == "" {
			return nil, errors.New("want DEPLOYMENT/VARIABLE=TAG or DEPLOYMENT@ENVIRONMENT/VARIABLE=TAG")
		}
		if err := desired.CheckImageTag(variable, tag); err != nil {
			return nil, err
		}
		all = append(all, Assignment{Target: target, Variable: variable, Tag: tag})
	}
	return all, nil
}

// Superseded describes a variable that keeps its tag, because that tag is from a newer build.
type Superseded struct {
	Deployment, Variable string
	Tag                  string // the newer build's tag
	Order, NewerOrder    uint64
	// LowerVersion is the tag that was not promoted, if its version and not its order number was the reason.
	LowerVersion string
}

// Set writes the tags of one build in one commit, and pushes it. The build's order number must
// increase with each build. Set skips variables that have a build with a higher number, and pushes
// nothing if any assignment is invalid.
func (u *Updater) Set(ctx context.Context, assignments []Assignment, order uint64) (*Report, error) {
	digests := map[string]string{} // by IMAGE:TAG, so that retries do not query the registry again
	return u.retry(ctx, func(head *snapshot) (*Report, error) {
		edits := editSet{}
		for _, a := range assignments {
			if head.isPreview(a.Target) {
				return nil, fmt.Errorf("set %s/%s: that is a preview environment; omit it, and add --preview with the pull request's number", a.Target, a.Variable)
			}
			e, err := edits.of(head, a.Target)
			if err == nil {
				err = u.assign(ctx, head, e, a, order, digests)
			}
			if err != nil {
				return nil, err
			}
		}
		return u.pushOneCommit(ctx, head, edits, "set")
	})
}

// assign adds an assignment to an edit. The map "digests" caches the registry's responses by IMAGE:TAG.
func (u *Updater) assign(ctx context.Context, head *snapshot, e *edit, a Assignment, order uint64, digests map[string]string) error {
	image, err := imageToSet(head, a)
	if err != nil {
		return fmt.Errorf("set %s/%s: %w", a.Target, a.Variable, err)
	}
	if e.base != e.before { // a free preview environment has only a placeholder
		image.Value = desired.ImageTags(e.base)[a.Variable]
	}
	// A superseded build needs no digest, and the registry may have deleted its image.
	value, reference := a.Tag, image.Image+":"+a.Tag
	if !strings.Contains(value, "@") && order >= e.recorded[a.Variable] {
		if digests[reference] == "" {
			if digests[reference], err = u.Registry.Digest(ctx, image.Image, a.Tag); err != nil {
				return fmt.Errorf("look up %s: %w", reference, err)
			}
		}
		value += "@" + digests[reference]
	}
	// A rerun has the time of its first run. A repeated build number is more likely a mistake.
	recorded, found := e.recorded[a.Variable]
	isRepeatedNumber := found && recorded == order && !IsTime(order)
	if isRepeatedNumber && tagOf(image.Value) != tagOf(value) {
		return fmt.Errorf("set %s/%s: %s has tag %s for order %d; use a higher --order to replace it with %s",
			a.Target, a.Variable, a.Target.file(), tagOf(image.Value), order, tagOf(value))
	}
	e.setBuild(image, value, order)
	return nil
}

// imageToSet returns the image whose tag is the assignment's variable, if CI may set that variable.
func imageToSet(head *snapshot, a Assignment) (desired.ImageUpdate, error) {
	if err := head.checkTarget(a.Target); err != nil {
		return desired.ImageUpdate{}, err
	}
	all, err := head.variables(a.Target)
	if err != nil {
		return desired.ImageUpdate{}, err
	}
	all = slices.DeleteFunc(all, func(u desired.ImageUpdate) bool { return u.Variable != a.Variable })
	set := slices.IndexFunc(all, func(u desired.ImageUpdate) bool { return u.Chooser == desired.ChosenByCI })
	polled := slices.IndexFunc(all, func(u desired.ImageUpdate) bool { return u.Chooser == desired.ChosenByPolling })
	switch {
	case set < 0:
		return desired.ImageUpdate{}, fmt.Errorf("no service has `x-jaco-update: {tag: set}` and an image of the form NAME:${%s}; add both to the compose file", a.Variable)
	case polled >= 0:
		return desired.ImageUpdate{}, errDifferentUpdates(all[set], all[polled])
	case all[set].Conflict != "":
		return desired.ImageUpdate{}, errors.New(all[set].Conflict)
	}
	return all[set], nil
}

// editSet holds the edits of one commit.
type editSet map[Target]*edit

// of returns the edit of a target's file, and starts it if necessary.
func (s editSet) of(head *snapshot, t Target) (e *edit, err error) {
	if s[t] == nil {
		s[t], err = newEdit(head, t)
	}
	return s[t], err
}

// pushOneCommit pushes the edits in one commit, unless they change nothing. The verb is for the
// commit's subject.
func (u *Updater) pushOneCommit(ctx context.Context, head *snapshot, set editSet, verb string) (*Report, error) {
	edits := slices.SortedFunc(maps.Values(set), func(a, b *edit) int { return strings.Compare(a.target.file(), b.target.file()) })
	report := &Report{}
	for _, e := range edits {
		report.Changes = append(report.Changes, e.changes...)
		report.Superseded = append(report.Superseded, e.superseded...)
	}
	if u.DryRun {
		return report, nil
	}
	var err error
	if report.signer, err = u.signer(head); err != nil {
		return nil, err
	}
	report.edits = edits
	changed := slices.DeleteFunc(slices.Clone(edits), func(e *edit) bool { return e.text() == e.before })
	if len(changed) == 0 {
		report.Revision, err = newestChange(head, edits)
		return report, err
	}
	builder := newCommitBuilder(u.Repository, head.commit.ID)
	if err := u.commit(builder, changed, verb, report); err != nil {
		return nil, err
	}
	return report, u.Repository.Push(ctx, head.commit.ID, builder.head, builder.objects)
}
