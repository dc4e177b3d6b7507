package signing

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"
)

const (
	// receiptClockSlack is how far a receipt's period may end after the verification time.
	receiptClockSlack = 5 * time.Minute
	// maxRejectedTags limits PendingPromotion.Rejected.
	maxRejectedTags = 3
	// maxOverrideReason is the number of characters of an override's reason that are kept.
	maxOverrideReason = 300
)

// promotionCheck applies the verified_in rules to the changed content of one unit.
//
// A claim lists only the tags that counted, and other nodes must reach the same state with only
// those tags. The check therefore starts from the unit's stored state, and counts every tag that
// changes the state, including a rejected tag.
type promotionCheck struct {
	*contentChange
	step      *step
	trust     *Trust // the policy in the unit's environment
	differing []difference

	images []DeclaredImage
	files  *[sha256.Size]byte // the digest of the shared files; nil until needed
	state  PendingPromotion
}

// checkPromotion applies the verified_in rules to a unit whose content differs from its approved
// content. It sets state.promoting, which is nil if the change needs no receipt. The result is the
// value of Unit.Promotion in case the change is approved now.
func (s *step) checkPromotion(at site, trust *Trust, state *unitState, here version, since Hash, differing []difference) (*Promotion, error) {
	stored := state.promoting
	if state.waits != here.id {
		stored = nil
	}
	state.promoting = nil
	deployable := at.unit != ClusterUnit && here.mode == ModeTree && state.blocked == nil
	if !deployable || !trust.hasVerifiedIn() {
		return nil, nil
	}
	c := &promotionCheck{step: s, trust: trust, differing: differing}
	c.contentChange = s.verifier.history.newContentChange(s.verifier.opts.Images, at, unitContent{state.tree, state.environment}, here.id)
	for _, d := range differing {
		c.paths = append(c.paths, d.path)
	}
	unsigned := func(d difference) bool { return len(trust.countingApprovals(d.path, d.signers)) == 0 }
	if s.verifier.rules.promotionNeedsSigner && slices.ContainsFunc(differing, unsigned) {
		// Anyone may have written the files, so do not read them yet.
		for _, path := range c.paths {
			if c.isShared(path) {
				c.state.Needs = trust.addRequirement(c.state.Needs, path)
			}
		}
		if len(c.state.Needs) > 0 {
			state.promoting = &c.state
		}
		return nil, nil
	}
	if c.state.Needs = c.receiptsNeeded(trust); len(c.state.Needs) == 0 {
		if state.promotion == nil || slices.ContainsFunc(c.paths, c.isShared) || c.bringsNewImages() {
			return nil, c.source.err
		}
		return state.promotion, c.source.err // the earlier receipt still describes the content
	}
	c.loadImages()
	c.keepValid(stored)
	tags, err := s.tagsNaming(at, here, since)
	if err != nil {
		return nil, err
	}
	c.readTags(tags)
	state.promoting = &c.state
	return c.state.completed(s.commit.ID), c.source.err
}

// tagsNaming returns the tags that name the unit itself, and point to its pending content.
func (s *step) tagsNaming(at site, here version, since Hash) ([]*tagOffer, error) {
	rv := s.verifier
	tags, err := rv.tags.forUnit(rv.history, at)
	if err != nil {
		return nil, err
	}
	offers := slices.DeleteFunc(slices.Concat(tags, s.mergeTags), func(o *tagOffer) bool { return !at.isNamedBy(o.scope) })
	if len(offers) == 0 {
		return nil, nil
	}
	window, err := rv.newApprovalWindow(at, here, since, s.commit.ID)
	if err != nil {
		return nil, err
	}
	var found []*tagOffer
	for _, o := range offers {
		counts, err := window.accepts(o.tag.Object)
		if err != nil {
			return nil, err
		}
		if counts {
			found = append(found, o)
		}
	}
	return found, nil
}

// loadImages reads the images of the changed content, and records why no receipt can match them.
func (c *promotionCheck) loadImages() {
	var err error
	c.images, err = c.readImages(c.now)
	c.state.Unreadable = err != nil
	if at := slices.IndexFunc(c.images, func(i DeclaredImage) bool { return i.digest() == "" }); at >= 0 {
		c.state.Unpinned = plainName(c.images[at].Service)
	}
}

