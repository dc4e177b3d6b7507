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

// ParseAssignment parses DEPLOYMENT[@ENVIRONMENT]/VARIABLE=TAG.
func ParseAssignment(text string) (Assignment, error) {
	name, tag, assigned := strings.Cut(text, "=")
	target, variable, _ := strings.Cut(name, "/")
	a := Assignment{Variable: variable, Tag: tag}
	a.Target.Folder, a.Target.Environment = signing.SplitQualifiedName(target)
	if !assigned || a.Target.Folder == "" || strings.HasSuffix(target, "@") || variable == "" {
		return a, errors.New("want DEPLOYMENT/VARIABLE=TAG or DEPLOYMENT@ENVIRONMENT/VARIABLE=TAG")
	}
	return a, desired.CheckImageTag(variable, tag)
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
	if recorded, found := e.recorded[a.Variable]; found && recorded == order && tagOf(image.Value) != tagOf(value) {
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

// Promotion copies a deployment's tags from one environment to another.
type Promotion struct {
	Folder, From, To string
}

// ParsePromotion parses DEPLOYMENT/FROM:TO.
func ParsePromotion(text string) (Promotion, error) {
	var p Promotion
	var environments string
	p.Folder, environments, _ = strings.Cut(text, "/")
	p.From, p.To, _ = strings.Cut(environments, ":")
	if p.Folder == "" || p.From == p.To || signing.CheckEnvironmentName(p.From) != nil || signing.CheckEnvironmentName(p.To) != nil {
		return p, errors.New("want DEPLOYMENT/FROM:TO with two different environments, such as shop/staging:prod")
	}
	return p, nil
}

// Promote copies tags, with their digests and order numbers, in one commit, and pushes it. It
// copies the tags as they were at the given revision, or at the branch head if revision is zero.
func (u *Updater) Promote(ctx context.Context, promotions []Promotion, revision signing.Hash) (*Report, error) {
	return u.retry(ctx, func(head *snapshot) (*Report, error) {
		source := head
		if !revision.IsZero() {
			found, err := u.Repository.Contains(head.commit.ID, revision.String())
			if err == nil && !found {
				err = fmt.Errorf("branch %s does not contain commit %s", u.Branch, revision.Short())
			}
			if err == nil {
				source, err = readSnapshot(u.Repository, revision, head.trust)
			}
			if err != nil {
				return nil, err
			}
		}
		edits := editSet{}
		for _, p := range promotions {
			if err := u.copyTags(source, head, p, edits); err != nil {
				return nil, fmt.Errorf("promote %s from %s to %s: %w", p.Folder, p.From, p.To, err)
			}
		}
		return u.pushOneCommit(ctx, head, edits, "promote")
	})
}

// copyTags adds the changes of one promotion to edits.
func (u *Updater) copyTags(source, head *snapshot, p Promotion, edits editSet) error {
	from, to := Target{p.Folder, p.From}, Target{p.Folder, p.To}
	if err := errors.Join(source.checkTarget(from), head.checkTarget(to)); err != nil {
		return err
	}
	if source.isPreview(from) || head.isPreview(to) {
		return errors.New("a preview environment cannot take part in a promotion, because its images are not reviewed")
	}
	check := promotionCheck{repository: u.Repository, options: u.branchAt(source.commit.ID).Options(), source: source.commit, target: from}
	if err := check.run(); err != nil {
		return err
	}
	text, err := source.text(from)
	if err != nil {
		return err
	}
	offered, err := source.variables(from)
	if err != nil {
		return err
	}
	wanted, err := head.variables(to)
	if err != nil {
		return err
	}
	e, err := edits.of(head, to)
	if err != nil {
		return err
	}
	tags, orders, copied := desired.ImageTags(text), readOrders(text), map[string]bool{}
	for _, image := range wanted {
		tag, found := tags[image.Variable]
		i := slices.IndexFunc(offered, func(o desired.ImageUpdate) bool { return o.Variable == image.Variable })
		if !found || i < 0 {
			continue
		}
		if strings.Contains(tag, "@") && offered[i].Image != image.Image {
			return fmt.Errorf("%s is the tag of %s in %s, but of %s in %s, and a digest belongs to one image; use --set instead",
				image.Variable, offered[i].Image, p.From, image.Image, p.To)
		}
		if copied[image.Variable] {
			continue
		}
		copied[image.Variable] = true
		switch order, ordered := orders[image.Variable]; {
		case ordered && order < e.recorded[image.Variable]: // AllowDowngrade does not bring back an older build
			e.setBuild(image, tag, order)
		case !u.AllowDowngrade && isDowngrade(tagOf(image.Value), tagOf(tag), ordered):
			e.superseded = append(e.superseded, Superseded{Deployment: to.String(), Variable: image.Variable, Tag: tagOf(image.Value), LowerVersion: tagOf(tag)})
		case ordered:
			e.setBuild(image, tag, order)
		default:
			e.setTag(image, tag)
		}
	}
	if len(copied) == 0 {
		return fmt.Errorf("%s has no tag that a service with x-jaco-update uses in both environments", from.file())
	}
	return nil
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
	signer, err := u.signer(head)
	if err != nil {
		return nil, err
	}
	changed := slices.DeleteFunc(slices.Clone(edits), func(e *edit) bool { return e.text() == e.before })
	if len(changed) == 0 {
		report.Revision, err = newestChange(head, edits)
		return report, err
	}
	builder := newCommitBuilder(u.Repository, head.commit.ID)
	if err := u.commit(builder, head, changed, verb, signer, report); err != nil {
		return nil, err
	}
	return report, u.Repository.Push(ctx, head.commit.ID, builder.head, builder.objects)
}
