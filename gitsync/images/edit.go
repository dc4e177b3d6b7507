package images

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// edit collects the changes to one target's file.
type edit struct {
	target   Target
	before   string            // the file's content at the branch head
	base     string            // the content to which the tags are added; it differs from before only for a preview
	recorded map[string]uint64 // the order numbers in base, by variable
	subject  string            // replaces the default subject of the commit, unless it is ""
	isPolled bool              // the new tags depend on the old tags, which may be unapproved

	tags       map[string]string // new values, by variable
	orders     map[string]uint64 // new order numbers, by variable
	changes    []Change
	superseded []Superseded
}

func newEdit(head *snapshot, t Target) (*edit, error) {
	text, err := head.text(t)
	return editOf(t, text), err
}

func editOf(t Target, text string) *edit {
	return &edit{target: t, before: text, base: text, recorded: readOrders(text), tags: map[string]string{}, orders: map[string]uint64{}}
}

// setTag sets the value of an image's variable.
func (e *edit) setTag(image desired.ImageUpdate, value string) {
	e.tags[image.Variable] = value
	if value != image.Value {
		e.changes = append(e.changes, Change{e.target.String(), image.Image, image.Variable, image.Value, value})
	}
}

// setBuild is like setTag, but keeps the value of a newer build. It records the order number even
// if the value is unchanged, so that a build in between cannot overwrite the value later.
func (e *edit) setBuild(image desired.ImageUpdate, value string, order uint64) {
	recorded := e.recorded[image.Variable]
	if order < recorded {
		e.superseded = append(e.superseded, Superseded{Deployment: e.target.String(), Variable: image.Variable, Tag: tagOf(image.Value), Order: order, NewerOrder: recorded})
		return
	}
	e.orders[image.Variable] = order
	e.setTag(image, value)
}

// text returns the file's new content.
func (e *edit) text() string {
	if len(e.tags) == 0 {
		return e.base
	}
	return setOrders(desired.SetImageTags(e.base, e.tags), e.orders)
}

// tagOf returns the tag of a value of the form TAG or TAG@DIGEST.
func tagOf(value string) string {
	tag, _, _ := strings.Cut(value, "@")
	return tag
}

// signer returns the name that the trust policy gives the bot's key. It checks a real signature,
// because a refused commit would block all later commits.
func (u *Updater) signer(head *snapshot) (string, error) {
	if head.trust == nil {
		return "", fmt.Errorf("not a fleet repository: %w", head.trustErr)
	}
	probe, err := newCommitBuilder(u.Repository, head.commit.ID).commit(&u.Author, nil, "probe\n", u.Now())
	if err != nil {
		return "", err
	}
	approval, err := head.trust.SignerOf(probe, u.Now())
	if err != nil {
		return "", fmt.Errorf("nothing was pushed, because the cluster would refuse the commit: %w; trust.yaml must list the bot's public key, with class: bot", err)
	}
	return approval.Signer, nil
}

// commit adds one commit with the edits to the builder and to the report.
func (u *Updater) commit(builder *commitBuilder, edits []*edit, verb string, report *Report) error {
	files := map[string]string{}
	for _, e := range edits {
		files[e.target.file()] = e.text()
	}
	commit, err := builder.commit(&u.Author, files, commitMessage(edits, verb, u.Branch), u.Now())
	if err != nil {
		return err
	}
	report.Commits, report.Revision = append(report.Commits, commit.ID), commit.ID
	return nil
}

// commitMessage returns the message for a commit. It includes the Deploy-Target trailer that
// require_target needs.
func commitMessage(edits []*edit, verb, branch string) string {
	var (
		names   []string
		changes []Change
		text    strings.Builder
	)
	for _, e := range edits {
		names, changes = append(names, e.target.String()), append(changes, e.changes...)
	}
	fmt.Fprintf(&text, "%s: ", strings.Join(names, ", "))
	switch {
	case edits[0].subject != "":
		fmt.Fprintf(&text, "%s\n\n", edits[0].subject)
	case len(changes) == 0:
		text.WriteString("record a build whose images are unchanged\n")
	case len(changes) == 1:
		fmt.Fprintf(&text, "%s %s to %s\n\n", verb, changes[0].Image, tagOf(changes[0].To))
	default:
		fmt.Fprintf(&text, "%s %d images\n\n", verb, len(changes))
	}
	for _, c := range changes {
		from := c.From
		if from == "" {
			from = "no tag"
		}
		fmt.Fprintf(&text, "%s\n  from %s\n  to   %s\n", c.Image, from, c.To)
	}
	fmt.Fprintf(&text, "\nDeploy-Target: %s\n", branch)
	return text.String()
}