// keepValid takes over the stored receipts and overrides that the policy still accepts.
func (c *promotionCheck) keepValid(stored *PendingPromotion) {
	if stored == nil {
		return
	}
	for _, r := range stored.Receipts {
		need, needed := c.need(r.Environment)
		longEnough := needed && r.Until.Sub(r.From) >= need.For
		stillTrusted := c.isApprover(r.By) && c.trust.pinsCA(r)
		if longEnough && stillTrusted {
			c.state.Receipts = append(c.state.Receipts, r)
		}
	}
	for _, o := range stored.Overrides {
		if c.isRootSigner(o.By) {
			c.state.Overrides = append(c.state.Overrides, o)
		}
	}
	if c.step.trust == nil { // a new policy may change the causes
		c.state.Rejected = stored.Rejected
	}
}

// need returns the requirement for an environment.
func (c *promotionCheck) need(environment string) (VerifiedIn, bool) {
	at := slices.IndexFunc(c.state.Needs, func(need VerifiedIn) bool { return need.Environment == environment })
	if at < 0 {
		return VerifiedIn{}, false
	}
	return c.state.Needs[at], true
}

// isApprover reports whether the signature is valid, and its signer may approve a changed path.
func (c *promotionCheck) isApprover(who Approval) bool {
	return c.trust.stillValid(who) && slices.ContainsFunc(c.differing, func(d difference) bool { return rightsTo(c.trust, d.path).counts(who.Signer) })
}

func (c *promotionCheck) isRootSigner(who Approval) bool {
	return c.trust.stillValid(who) && c.trust.isRoot(who.Signer)
}

// readTags adds the receipts and overrides of the tags to the state. It ignores the tags of signers
// who are neither approvers nor root signers.
func (c *promotionCheck) readTags(tags []*tagOffer) {
	stored := c.state.Rejected
	rejected, offers := slices.Clone(stored), make(map[Hash]*tagOffer)
	for _, o := range tags {
		if c.state.met(c.trust) {
			break
		}
		who, valid := o.signer(c.step.verifier, c.trust)
		mayPromote := c.isApprover(who) || c.isRootSigner(who)
		if !valid || !mayPromote {
			continue
		}
		who.Tree, offers[o.id] = c.now.tree, o
		counted := len(c.state.Receipts) + len(c.state.Overrides)
		rejection := cmp.Or(c.readOverride(o.tag, who), c.readReceipts(o.tag, who))
		if len(c.state.Receipts)+len(c.state.Overrides) > counted {
			c.step.countTag(o)
			rejected = slices.DeleteFunc(rejected, func(r RejectedTag) bool { return r.ID == o.id })
		}
		if rejection.Cause != "" && !slices.ContainsFunc(rejected, func(r RejectedTag) bool { return r.ID == o.id }) {
			rejection.ID, rejection.Name, rejection.Date = o.id, plainName(o.tag.Name), o.tag.Tagger.Time.Unix()
			rejected = append(rejected, rejection)
		}
	}
	if c.state.met(c.trust) {
		c.state.Rejected = nil
		return
	}
	slices.SortFunc(rejected, func(a, b RejectedTag) int {
		return cmp.Or(cmp.Compare(b.Date, a.Date), bytes.Compare(a.ID[:], b.ID[:]))
	})
	c.state.Rejected = rejected[:min(len(rejected), maxRejectedTags)]
	for _, r := range c.state.Rejected {
		if !slices.Contains(stored, r) {
			c.step.countTag(offers[r.ID])
		}
	}
}

// readOverride adds the tag's override to the state. It returns the cause if the tag has an
// override that does not count.
func (c *promotionCheck) readOverride(tag *Tag, who Approval) RejectedTag {
	values := (&Commit{Message: tag.Message}).Trailers(OverrideTrailer)
	if len(values) == 0 {
		return RejectedTag{}
	}
	reason := printable(values[0], maxOverrideReason)
	switch {
	case !c.isRootSigner(who):
		return RejectedTag{Cause: RejectedNotRoot, Detail: who.Signer}
	case reason == "":
		return RejectedTag{Cause: RejectedNoReason}
	case !slices.ContainsFunc(c.state.Overrides, func(o Override) bool { return o.By.Signer == who.Signer }):
		c.state.Overrides = append(c.state.Overrides, Override{By: who, Reason: reason})
	}
	return RejectedTag{}
}

