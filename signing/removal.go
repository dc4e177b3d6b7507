package signing

import (
	"reflect"
	"strconv"
	"strings"
	"unicode"
)

// PruneTrailer is the commit trailer with which a root signer confirms a mass removal.
const PruneTrailer = "Allow-Prune"

// WithApprovedOf returns u with the approved revision of another unit. The fields that describe a
// waiting change stay as they are.
func (u Unit) WithApprovedOf(other Unit) Unit {
	u.Revision, u.Tree, u.Folder, u.Environment, u.At = other.Revision, other.Tree, other.Folder, other.Environment, other.At
	u.Signers, u.Grounds, u.Reapprovals, u.Promotion = other.Signers, other.Grounds, other.Reapprovals, other.Promotion
	return u
}

// afterRemoval returns the unit as the approval rules see it: an approved removal has taken effect,
// even if it awaits confirmation. The result "exists" is false if no other state is left.
func (u Unit) afterRemoval() (rest Unit, exists bool) {
	if u.Removed.IsZero() {
		return u, true
	}
	rest = u.WithApprovedOf(Unit{})
	rest.Removed = Hash{}
	return rest, !reflect.ValueOf(rest).IsZero()
}

// allowPrune reads a commit's Allow-Prune trailers. A value is either a number or a list of
// deployments. The results are the highest number, or 0, and all listed names.
func allowPrune(c *Commit) (most int, names []string) {
	for _, value := range c.Trailers(PruneTrailer) {
		n, err := strconv.ParseUint(value, 10, 31)
		if err == nil && value[0] != '0' {
			most = max(most, int(n))
			continue
		}
		names = append(names, strings.FieldsFunc(value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })...)
	}
	return most, names
}
