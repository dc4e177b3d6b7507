package proof

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// BundleOptions holds the trusted values that a bundle is verified against. An omitted value is
// taken from the bundle itself, which proves only that the bundle is self-consistent.
type BundleOptions struct {
	// Anchor is the commit that was pinned when the cluster was initialized. If it is nil, claims
	// are verified from the bundle's own anchor, and BundleReport.RootChecked is false.
	Anchor *signing.Hash
	// Environments must equal the environments that the cluster pinned at init, or those that it had
	// at the last claim. If it is nil, the bundle's own list is used.
	Environments []string
	// Reanchors lists the commits that the caller trusts as targets of a manual reanchor.
	Reanchors []signing.Hash
	// CAHash is the SHA-256 of the cluster CA's certificate (DER).
	CAHash *[32]byte
	// EachClaim, if set, receives the result of each claim in order, and BundleReport.Claims stays
	// empty. The results are valid only if VerifyBundle succeeds. An error ends the verification.
	EachClaim func(BundleClaim) error
}

// BundleReport is the result of VerifyBundle.
type BundleReport struct {
	Cluster      string            `json:"cluster"` // the cluster's id
	Name         string            `json:"name"`
	CA           string            `json:"ca"` // SHA-256 of the CA's certificate (DER), in hex
	Index        uint64            `json:"index"`
	Time         time.Time         `json:"time"`
	Entries      uint64            `json:"entries"`
	Head         string            `json:"head"`    // hash of the last audit entry, in hex
	Objects      int               `json:"objects"` // number of distinct git objects
	Branch       string            `json:"branch"`  // the git branch that the cluster followed
	Anchor       signing.Hash      `json:"anchor"`
	RootChecked  bool              `json:"root_checked"`           // Anchor was checked against BundleOptions.Anchor
	Environments []string          `json:"environments,omitempty"` // pinned at the last valid claim
	Accepted     signing.Hash      `json:"accepted"`
	Claims       []BundleClaim     `json:"claims"`
	Requests     []BundleRequest   `json:"requests"`
	Signatures   []BundleSignature `json:"signatures"`
	Warnings     []string          `json:"warnings"`
}

// BundleClaim is the result of verifying one claim.
type BundleClaim struct {
	Number  uint64       `json:"number"`
	Index   uint64       `json:"index"`
	Entry   uint64       `json:"entry"` // number of its audit entry
	Time    time.Time    `json:"time"`
	Commit  signing.Hash `json:"commit"`
	Commits int          `json:"commits"` // number of commits that the claim added
	Signers []string     `json:"signers"` // signers of those commits, sorted
	// Tags are the approval tags that the claim relies on.
	Tags []BundleTag `json:"tags"`
	// Reapproved names the units whose unchanged content was approved again, sorted.
	Reapproved []string `json:"reapproved,omitempty"`
	// Promotions lists the receipts and overrides that met a verified_in rule.
	Promotions []signing.UnitPromotion `json:"promotions,omitempty"`
	// Reanchored reports that the claim switched to a rewritten git history. Either a root signer
	// approved the new history, or an operator manually reanchored a node to it.
	Reanchored bool `json:"reanchored,omitempty"`
	// Refused is why the claim was refused, or "" if it was accepted.
	Refused string `json:"refused,omitempty"`
	// TimeDisputed names a node that reported the claim's timestamp as wrong, with its explanation.
	TimeDisputed string `json:"time_disputed,omitempty"`
}

// BundleRequest is the result of verifying a request tag that the log records as accepted.
type BundleRequest struct {
	Entry      uint64    `json:"entry"` // number of its audit entry
	Time       time.Time `json:"time"`
	Tag        string    `json:"tag"`
	Deployment string    `json:"deployment"`
	Signer     string    `json:"signer"`
	Command    string    `json:"command,omitempty"`
	Need       int       `json:"need,omitempty"` // the number of signers that the command needed
	// Verified is true if the tag was valid and matches the record. Otherwise Problem is the reason, and
	// the fields above are only the proposer's statement.
	Verified      bool   `json:"verified"`
	Problem       string `json:"problem,omitempty"`
	PolicyVersion int    `json:"policy_version"`
}

// BundleTag is an approval tag in a bundle.
type BundleTag struct {
	ID   signing.Hash `json:"id"`
	Name string       `json:"name"` // without "refs/tags/"; "" if the object is not a tag
	// Signer is set if the tag counted, unless only a trust policy that is not in force lists its key.
	Signer string `json:"signer,omitempty"`
}

// BundleSignature is one valid signature over the bundle's head.
type BundleSignature struct {
	Node string `json:"node"`
	Key  string `json:"key"` // SHA-256 of the public key, hexadecimal
}

// VerificationError describes the part of a bundle that failed verification. All other errors from
// VerifyBundle are I/O errors, or come from BundleOptions.EachClaim.
type VerificationError struct {
	Record int    // record number, starting at 1; 0 is the header
	Entry  uint64 // audit entry number; 0 if no entry is concerned
	What   string
}

// Error implements error.
func (e *VerificationError) Error() string {
	if e.Entry != 0 {
		return fmt.Sprintf("record %d (audit entry %d): %s", e.Record, e.Entry, e.What)
	}
	return fmt.Sprintf("record %d: %s", e.Record, e.What)
}
