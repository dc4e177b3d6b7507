package signing

import (
	"fmt"
	"slices"
	"strings"
)

// Limits of a tree comparison, for one deployment and in total. The Paths limits apply to differing
// files, and the Steps limits to compared tree entries. Replacing ten thousand files stays within
// the limits. They stop a "git bomb", whose trees reference the same subtree many times at each
// level.
const (
	maxUnitPaths    = 20_000
	maxUnitSteps    = 200_000
	maxChangedPaths = 5 * maxUnitPaths
	maxTreeSteps    = 5 * maxUnitSteps
	maxPath         = 4_096 // bytes
)

// version is the mode and object id at a path in a tree. It is zero if the path does not exist.
type version struct {
	mode uint32
	id   Hash
}

// comparison walks several git trees side by side to find their differences. The function "read"
// loads a tree. The function "settled" reports whether a path can be skipped, given its version in
// each tree. If settled returns true for a directory, it must also return true for every path in
// that directory.
type comparison struct {
	read    func(tree Hash) ([]TreeEntry, error)
	settled func(versions []version) bool
	steps   int        // tree entries compared so far
	found   int        // paths visited so far
	inUnit  budget     // the limits for the deployment folder that is being walked; zero outside such a folder
	fault   blockCause // why the most recent incomplete walk of a folder stopped
}

// budget limits part of a comparison. That part stops when comparison.steps or comparison.found
// exceeds the field of the same name. Zero means no limit.
type budget struct{ steps, found int }

// pathVersions is a path and its version in each compared tree. The versions that exist are either
// all trees or all files.
type pathVersions struct {
	path     string
	tree     bool
	versions []version
}

// walk calls visit for every file below the given roots, in git's tree order, skipping the paths
// for which c.settled returns true. It does not recurse, because the depth of a tree is untrusted.
// See walkFolder for deployments that cannot be walked completely.
func (c *comparison) walk(roots []pathVersions, visit func(path string, versions []version) error) error {
	stack := make([]pathVersions, 0, len(roots)+8)
	for _, root := range slices.Backward(roots) {
		stack = append(stack, root)
	}
	for len(stack) > 0 {
		at := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if c.settled(at.versions) {
			continue
		}
		if !at.tree {
			if err := c.count(0, 1); err != nil {
				return err
			}
			if err := visit(at.path, at.versions); err != nil {
				return err
			}
			continue
		}
		if c.inUnit == (budget{}) && isUnitFolder(at.path) {
			if err := c.walkFolder(at, visit); err != nil {
				return err
			}
			continue
		}
		children, err := c.children(at)
		if err != nil {
			return err
		}
		for _, child := range slices.Backward(children) {
			stack = append(stack, child)
		}
	}
	return nil
}

// children returns the entries of a directory, except the entries that c.settled skips. A file and
// a tree with the same name are separate results.
func (c *comparison) children(at pathVersions) ([]pathVersions, error) {
	lists := make([][]TreeEntry, len(at.versions))
	for i, v := range at.versions {
		if v.id.IsZero() {
			continue
		}
		var err error
		if lists[i], err = c.read(v.id); err != nil {
			return nil, fmt.Errorf("%s: %w", at.path, err)
		}
	}
	return c.merge(at, lists)
}

// merge aligns the entries of several trees by name, and returns the entries that c.settled does
// not skip.
func (c *comparison) merge(at pathVersions, lists [][]TreeEntry) ([]pathVersions, error) {
	var unsettled []pathVersions
	scratch := make([]version, len(lists))
	for {
		skipped := skipEqual(lists)
		next := lowest(lists)
		if next == nil {
			return unsettled, nil
		}
		if err := c.count(1+skipped, 0); err != nil {
			return nil, err
		}
		entry := *next
		for i, list := range lists {
			scratch[i] = version{}
			if len(list) > 0 && compareEntries(list[0], entry) == 0 {
				scratch[i] = version{mode: list[0].Mode, id: list[0].ID}
				lists[i] = list[1:]
			}
		}
		if c.settled(scratch) {
			continue
		}
		name := entry.Name
		if strings.HasPrefix(at.path, deployDir) {
			name = plainName(name)
		}
		if len(at.path)+1+len(name) > maxPath {
			return nil, c.longPath()
		}
		unsettled = append(unsettled, pathVersions{
			path:     at.path + "/" + name,
			tree:     entry.Mode == ModeTree,
			versions: slices.Clone(scratch),
		})
	}
}

// skipEqual removes the common prefix of the lists and returns its length. A single list is left
// unchanged, because it represents a comparison with an empty tree.
func skipEqual(lists [][]TreeEntry) int {
	n := 0
	for len(lists) > 1 && headsEqual(lists, n) {
		n++
	}
	for i := range lists {
		lists[i] = lists[i][n:]
	}
	return n
}

// headsEqual reports whether all lists have the same n-th entry.
func headsEqual(lists [][]TreeEntry, n int) bool {
	for _, list := range lists {
		if n >= len(list) || list[n] != lists[0][n] {
			return false
		}
	}
	return true
}

// lowest returns the head entry of the lists that sorts first in git's order, or nil if all lists
// are empty.
func lowest(lists [][]TreeEntry) *TreeEntry {
	var low *TreeEntry
	for _, list := range lists {
		if len(list) > 0 && (low == nil || compareEntries(list[0], *low) < 0) {
			low = &list[0]
		}
	}
	return low
}

// same reports whether all versions are equal.
func same(versions []version) bool {
	for _, v := range versions[1:] {
		if v != versions[0] {
			return false
		}
	}
	return true
}

// surface holds the versions of the root tree entries that JACO uses, indexed like surfaceNames.
// Other entries are never read, which keeps the evidence small.
type surface [surfaceOwnCluster + 1]version

var surfaceNames = [...]string{clusterFile, deployDir, keysDir, trustFile} // read-only

const (
	surfaceCluster = iota
	surfaceDeploy
	surfaceKeys
	surfaceTrust

	// The two candidates for surfaceCluster, which are not in surfaceNames; see history.surfaceOf.
	surfaceSharedCluster // cluster.yaml
	surfaceOwnCluster    // clusters/ENVIRONMENT.yaml
)

// surfaceOf extracts the entries in surfaceNames from a root tree.
func surfaceOf(root []TreeEntry) surface {
	var s surface
	for _, entry := range root {
		for i, name := range surfaceNames {
			if entry.Name == name {
				s[i] = version{mode: entry.Mode, id: entry.ID}
			}
		}
	}
	return s
}

// surfacePaths aligns the top-level entries of several commits by name. It omits the entries for
// which the function "settled" returns true.
func surfacePaths(surfaces []surface, settled func([]version) bool) []pathVersions {
	var all []pathVersions
	files, trees := make([]version, len(surfaces)), make([]version, len(surfaces))
	for i, name := range surfaceNames {
		for j, s := range surfaces {
			files[j], trees[j] = version{}, version{}
			if s[i].mode == ModeTree {
				trees[j] = s[i]
			} else {
				files[j] = s[i]
			}
		}
		if !settled(files) {
			all = append(all, pathVersions{path: name, versions: slices.Clone(files)})
		}
		if !settled(trees) {
			all = append(all, pathVersions{path: name, tree: true, versions: slices.Clone(trees)})
		}
	}
	return all
}
