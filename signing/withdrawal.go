package signing

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
)

const (
	// WithdrawalScope is the scope in the name of a tag that withdraws an approval. It is not a valid name of a
	// deployment. The tag points to the same commit as the approval.
	WithdrawalScope = "_withdraw"
	// WithdrawsTrailer starts the line that names the withdrawn tag. It uses the name, which the signature covers,
	// because anyone can change the id of a tag with an OpenPGP signature.
	WithdrawsTrailer = "Withdraws"
	// WithdrawsIDTrailer starts the line with the id of that tag. A waiting change records only the ids of its
	// approvals.
	WithdrawsIDTrailer = "Withdraws-Id"

	// maxWithdrawals limits Position.Withdrawals. Older withdrawals apply while their tags exist.
	maxWithdrawals = 64
	// maxWithdrawnName is the maximum length of Withdrawal.Approval.
	maxWithdrawnName = 255
)

// Withdrawal cancels an approval tag, and the signature of the tagged commit. It affects only the signatures of its own
// signer, and no change that is already approved.
type Withdrawal struct {
	ID       Hash   `json:"id"`   // of the tag that withdraws
	Date     int64  `json:"date"` // of that tag, in Unix seconds
	Signer   string `json:"signer"`
	Approval string `json:"approval"` // the name of the withdrawn tag
	Commit   Hash   `json:"commit"`
}

// Withdrawals is a list of verified withdrawals, newest first.
type Withdrawals []Withdrawal

// CoversTag reports whether a signer has withdrawn their tag with the given name.
func (ws Withdrawals) CoversTag(signer, name string) bool {
	return slices.ContainsFunc(ws, func(w Withdrawal) bool { return w.Approval == name && w.Signer == signer })
}

// coversCommit reports whether a signer has withdrawn their signature of a commit.
func (ws Withdrawals) coversCommit(signer string, commit Hash) bool {
	return slices.ContainsFunc(ws, func(w Withdrawal) bool { return w.Commit == commit && w.Signer == signer })
}

// stored returns the withdrawals that a Position keeps.
func (ws Withdrawals) stored() Withdrawals { return slices.Clip(ws[:min(len(ws), maxWithdrawals)]) }

// WithdrawnTag returns the name of the approval that a tag withdraws, or "". It does not verify the signature.
func WithdrawnTag(tag *Tag) string {
	if tagScope(tag.Name) != WithdrawalScope {
		return ""
	}
	names := messageValues(tag, WithdrawsTrailer)
	if len(names) != 1 || len(names[0]) > maxWithdrawnName {
		return ""
	}
	return strings.Clone(names[0])
}

// addWithdrawals adds the withdrawals of Options.Tags to rv.withdrawals. A withdrawal that enters the Position is a
// counted tag, so a claim lists it, and every node keeps it after the tag is deleted.
func (rv *rangeVerifier) addWithdrawals() error {
	if !rv.rules.readsWithdrawals {
		return nil
	}
	offers, err := rv.tags.of(rv.history, WithdrawalScope)
	if err != nil {
		return err
	}
	known := make(map[Hash]bool, len(rv.withdrawals))
	for _, w := range rv.withdrawals {
		known[w.ID] = true
	}
	all := slices.Clone(rv.withdrawals)
	added := make(map[Hash]*Tag)
	for _, o := range offers {
		name := WithdrawnTag(o.tag)
		if name == "" || known[o.id] {
			continue
		}
		if who, valid := o.signer(rv, rv.trust); valid {
			added[o.id] = o.tag
			all = append(all, Withdrawal{
				ID: o.id, Date: o.tag.Tagger.Time.Unix(), Signer: who.Signer, Approval: name, Commit: o.tag.Object,
			})
		}
	}
	slices.SortFunc(all, func(a, b Withdrawal) int {
		return cmp.Or(cmp.Compare(b.Date, a.Date), bytes.Compare(a.ID[:], b.ID[:]))
	})
	for _, w := range all.stored() {
		if !known[w.ID] {
			rv.counted[countedTag{w.ID, WithdrawalScope}] = true
			rv.removeWaitingApprovals(w, messageValues(added[w.ID], WithdrawsIDTrailer))
		}
	}
	rv.withdrawals = all
	return nil
}

// removeWaitingApprovals removes the signatures that a withdrawal cancels from all waiting changes.
func (rv *rangeVerifier) removeWaitingApprovals(w Withdrawal, tagIDs []string) {
	isWithdrawn := func(a Approval) bool {
		return a.Signer == w.Signer && (a.Commit == w.Commit || slices.Contains(tagIDs, a.Commit.String()))
	}
	for name, state := range rv.units {
		state.changes = withoutApprovals(state.changes, isWithdrawn)
		rv.units[name] = state
	}
	if rv.policy != nil {
		rv.policy = new(*rv.policy)
		rv.policy.Changes = withoutApprovals(rv.policy.Changes, isWithdrawn)
	}
}

// withoutApprovals returns a copy of the changes without the matching approvals.
func withoutApprovals(changes []Change, matches func(Approval) bool) []Change {
	changes = slices.Clone(changes)
	for i := range changes {
		parts := slices.Clone(changes[i].Parts)
		for j := range parts {
			parts[j].Signers = slices.DeleteFunc(slices.Clone(parts[j].Signers), matches)
			if len(parts[j].Signers) == 0 {
				parts[j].Signers = nil // as in a stored Position
			}
		}
		changes[i].Parts = parts
	}
	return changes
}
