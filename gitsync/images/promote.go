package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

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

// Source returns the environment that has the tags.
func (p Promotion) Source() Target { return Target{p.Folder, p.From} }

// Target returns the environment that gets the tags.
func (p Promotion) Target() Target { return Target{p.Folder, p.To} }

// wrap adds the promotion to an error's message.
func (p Promotion) wrap(err error) error {
	return fmt.Errorf("promote %s from %s to %s: %w", p.Folder, p.From, p.To, err)
}

// Promote copies tags, with their digests and order numbers, in one commit, and pushes it. It
// copies the tags as they were at the given revision, or at the branch head if revision is zero.
func (u *Updater) Promote(ctx context.Context, promotions []Promotion, revision signing.Hash) (*Report, error) {
	return u.retry(ctx, func(head *snapshot) (*Report, error) {
		source, err := u.sourceAt(head, revision)
		if err != nil {
			return nil, err
		}
		edits, notAllowed := editSet{}, []Promotion(nil)
		for _, p := range promotions {
			isCopied, err := u.promote(source, head, p, edits)
			if err != nil {
				return nil, p.wrap(err)
			}
			if !isCopied {
				notAllowed = append(notAllowed, p)
			}
		}
		if len(edits) == 0 {
			return &Report{NotAllowed: notAllowed}, nil
		}
		report, err := u.pushOneCommit(ctx, head, edits, "promote")
		if report != nil {
			report.NotAllowed = notAllowed
		}
		return report, err
	})
}

// sourceAt returns a commit of the branch, or its head if revision is zero.
func (u *Updater) sourceAt(head *snapshot, revision signing.Hash) (*snapshot, error) {
	if revision.IsZero() {
		return head, nil
	}
	found, err := u.Repository.Contains(head.commit.ID, revision.String())
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, fmt.Errorf("branch %s does not contain commit %s", u.Branch, revision.Short())
	}
	return head.at(revision)
}

// promote adds the changes of one promotion to edits. It returns false if it skips the promotion because of u.IfAllowed.
func (u *Updater) promote(source, head *snapshot, p Promotion, edits editSet) (isCopied bool, err error) {
	tags, err := readPromotedTags(source, head, p)
	if err != nil {
		return false, err
	}
	isAllowed, isApproval := true, true // a dry run without a key assumes both
	if u.Author.key != nil {
		signer, err := u.signer(head)
		if err != nil {
			return false, err
		}
		isAllowed = u.mayDeploy(head, p.Target(), signer)
		isApproval = u.missingApprovals(head, p.Target(), signer).countsSigner
	}
	if u.IfAllowed && !isAllowed {
		return false, nil
	}
	switch err := u.checkApproved(source, p.Source()); {
	case errors.Is(err, errUnconfirmed) && !isApproval && !head.isPolicyUnverified:
		u.warnf("%v; check them before you approve %s", err, p.Target())
	case errors.Is(err, errUnconfirmed) && head.cluster.unit(p.Source()) == "":
		return false, fmt.Errorf("%w; to let the bot ask the cluster that runs %s, set JACO_SERVER and JACO_TOKEN", err, p.From)
	case errors.Is(err, errUnconfirmed):
		return false, fmt.Errorf("%w; promote the newest tags instead, without --revision", err)
	case err != nil:
		return false, err
	}
	if err := checkNotWithdrawn(source, p.Source()); err != nil {
		return false, err
	}
	if c := head.cluster; c.unit(p.Target()) != "" {
		if unfit := c.Status.UnfitBuild(c.unit(p.Target()), newTags(tags)); unfit.Reason != "" {
			return false, fmt.Errorf("%s; for the reason, run: jaco status %s", unfit.Reason, p.Source())
		}
	}
	e, err := edits.of(head, p.Target())
	if err != nil {
		return false, err
	}
	for _, tag := range tags {
		e.promote(tag, u.AllowDowngrade)
	}
	return true, nil
}

// promotedTag is the new value for an image of a promotion's target.
type promotedTag struct {
	image    desired.ImageUpdate
	value    string
	order    uint64
	hasOrder bool
}

