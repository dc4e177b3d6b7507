package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/desired"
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

// takeOverKey identifies the data that a takeover reads. It omits the destination, so that renaming the
// volume does not make a refused takeover look new.
func takeOverKey(n desired.Need) string {
	return fmt.Sprintf("%q", []string{n.Privilege, n.Backup.Cluster, n.Backup.Volume, n.Backup.Time})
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

// Approve returns the record after a new revision, which has not been compiled yet. The signers
// must have approved every change that led to that revision.
func (a *TakeOverApprovers) Approve(signers []string) *TakeOverApprovers {
	next := &TakeOverApprovers{Since: a.filterUnknown(signers)}
	if a != nil {
		next.ByTakeOver = a.ByTakeOver
	}
	return next
}

// Receive returns the record of a deployment to which the files of another deployment may have moved.
// The parameter "source" is that deployment's record. A diff hides the lines of a moved file, so a
// rename does not approve a takeover that was refused under the previous name.
func (a *TakeOverApprovers) Receive(source *TakeOverApprovers) *TakeOverApprovers {
	if source == nil {
		return a
	}
	if !source.Compiled {
		a = a.Approve(source.Since)
	}
	for _, key := range slices.Sorted(maps.Keys(source.ByTakeOver)) {
		a = a.Approve(source.ByTakeOver[key])
	}
	return a
}

// Compile returns the record after the newest revision has compiled to d.
func (a *TakeOverApprovers) Compile(d *desired.Deployment) *TakeOverApprovers {
	next := &TakeOverApprovers{Compiled: true}
	for _, n := range d.Needs {
		if n.From == "" {
			continue
		}
		if next.ByTakeOver == nil {
			next.ByTakeOver = map[string][]string{}
		}
		key := takeOverKey(n)
		if next.ByTakeOver[key] = a.Since; a.Has(n) {
			next.ByTakeOver[key] = a.ByTakeOver[key]
		}
	}
	return next
}

func commonSigners(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(name string) bool { return !slices.Contains(b, name) })
}
