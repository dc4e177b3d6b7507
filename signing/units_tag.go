package signing

import (
	"bytes"
	"slices"
	"strings"
)

// approvePrefix begins the name of every approval tag.
const approvePrefix = "approve/"

// tagScope returns the unit in a tag name of the form approve/<unit>/<anything>, or "" for any
// other name.
func tagScope(name string) string {
	rest, ok := strings.CutPrefix(name, approvePrefix)
	unit, anything, nested := strings.Cut(rest, "/")
	if !ok || !nested || anything == "" {
		return ""
	}
	return unit
}

// tagOffer is a signed tag that may count as an approval. Its signature is verified on demand,
// under the trust policy of the commit that is being evaluated.
type tagOffer struct {
	id       Hash
	scope    string
	tag      *Tag
	mergetag bool       // the tag is a mergetag header of a commit, and not from Options.Tags
	listed   []tagOffer // the entries of a list; see appendTo
	trust    *Trust
	answer   Approval
	refused  bool
}

// MaxApprovalTag is the maximum size of an approval tag in bytes. Larger tags are ignored, because
// all tags are held in memory and users who are not signers may be able to push tags.
const MaxApprovalTag = 16 << 10

// newTagOffer decodes an approval tag. It returns nil for a tag that is too large, malformed or
// unsigned. It also returns nil unless the tag points to a commit and is named
// approve/<unit>/<anything>.
func newTagOffer(id Hash, data []byte) *tagOffer {
	if len(data) > MaxApprovalTag {
		return nil
	}
	tag, err := DecodeTag(data)
	if err != nil || tag.Type != CommitObject || len(tag.Signature) == 0 {
		return nil
	}
	scope := tagScope(tag.Name)
	if scope == "" {
		return nil
	}
	o := &tagOffer{id: id, scope: scope, tag: tag}
	if scope == ListScope {
		o.listed = listedOffers(id, tag)
	}
	return o
}

// signer returns the tag's signer under the policy, and whether the signature counts. It caches the
// result for the most recent policy.
func (o *tagOffer) signer(rv *rangeVerifier, trust *Trust) (Approval, bool) {
	if o.trust != trust {
		who, err := rv.opts.TagCache.signer(o, trust, rv.opts.Now)
		if key, planned := rv.planned[o.id]; planned {
			who, err = trust.KeySigner(key, rv.opts.Now)
		}
		who.Commit = o.id
		byForge := trust.isForge(who.Signer)
		o.refused = err != nil || byForge
		o.trust, o.answer = trust, who
	}
	beforeReanchor := rv.predatesReanchor(o.tag.Tagger)
	isWithdrawn := rv.withdrawals.CoversTag(o.answer.Signer, o.tag.Name)
	return o.answer, !o.refused && !beforeReanchor && !isWithdrawn
}

// tagOffers holds the tags of Options.Tags. They are loaded on first use.
type tagOffers struct {
	ids        []Hash
	cache      *TagCache // may be nil
	readsLists bool
	loaded     bool
	scopes     map[string][]*tagOffer // by scope, sorted by id
	objects    map[Hash][]*tagOffer   // by the commit that they point to
	units      map[string][]*tagOffer // cache for forUnit

	unreadable map[Hash]bool // the tags that Options.SkipUnreadableTags skipped
}

func newTagOffers(ids []Hash, cache *TagCache, readsLists bool) tagOffers {
	sorted := slices.Clone(ids)
	slices.SortFunc(sorted, func(a, b Hash) int { return bytes.Compare(a[:], b[:]) })
	return tagOffers{ids: slices.Compact(sorted), cache: cache, readsLists: readsLists, unreadable: make(map[Hash]bool)}
}

// load reads the tags. It returns an error if the source cannot provide a tag, and ignores tags
// that are not approval tags.
func (t *tagOffers) load(h *history) error {
	if t.loaded {
		return nil
	}
	offers, err := t.cache.readOffers(h.src, t.ids)
	if err != nil {
		return err
	}
	scopes, objects := make(map[string][]*tagOffer), make(map[Hash][]*tagOffer, len(offers))
	all := make([]*tagOffer, 0, len(offers))
	for i := range offers {
		all = offers[i].appendTo(all, t.readsLists)
	}
	for _, o := range all {
		scopes[o.scope] = append(scopes[o.scope], o)
		objects[o.tag.Object] = append(objects[o.tag.Object], o)
	}
	t.scopes, t.objects, t.units, t.loaded = scopes, objects, make(map[string][]*tagOffer), true
	return nil
}

// of returns the tags that are named approve/<scope>/….
func (t *tagOffers) of(h *history, scope string) ([]*tagOffer, error) {
	if err := t.load(h); err != nil {
		return nil, err
	}
	return t.scopes[scope], nil
}

// forUnit returns the tags that may approve a unit, in the order of their ids.
func (t *tagOffers) forUnit(h *history, at site) ([]*tagOffer, error) {
	if err := t.load(h); err != nil {
		return nil, err
	}
	scopes := at.scopes()
	key := strings.Join(scopes, " ")
	found, known := t.units[key]
	if !known {
		for _, scope := range scopes {
			found = append(found, t.scopes[scope]...)
		}
		found = slices.Clip(sortOffers(found))
		t.units[key] = found
	}
	return found, nil
}

// anyPointsTo reports whether a tag that may approve the unit points to one of the commits.
func (t *tagOffers) anyPointsTo(h *history, at site, commits []Hash) (bool, error) {
	if err := t.load(h); err != nil {
		return false, err
	}
	return slices.ContainsFunc(commits, func(id Hash) bool {
		return slices.ContainsFunc(t.objects[id], func(o *tagOffer) bool { return at.inScope(o.scope) })
	}), nil
}

// sortOffers sorts tags by their ids.
func sortOffers(offers []*tagOffer) []*tagOffer {
	slices.SortStableFunc(offers, func(a, b *tagOffer) int { return bytes.Compare(a.id[:], b.id[:]) })
	return offers
}

// mergeTags returns the approval tags in a commit's mergetag headers.
func mergeTags(c *Commit, readsLists bool) []*tagOffer {
	var offers []*tagOffer
	for _, data := range c.MergeTags {
		id, err := HashObject(Object{Type: TagObject, Data: data})
		if err != nil {
			continue
		}
		if o := newTagOffer(id, data); o != nil {
			o.mergetag = true
			offers = o.appendTo(offers, readsLists)
		}
	}
	return offers
}
