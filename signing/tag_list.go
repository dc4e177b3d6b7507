package signing

import (
	"slices"
	"strings"
)

const (
	// ListScope is the scope in the name of a tag that lists several approvals. It is not a valid name of a deployment.
	ListScope = "_list"
	// MaxListed is the maximum number of approvals in one tag. That many fit into MaxApprovalTag with the longest names.
	MaxListed = 40

	// entryPrefix starts each approval in the message of a list.
	entryPrefix = "\nScope: "
)

// TagApproval is one approval of a tag. An entry of a list counts like a tag with its scope and its message.
type TagApproval struct {
	Scope, Message string
}

// StartsFrom reports whether the approval's Reviewed trailer names c as the old content.
func (a TagApproval) StartsFrom(c Content) bool {
	from, _, _ := reviewedChange(&tagOffer{tag: &Tag{Message: a.Message}})
	return from == c.String()
}

// ListMessage returns the message of a tag that lists approvals. Each message must consist of trailers; see
// Comparison.TagTrailers.
func ListMessage(subject string, approvals []TagApproval) string {
	var text strings.Builder
	text.WriteString(subject + "\n")
	for _, a := range approvals {
		text.WriteString(entryPrefix + a.Scope + "\n" + a.Message)
	}
	return text.String()
}

// ApprovalsOf returns the approvals that a tag states. It does not verify the signature.
func ApprovalsOf(tag *Tag) []TagApproval {
	if scope := tagScope(tag.Name); scope != ListScope {
		return []TagApproval{{Scope: scope, Message: tag.Message}}
	}
	return parseList(tag.Message)
}

// parseList returns the entries of a list, or nil if it is malformed. Each entry must name another deployment or
// cluster.yaml, and have a Reviewed trailer.
func parseList(message string) (approvals []TagApproval) {
	entries := strings.Split(message, entryPrefix)[1:]
	if len(entries) > MaxListed {
		return nil
	}
	for _, entry := range entries {
		scope, trailers, _ := strings.Cut(entry, "\n")
		folder, _ := SplitQualifiedName(scope)
		needsOwnTag := slices.Contains([]string{allUnits, TrustUnit, ReanchorUnit}, folder)
		isRepeated := slices.ContainsFunc(approvals, func(a TagApproval) bool { return a.Scope == scope })
		isReviewed := len(messageValues(&Tag{Message: trailers}, ReviewedTrailer)) > 0
		if needsOwnTag || isRepeated || !isReviewed {
			return nil
		}
		approvals = append(approvals, TagApproval{Scope: scope, Message: trailers})
	}
	return approvals
}

// listedOffers returns an offer for each entry of a list. All of them have the list's id and signature.
func listedOffers(id Hash, list *Tag) (offers []tagOffer) {
	for _, a := range parseList(list.Message) {
		entry := *list
		entry.Message = a.Message
		offers = append(offers, tagOffer{id: id, scope: a.Scope, tag: &entry})
	}
	return offers
}

// appendTo appends the offer, or its entries if it is a list and the rules read lists.
func (o *tagOffer) appendTo(offers []*tagOffer, readsLists bool) []*tagOffer {
	if !readsLists || o.listed == nil {
		return append(offers, o)
	}
	for _, entry := range o.listed {
		entry.mergetag = o.mergetag
		offers = append(offers, &entry)
	}
	return offers
}

// countedTag identifies an approval of a tag that has counted.
type countedTag struct {
	id    Hash
	scope string
}

// idsOf returns the ids of the tags in order, or nil if there are none.
func idsOf(counted map[countedTag]bool) []Hash {
	ids := make(map[Hash]bool, len(counted))
	for tag := range counted {
		ids[tag.id] = true
	}
	return sortedHashes(ids)
}