// readPromotedTags returns the source environment's tag for each variable that both environments use.
func readPromotedTags(source, head *snapshot, p Promotion) (promoted []promotedTag, err error) {
	from, to := p.Source(), p.Target()
	if err := errors.Join(source.checkTarget(from), head.checkTarget(to)); err != nil {
		return nil, err
	}
	if source.isPreview(from) || head.isPreview(to) {
		return nil, errors.New("a preview environment cannot take part in a promotion, because its images are not reviewed")
	}
	text, err := source.text(from)
	if err != nil {
		return nil, err
	}
	offered, err := source.variables(from)
	if err != nil {
		return nil, err
	}
	wanted, err := head.variables(to)
	if err != nil {
		return nil, err
	}
	tags, orders := desired.ImageTags(text), readOrders(text)
	for _, image := range wanted {
		tag, found := tags[image.Variable]
		i := slices.IndexFunc(offered, func(o desired.ImageUpdate) bool { return o.Variable == image.Variable })
		if !found || i < 0 {
			continue
		}
		if strings.Contains(tag, "@") && offered[i].Image != image.Image {
			return nil, fmt.Errorf("%s is the tag of %s in %s, but of %s in %s, and a digest belongs to one image; use --set instead",
				image.Variable, offered[i].Image, p.From, image.Image, p.To)
		}
		if !slices.ContainsFunc(promoted, func(other promotedTag) bool { return other.image.Variable == image.Variable }) {
			order, hasOrder := orders[image.Variable]
			promoted = append(promoted, promotedTag{image: image, value: tag, order: order, hasOrder: hasOrder})
		}
	}
	if len(promoted) == 0 {
		return nil, fmt.Errorf("%s has no tag that a service with x-jaco-update uses in both environments", from.file())
	}
	return promoted, nil
}

// promote sets a tag, unless the target has a newer build or a higher version.
func (e *edit) promote(tag promotedTag, allowDowngrade bool) {
	image := tag.image
	switch {
	case tag.hasOrder && tag.order < e.recorded[image.Variable]: // allowDowngrade does not bring back an older build
		e.setBuild(image, tag.value, tag.order)
	case !allowDowngrade && isDowngrade(tagOf(image.Value), tagOf(tag.value), tag.hasOrder):
		e.superseded = append(e.superseded, Superseded{
			Deployment:   e.target.String(),
			Variable:     image.Variable,
			Tag:          tagOf(image.Value),
			LowerVersion: tagOf(tag.value),
		})
	case tag.hasOrder:
		e.setBuild(image, tag.value, tag.order)
	default:
		e.setTag(image, tag.value)
	}
}

// Release is a promotion that a person signs.
type Release struct {
	Path    string   // of the target's file in the repository
	Text    string   // the file's new content
	Message string   // for the commit
	Tags    []string // the tags that change
	IsOlder bool     // a tag is replaced with that of an earlier build
}

// PlanRelease returns the edit of the commit "head" that gives a promotion's target the tags of the commit "source". Unlike
// Promote, it also returns to an older build, because a person reviews the change. The result is nil if no tag changes.
func PlanRelease(src signing.Source, trust *signing.Trust, branch string, p Promotion, source, head signing.Hash) (*Release, error) {
	from, errFrom := readSnapshot(src, source, trust)
	to, errTo := readSnapshot(src, head, trust)
	if err := errors.Join(errFrom, errTo); err != nil {
		return nil, err
	}
	tags, err := readPromotedTags(from, to, p)
	if err != nil {
		return nil, p.wrap(err)
	}
	e, err := newEdit(to, p.Target())
	if err != nil {
		return nil, err
	}
	isOlder := false
	for _, tag := range tags {
		e.setTag(tag.image, tag.value)
		switch recorded := e.recorded[tag.image.Variable]; {
		case tag.order > recorded:
			e.orders[tag.image.Variable] = tag.order
		case tag.hasOrder && tag.order < recorded && tag.value != tag.image.Value:
			isOlder = true
		}
	}
	if len(e.changes) == 0 {
		return nil, nil
	}
	message := commitMessage([]*edit{e}, "promote", branch)
	return &Release{Path: e.target.file(), Text: e.text(), Message: message, Tags: newTags(tags), IsOlder: isOlder}, nil
}

// newTags returns the promoted tags that the target does not have yet.
func newTags(promoted []promotedTag) (tags []string) {
	for _, tag := range promoted {
		if tag.value != tag.image.Value {
			tags = append(tags, tag.value)
		}
	}
	return tags
}
