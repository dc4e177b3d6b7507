package signing

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// A rule with verified_in makes a change wait until an approval tag brings a receipt from another
// environment, or until the root signers override the rule. Neither is an approval: the change
// needs its approvals as well.

// OverrideTrailer is the trailer with which a root signer's approval tag overrides verified_in.
// Its value is the reason.
const OverrideTrailer = "Override-Verification"

// VerifiedIn is the field verified_in of a rule.
type VerifiedIn struct {
	Environment string        `json:"environment"`
	For         time.Duration `json:"for"`
}

// Promotion records how a revision met the verified_in rules: with receipts, or with overrides.
type Promotion struct {
	// Revision is the commit at which the promoted content was approved. It is older than
	// Unit.Revision if later changes kept the shared files and the images.
	Revision  Hash             `json:"revision"`
	Receipts  []CountedReceipt `json:"receipts,omitempty"`
	Overrides []Override       `json:"overrides,omitempty"`
}

// CountedReceipt summarizes a receipt that matches a unit's content.
type CountedReceipt struct {
	// By is the signature on the tag that holds the receipt.
	By          Approval  `json:"by"`
	Cluster     string    `json:"cluster"`
	Environment string    `json:"environment"`
	Node        string    `json:"node"`
	CA          string    `json:"ca"`
	From        time.Time `json:"from"`
	Until       time.Time `json:"until"`
}

// Override is a root signer's decision to promote a unit's content without a receipt.
type Override struct {
	By     Approval `json:"by"`
	Reason string   `json:"reason"`
}

// PendingPromotion is the state of a pending change to which a verified_in rule applies.
type PendingPromotion struct {
	// Needs holds the requirements, sorted by environment.
	Needs []VerifiedIn `json:"needs"`
	// Unreadable is set if the images cannot be determined from the files. Unpinned is the first
	// service whose image has no digest. In both cases no receipt can match.
	Unreadable bool   `json:"unreadable,omitempty"`
	Unpinned   string `json:"unpinned,omitempty"`

	Receipts  []CountedReceipt `json:"receipts,omitempty"`
	Overrides []Override       `json:"overrides,omitempty"`
	// Rejected lists the newest tags whose receipt or override does not count, newest first.
	Rejected []RejectedTag `json:"rejected,omitempty"`
}

// String describes the receipt for display.
func (r CountedReceipt) String() string {
	return fmt.Sprintf("healthy in %s for %s until %s, signed by node %s of cluster %s, in tag %s by %s",
		r.Environment, r.Until.Sub(r.From), r.Until.Format(time.RFC3339), r.Node, r.Cluster, r.By.Commit.Short(), r.By.Signer)
}

// String describes the override for display.
func (o Override) String() string {
	return fmt.Sprintf("verified_in overridden by %s in tag %s: %s", o.By.Signer, o.By.Commit.Short(), o.Reason)
}

// Describe returns one line for each receipt and override.
func (p *Promotion) Describe() []string {
	var lines []string
	for _, r := range p.Receipts {
		lines = append(lines, r.String())
	}
	for _, o := range p.Overrides {
		lines = append(lines, o.String())
	}
	return lines
}

// UnitPromotion is the promotion of one unit.
type UnitPromotion struct {
	Unit string `json:"unit"`
	Promotion
}

// PromotedSince returns the promotions that p has and an earlier position lacks, sorted by unit.
func (p Position) PromotedSince(earlier Position) []UnitPromotion {
	var list []UnitPromotion
	for _, name := range slices.Sorted(maps.Keys(p.Units)) {
		now, before := p.Units[name].Promotion, earlier.Units[name].Promotion
		if now != nil && (before == nil || before.Revision != now.Revision) {
			list = append(list, UnitPromotion{Unit: name, Promotion: *now})
		}
	}
	return list
}

// pinsCA reports whether the nodes of the receipt's CA may sign for its cluster and environment.
func (t *Trust) pinsCA(r CountedReceipt) bool {
	return slices.ContainsFunc(t.Clusters, func(c Cluster) bool {
		return c.ID == r.Cluster && slices.Contains(c.Environments, r.Environment) && slices.Contains(c.CA, r.CA)
	})
}

// missing returns the requirements that have no receipt yet.
func (p *PendingPromotion) missing() []VerifiedIn {
	return slices.DeleteFunc(slices.Clone(p.Needs), func(need VerifiedIn) bool {
		return slices.ContainsFunc(p.Receipts, func(r CountedReceipt) bool { return r.Environment == need.Environment })
	})
}

// met reports whether the receipts or the overrides are enough. A nil p has no requirements.
func (p *PendingPromotion) met(t *Trust) bool {
	return p == nil || len(p.missing()) == 0 || len(p.Overrides) >= t.RootThreshold
}

// completed returns the record of a promotion whose requirements are met.
func (p *PendingPromotion) completed(revision Hash) *Promotion {
	done := &Promotion{Revision: revision, Receipts: p.Receipts}
	if len(p.missing()) > 0 {
		done.Overrides = p.Overrides
	}
	return done
}

// Rejection is the reason why the receipt or the override in a tag does not count. The values are
// stored: never rename them.
type Rejection string

// The values of Rejection, with the meaning of RejectedTag.Detail.
const (
	RejectedMalformed   Rejection = "malformed"
	RejectedSignature   Rejection = "bad-signature"
	RejectedCA          Rejection = "unknown-ca"        // the CA's hash
	RejectedFolder      Rejection = "other-folder"      // the receipt's folder
	RejectedEnvironment Rejection = "other-environment" // the receipt's environment
	RejectedFuture      Rejection = "future"            // the end of the receipt's period
	RejectedFiles       Rejection = "other-files"       // the receipt's revision
	RejectedImage       Rejection = "other-image"       // the service
	RejectedNotRun      Rejection = "not-run"           // the service
	RejectedShort       Rejection = "too-short"         // the length of the receipt's period
	RejectedNotRoot     Rejection = "not-root"          // the tag's signer
	RejectedNoReason    Rejection = "no-reason"
)

// RejectedTag is an approval tag whose receipt or override does not count. The tag still counts as
// an approval.
type RejectedTag struct {
	ID     Hash      `json:"id"`
	Name   string    `json:"name"`
	Date   int64     `json:"date"` // the tagger's date in Unix seconds, which only orders the list
	Cause  Rejection `json:"cause"`
	Detail string    `json:"detail,omitempty"`
}
