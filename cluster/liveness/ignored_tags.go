package liveness

import (
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// IgnoredTags lists the approval tags and request tags of the repository that do not count, the most
// important first. Only the node that polls the repository can compute the list.
type IgnoredTags struct {
	Tags []IgnoredTag `json:"tags,omitempty"`
	// Omitted is the number of further tags.
	Omitted int `json:"omitted,omitempty"`
}

// IgnoredTag has the fields of gitsync.IgnoredTag.
type IgnoredTag struct {
	Name      string          `json:"name"`
	Unit      string          `json:"unit,omitempty"`
	Signer    string          `json:"signer,omitempty"`
	Code      signing.Ignored `json:"code"`
	Reason    string          `json:"reason"`
	CreatedAt time.Time       `json:"created_at,omitzero"`
}

// OfWaitingChanges returns only the tags that concern a waiting change.
func (l IgnoredTags) OfWaitingChanges() IgnoredTags {
	var part IgnoredTags
	for _, tag := range l.Tags {
		if tag.Unit != "" {
			part.Tags = append(part.Tags, tag)
		}
	}
	return part
}
