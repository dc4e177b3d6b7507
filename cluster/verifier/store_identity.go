package verifier

import "github.com/jaco-sh/jaco/signing"

// An unchanged entry of a Record shares its slices and pointers with the previous Record. These
// functions recognize such entries much faster than reflect.DeepEqual.

func identicalUnits(a, b *signing.Unit) bool {
	return a.Revision == b.Revision && a.Tree == b.Tree && a.Folder == b.Folder && a.Environment == b.Environment &&
		a.At.Equal(b.At) && a.Since == b.Since && a.Waits == b.Waits && a.Changed == b.Changed && a.CleanSince == b.CleanSince && a.Removed == b.Removed &&
		a.Blocked == b.Blocked && a.Promotion == b.Promotion && a.Promoting == b.Promoting &&
		identicalSlices(a.Signers, b.Signers) && identicalSlices(a.Grounds, b.Grounds) && identicalSlices(a.Vouched, b.Vouched) &&
		identicalSlices(a.Changes, b.Changes) && identicalSlices(a.Proposed, b.Proposed) && identicalSlices(a.Reapprovals, b.Reapprovals)
}

func identicalRecords(a, b *UnitRecord) bool {
	return a.Active == b.Active && a.Previous == b.Previous && a.Invalid == b.Invalid && identicalSlices(a.Earlier, b.Earlier)
}

func identicalPinned(a, b *PinnedUnit) bool {
	return a.Converged == b.Converged && a.Active == b.Active && a.Previous == b.Previous && identicalSlices(a.Earlier, b.Earlier)
}

// identicalSlices reports whether two slices are empty, or have the same elements in the same memory.
func identicalSlices[E any](a, b []E) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
