package cluster

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TakeOverApprovers records which signers approved each takeover of a deployment's newest revision.
// A takeover is an x-jaco-from or x-jaco-restore that uses another deployment's data.
//
// A refused takeover stays in the repository. The signer of a later, unrelated change has not seen
// it, so only the approvers of the change that added the takeover count. The record is therefore
// kept for as long as the deployment is invalid. A nil pointer means that the newest revision is
// valid. The zero value means that the approvers are unknown.
type TakeOverApprovers struct {
	// ByTakeOver holds the signers of each takeover in the last revision that compiled, by takeOverKey.
	ByTakeOver map[string][]string `json:"by_takeover,omitempty"`
	// Compiled is true if the newest revision compiled.
	Compiled bool `json:"compiled,omitempty"`
	// Since lists the signers who approved every revision after the last revision that compiled.
	// Any of those revisions may have added a takeover.
	Since []string `json:"since,omitempty"`
}

func takeOverKey(n desired.Need) string {
	return fmt.Sprintf("%q", []string{n.Privilege, n.Into, n.Backup.Cluster, n.Backup.Volume, n.Backup.Time})
}

// Has reports whether the last revision that compiled has the takeover.
func (a *TakeOverApprovers) Has(n desired.Need) bool {
	if a == nil {
		return false
	}
	_, found := a.ByTakeOver[takeOverKey(n)]
	return found
}

// Filter returns the signers whose approval of a further change counts for a takeover.
func (a *TakeOverApprovers) Filter(n desired.Need, signers []string) []string {
	if a.Has(n) {
		return commonSigners(signers, a.ByTakeOver[takeOverKey(n)])
	}
	return a.filterUnknown(signers)
}

// filterUnknown is Filter for a takeover that the last revision that compiled does not have.
func (a *TakeOverApprovers) filterUnknown(signers []string) []string {
	if a == nil || a.Compiled {
		return signers
	}
	return commonSigners(signers, a.Since)
}

// After returns the record after a revision was approved. The deployment d is the revision's
// content, or nil if it was not compiled. To record the result of compiling the same revision again,
// pass the zero Unit.
func (a *TakeOverApprovers) After(revision signing.Unit, d *desired.Deployment) *TakeOverApprovers {
	next := &TakeOverApprovers{Compiled: d != nil}
	if a != nil {
		next.ByTakeOver, next.Since = a.ByTakeOver, a.Since
	}
	ofContent, ofChange := revisionApprovers(revision)
	if !revision.Revision.IsZero() {
		next.Since = mergeSigners(ofContent, a.filterUnknown(ofChange))
	}
	if d == nil {
		return next
	}
	known := map[string][]string{}
	for _, n := range d.Needs {
		switch key := takeOverKey(n); {
		case n.From == "":
		case a.Has(n):
			known[key] = mergeSigners(ofContent, a.ByTakeOver[key])
		default:
			known[key] = next.Since
		}
	}
	next.ByTakeOver, next.Since = nil, nil
	if len(known) > 0 {
		next.ByTakeOver = known
	}
	return next
}

// revisionApprovers returns the signers who approved a revision's whole content with a tag or a
// trailer, and the signer who approved all of its changes. If the revision combines the changes of
// several signers, it is unknown whose change added a takeover, and ofChanges is empty.
func revisionApprovers(revision signing.Unit) (ofContent, ofChanges []string) {
	for _, a := range revision.Signers {
		switch {
		case a.ImageTags:
		case a.Tree == revision.Tree:
			ofContent = append(ofContent, a.Signer)
		default:
			ofChanges = append(ofChanges, a.Signer)
		}
	}
	if ofChanges = mergeSigners(ofChanges, nil); len(ofChanges) > 1 {
		return ofContent, nil
	}
	return ofContent, ofChanges
}

func commonSigners(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(name string) bool { return !slices.Contains(b, name) })
}

func mergeSigners(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