// printable returns up to limit characters of the text, as valid UTF-8 without control characters.
func printable(text string, limit int) string {
	runes := slices.DeleteFunc([]rune(text), unicode.IsControl)
	return strings.TrimSpace(string(runes[:min(len(runes), limit)]))
}

// readReceipts adds the tag's receipts to the state. It returns the cause for the first receipt that
// does not count.
func (c *promotionCheck) readReceipts(tag *Tag, who Approval) (first RejectedTag) {
	imagesKnown := !c.state.Unreadable && c.state.Unpinned == ""
	if !c.isApprover(who) || !imagesKnown {
		return RejectedTag{}
	}
	for _, text := range receiptsIn(tag.Message) {
		counted, rejection := c.checkReceipt(text)
		first = cmp.Or(first, rejection)
		if rejection.Cause == "" && !slices.ContainsFunc(c.state.Receipts, func(r CountedReceipt) bool { return r.Environment == counted.Environment }) {
			counted.By = who
			c.state.Receipts = append(c.state.Receipts, counted)
		}
	}
	return first
}

// checkReceipt returns the summary of a receipt that meets a requirement, or else the cause.
func (c *promotionCheck) checkReceipt(text string) (CountedReceipt, RejectedTag) {
	r, err := ParseReceipt(text)
	if errors.Is(err, ErrReceiptSignature) {
		return CountedReceipt{}, RejectedTag{Cause: RejectedSignature}
	}
	if err != nil {
		return CountedReceipt{}, RejectedTag{Cause: RejectedMalformed}
	}
	counted := CountedReceipt{Cluster: r.Cluster, Environment: r.Environment, Node: r.Node, CA: r.CA, From: r.From, Until: r.Until}
	need, needed := c.need(r.Environment)
	var rejection RejectedTag
	switch {
	case !needed:
		rejection = RejectedTag{Cause: RejectedEnvironment, Detail: r.Environment}
	case !c.trust.pinsCA(counted):
		rejection = RejectedTag{Cause: RejectedCA, Detail: r.CA}
	case r.Folder != c.folder:
		rejection = RejectedTag{Cause: RejectedFolder, Detail: r.Folder}
	case r.Until.After(c.step.verifier.opts.Now.Add(receiptClockSlack)):
		rejection = RejectedTag{Cause: RejectedFuture, Detail: r.Until.Format(time.RFC3339)}
	case !c.hasSharedFiles(r.Files):
		rejection = RejectedTag{Cause: RejectedFiles, Detail: r.Revision.Short()}
	default:
		rejection = c.compareImages(r.Images)
	}
	if period := r.Until.Sub(r.From); rejection.Cause == "" && period < need.For {
		rejection = RejectedTag{Cause: RejectedShort, Detail: period.String()}
	}
	return counted, rejection
}

// hasSharedFiles reports whether the changed content has shared files with that digest.
func (c *promotionCheck) hasSharedFiles(digest [sha256.Size]byte) bool {
	if c.files == nil {
		files, err := SharedFilesDigest(c.source, c.now.tree, c.now.environment)
		if err != nil {
			return false
		}
		c.files = &files
	}
	return *c.files == digest
}

// compareImages returns the cause if a service's image is not among the images of a receipt.
func (c *promotionCheck) compareImages(ran []ServiceImage) RejectedTag {
	for _, want := range c.images {
		at := slices.IndexFunc(ran, func(have ServiceImage) bool { return have.Service == want.Service })
		switch {
		case at < 0 || ran[at].Idle && !want.Idle:
			return RejectedTag{Cause: RejectedNotRun, Detail: plainName(want.Service)}
		case ran[at].Digest != want.digest():
			return RejectedTag{Cause: RejectedImage, Detail: want.Service}
		}
	}
	return RejectedTag{}
}
