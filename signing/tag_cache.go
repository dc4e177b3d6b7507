package signing

import (
	"crypto/sha256"
	"maps"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/signing/signature"
)

// TagCache keeps decoded approval tags and their verified signatures between calls of Verify. A repository has many
// old tags, which every push would otherwise decode and verify again. The cache changes no result. Its zero value is
// empty, and it is safe for concurrent use.
type TagCache struct {
	mu         sync.Mutex // guards the fields below
	offers     map[Hash]*tagOffer
	signatures map[Hash]tagSignature
}

// tagSignature is the SSH key that has signed a tag, as a policy lists that key.
type tagSignature struct {
	policy      [sha256.Size]byte
	key         Key
	forgeFormat bool
}

// Prune removes deleted tags from the cache, once they are a large part of it.
func (c *TagCache) Prune(existing []Hash) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.offers) <= 2*len(existing) {
		return
	}
	kept := make(map[Hash]bool, len(existing))
	for _, id := range existing {
		kept[id] = true
	}
	maps.DeleteFunc(c.offers, func(id Hash, _ *tagOffer) bool { return !kept[id] })
	maps.DeleteFunc(c.signatures, func(id Hash, _ tagSignature) bool { return !kept[id] })
}

// readOffers returns the approval tags among the ids, and skips other objects. It returns an error if the source cannot
// provide a tag. The cache may be nil.
func (c *TagCache) readOffers(src Source, ids []Hash) ([]tagOffer, error) {
	if c == nil {
		c = &TagCache{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offers == nil {
		c.offers = make(map[Hash]*tagOffer, len(ids))
	}
	offers := make([]tagOffer, 0, len(ids))
	for _, id := range ids {
		o := c.offers[id]
		if o == nil {
			data, err := ReadObject(src, id, TagObject)
			if isSourceError(err) {
				return nil, err
			}
			if o = newTagOffer(id, data); err != nil || o == nil {
				continue
			}
			c.offers[id] = o
		}
		offers = append(offers, *o)
	}
	return offers, nil
}

// signer is like Trust.signature for a tag. The cache may be nil.
func (c *TagCache) signer(o *tagOffer, trust *Trust, now time.Time) (Approval, error) {
	if c == nil || o.mergetag {
		return trust.signature(o.tag.Payload, o.tag.Signature, now)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s, found := c.signatures[o.id]; found && s.policy == trust.Digest && signature.Key(s.key).CheckTime(now) == nil {
		return trust.approvalBy(s.key, s.forgeFormat, now)
	}
	key, forgeFormat, err := trust.keyring.verify(o.tag.Payload, o.tag.Signature, now)
	if err != nil {
		return Approval{}, signatureRefusal(err)
	}
	if isSSH := key.SSHPublicKey() != ""; isSSH { // an OpenPGP signature also depends on the validity of its subkey
		if c.signatures == nil {
			c.signatures = map[Hash]tagSignature{}
		}
		c.signatures[o.id] = tagSignature{trust.Digest, key, forgeFormat}
	}
	return trust.approvalBy(key, forgeFormat, now)
}
