package gitsync

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// maxIgnoredTags limits Soft.IgnoredTags, because people without a key can push tags.
const maxIgnoredTags = 100

// IgnoredTag is an approval tag or request tag that does not count.
type IgnoredTag struct {
	Name string
	// Unit is the unit whose waiting change the tag concerns, or "".
	Unit string
	// Signer is "" if no listed signer signed the tag.
	Signer string
	Code   signing.Ignored
	Reason string
	// CreatedAt is InvalidTag.CreatedAt. It is zero for the tag of a listed signer.
	CreatedAt time.Time
}

// InvalidTag is a tag without a valid signature of a listed signer.
type InvalidTag struct {
	Name    string
	ID      signing.Hash
	Problem string
	// CreatedAt comes from the tag object, and is not verified. It is zero if there is no usable object, as
	// for a lightweight tag.
	CreatedAt time.Time
}

// Ignored describes the tag for status. The unit may be "".
func (t InvalidTag) Ignored(unit string) IgnoredTag {
	return IgnoredTag{
		Name: fmt.Sprintf("%.200s", t.Name), Unit: unit, Code: signing.IgnoredUnsigned, Reason: fmt.Sprintf("%.200s", t.Problem), CreatedAt: t.CreatedAt,
	}
}

// listIgnoredTags returns the tags that concern a waiting change, followed by the other invalid tags. It
// keeps the first maxIgnoredTags, and also returns the number of omitted tags.
func listIgnoredTags(waiting []IgnoredTag, invalid []InvalidTag) (tags []IgnoredTag, omitted int) {
	listed := map[string]bool{}
	for _, tag := range waiting {
		listed[tag.Name] = true
	}
	tags = slices.Clone(waiting)
	for _, tag := range invalid {
		if ignored := tag.Ignored(""); !listed[ignored.Name] {
			tags = append(tags, ignored)
		}
	}
	slices.SortStableFunc(tags, func(a, b IgnoredTag) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), b.CreatedAt.Compare(a.CreatedAt))
	})
	kept := min(len(tags), maxIgnoredTags)
	return slices.Clone(tags[:kept]), len(tags) - kept
}

// rank orders the tags by importance, so that unsigned tags cannot displace the tags of signers.
func (t IgnoredTag) rank() int {
	switch {
	case t.Signer != "":
		return 0
	case t.Unit != "":
		return 1
	case signing.RequestKindOf(t.Name).Action != "":
		return 2
	}
	return 3
}

// updateIgnoredTags sets Soft.IgnoredTags after the last evaluation of a head. A failure does not stop
// the sync, because the list only explains the result.
func (s *Syncer) updateIgnoredTags(src signing.Source, selected *tagSelection, e *Evaluation) {
	waiting, err := s.judge.IgnoredTags(src, e, selected.approvals, selected.ignored)
	if err != nil {
		s.config.Logger.Warn("cannot list the ignored approval tags", "error", err)
	}
	tags, omitted := listIgnoredTags(waiting, selected.ignored)
	s.update(func() { s.soft.IgnoredTags, s.soft.OmittedTags = tags, omitted })
}
