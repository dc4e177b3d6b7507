package signing

import (
	"path"
	"slices"
)

// BlockingPromotions returns the promotions that wait together with other changes of a deployment, oldest first. It returns
// nil if only promotions wait. The result selects advice, and has no effect on verification.
//
// A promotion is an unapproved change of only the deployment's own images.env. If the last change that a person
// has contributed is of that kind, it counts as an ordinary change: for example, a person has replaced a bot's tag with a
// fix, which needs a second approval.
func BlockingPromotions(t *Trust, at Position, unit string) []Change {
	u := at.Units[unit]
	if len(u.Changes) < 2 {
		return nil
	}
	folder, _ := SplitUnitName(at.Environments, unit)
	file := path.Join("deployments", folder, imagesFile)
	if u.Environment != "" {
		file = path.Join("deployments", folder, EnvironmentsDir, u.Environment, imagesFile)
	}
	if !slices.ContainsFunc(u.Vouched, func(v Vouch) bool { return v.Path == file }) {
		return nil // the file is as approved
	}
	scoped := t.For(at, unit)
	isPromotion := func(c Change) bool {
		paths, known := changedPaths(c.Parts)
		changesOnlyFile := known && slices.Equal(paths, []string{file}) && c.Environment == u.Environment
		return changesOnlyFile && !c.Parent.IsZero() && !allApproved(c.Parts, scoped)
	}
	var promotions []Change
	blocksOther := false
	for _, c := range slices.Backward(u.Changes) {
		switch {
		case !c.RevertedBy.IsZero():
		case !isPromotion(c), !blocksOther && hasPersonsSignature(c, t):
			blocksOther = true
		default:
			promotions = append(promotions, c)
		}
	}
	if !blocksOther {
		return nil
	}
	slices.Reverse(promotions)
	return promotions
}

// hasPersonsSignature reports whether a person has signed or approved a part of a change.
func hasPersonsSignature(c Change, t *Trust) bool {
	return slices.ContainsFunc(c.Parts, func(p ChangePart) bool {
		return slices.ContainsFunc(p.Signers, func(a Approval) bool { return t.isPerson(a.Signer) })
	})
}
