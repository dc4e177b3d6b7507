package signing

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A reviewer relies on the logins and allow lists of the content that they saw. For example, an admin page is harmless
// behind an allow list. A change of those restrictions therefore combines with no other change.

// routesFile is the name of the files that declare routes.
const routesFile = "jaco.yaml"

// restrictionReader finds changes of the logins and allow lists of a unit's routes.
type restrictionReader struct {
	unit   unitReader
	files  *contentMerger  // reads the files, within its limits
	byBlob map[Hash]string // cache for restrictionsIn
}

func newRestrictionReader(unit unitReader) *restrictionReader {
	return &restrictionReader{unit: unit, files: newContentMerger(unit), byBlob: map[Hash]string{}}
}

// conflict reports whether both sides have changed the base, and at least one has changed its restrictions.
func (r *restrictionReader) conflict(base, ours, theirs unitContent) (bool, error) {
	bothChanged := ours != base && theirs != base
	if !r.unit.guardsRoutes || r.unit.site.unit == ClusterUnit || !bothChanged {
		return false, nil
	}
	for _, side := range []unitContent{ours, theirs} {
		if differ, err := r.differ(base, side); differ || err != nil {
			return true, sourceErrorOf(err) // a file that exceeds a limit counts as changed
		}
	}
	return false, nil
}

// differ reports whether two contents have different restrictions.
func (r *restrictionReader) differ(from, to unitContent) (bool, error) {
	files, err := r.unit.history.changedFiles(r.unit.site.path(), from.tree, to.tree)
	if err != nil {
		return false, err
	}
	for _, f := range files {
		if path.Base(f.Path) != routesFile {
			continue
		}
		before, err := r.restrictionsIn(f.Old.Content)
		if err != nil {
			return false, err
		}
		if after, err := r.restrictionsIn(f.New.Content); err != nil || after != before {
			return true, err
		}
	}
	return false, nil
}

// restrictionsIn is like describeRestrictions for a blob, which is zero for a missing file.
func (r *restrictionReader) restrictionsIn(blob Hash) (string, error) {
	if known, found := r.byBlob[blob]; found || blob.IsZero() {
		return known, nil
	}
	text, err := r.files.text(blob)
	if err != nil {
		return "", err
	}
	r.byBlob[blob] = describeRestrictions(text)
	return r.byBlob[blob], nil
}

// routeAccess holds the fields of a route that decide which clients reach which service.
type routeAccess struct {
	Domain, Path, Listen, Service string
	Auth, Allow                   any
}

// describeRestrictions returns a text that changes with the restrictions of a jaco.yaml. It covers the routes with auth
// or allow, and the other routes of their domains, which are exceptions to them. The result decides verdicts: change it
// only with a new version of the rules.
func describeRestrictions(text []byte) string {
	if !bytes.Contains(text, []byte("auth")) && !bytes.Contains(text, []byte("allow")) {
		return ""
	}
	var file struct{ Routes []routeAccess }
	if yaml.Unmarshal(text, &file) != nil {
		return string(text)
	}
	isRestricted := func(r routeAccess) bool { return r.Auth != nil || r.Allow != nil }
	restrictedDomains := map[string]bool{}
	for _, r := range file.Routes {
		if r.Domain != "" && isRestricted(r) {
			restrictedDomains[r.Domain] = true
		}
	}
	var lines []string
	for _, r := range file.Routes {
		if isRestricted(r) || restrictedDomains[r.Domain] {
			lines = append(lines, fmt.Sprintf("%#v", r))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// mergesRestrictions reports whether the merged commits and the branch have both changed a unit since a fork, and one
// side has changed its restrictions. The parameter "before" is the unit's content on the branch.
func (f *forks) mergesRestrictions(merge *Commit, unit unitReader, before unitContent) (bool, error) {
	if !unit.guardsRoutes {
		return false, nil
	}
	reader := newRestrictionReader(unit)
	for _, side := range merge.Parents {
		if !f.members[side] {
			continue
		}
		for _, point := range f.pointsOf(side) {
			contents, err := unit.contentsAt(point, side)
			if err != nil {
				return false, err
			}
			if conflict, err := reader.conflict(contents[0], before, contents[1]); conflict || err != nil {
				return conflict, err
			}
		}
	}
	return false, nil
}
