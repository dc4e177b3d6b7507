package signing

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/signing/linemerge"
)

// Limits of one contentMerger. They decide verdicts: never change them.
const (
	mergeBudget      = 32 << 20
	maxMergeFileSize = 1 << 20
	maxMergeRead     = 8 << 20 // bytes of all files
	maxMergeDepth    = 64
	treeEntryCost    = 100 // in the unit of linemerge.Budget
	parseCost        = 4   // for one byte of cluster.yaml
)

// contentMerger computes three-way merges of a unit's contents. It does not follow renames. Each approval
// gets its own contentMerger, so that its result does not depend on other approvals.
type contentMerger struct {
	history *history
	unit    string
	// sections parses cluster.yaml.
	sections SectionReader
	budget   linemerge.Budget
	read     int              // bytes
	texts    map[Hash][]byte  // cache for text
	files    map[[3]Hash]Hash // cache for mergeFile
}

func newContentMerger(unit unitReader) *contentMerger {
	return &contentMerger{
		history: unit.history, unit: unit.site.unit, sections: unit.sections,
		budget: mergeBudget, texts: map[Hash][]byte{}, files: map[[3]Hash]Hash{},
	}
}

// merge returns the content that has the changes from base to both ours and theirs. If there is no such content,
// the second result is IgnoredOverlap or IgnoredTooLarge.
func (m *contentMerger) merge(base, ours, theirs unitContent) (unitContent, Ignored, error) {
	mode := ModeTree
	if m.unit == ClusterUnit {
		mode = ModeFile
	}
	for _, c := range []unitContent{base, ours, theirs} {
		if c.tree.IsZero() || c.environment != base.environment {
			return unitContent{}, IgnoredOverlap, nil
		}
	}
	merged, err := m.mergeVersions(version{mode, base.tree}, version{mode, ours.tree}, version{mode, theirs.tree}, 0)
	switch {
	case err == nil:
		return unitContent{merged.id, base.environment}, "", nil
	case isSourceError(err):
		return unitContent{}, "", err
	case errors.Is(err, linemerge.ErrTooLarge), errors.Is(err, ErrOversized):
		return unitContent{}, IgnoredTooLarge, nil
	}
	return unitContent{}, IgnoredOverlap, nil // a conflict, or a malformed object
}

// mergeVersions merges the versions of one path. Unlike threeWay, it takes equal changes for a conflict.
func (m *contentMerger) mergeVersions(base, ours, theirs version, depth int) (version, error) {
	isFolder := func(v version) bool { return v.mode == ModeTree || v == version{} }
	switch {
	case theirs == base:
		return ours, nil
	case ours == base:
		return theirs, nil
	case ours == theirs:
		return version{}, linemerge.ErrConflict
	case isFolder(base) && isFolder(ours) && isFolder(theirs):
		return m.mergeFolder([3]version{base, ours, theirs}, depth)
	case isFile(base.mode) && ours.mode == base.mode && theirs.mode == base.mode:
		id, err := m.mergeFile([3]Hash{base.id, ours.id, theirs.id})
		return version{base.mode, id}, err
	}
	return version{}, linemerge.ErrConflict
}

// mergeFolder merges the base, our and their version of a folder. Like git, it drops a folder that becomes empty.
func (m *contentMerger) mergeFolder(folders [3]version, depth int) (version, error) {
	byName := make(map[string][3]version)
	for i, folder := range folders {
		if folder.id.IsZero() {
			continue
		}
		entries, err := m.history.tree(folder.id)
		if err != nil {
			return version{}, err
		}
		if m.budget -= linemerge.Budget(treeEntryCost * len(entries)); m.budget < 0 || depth > maxMergeDepth {
			return version{}, linemerge.ErrTooLarge
		}
		for _, e := range entries {
			versions := byName[e.Name]
			versions[i] = version{e.Mode, e.ID}
			byName[e.Name] = versions
		}
	}
	var entries []TreeEntry
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		v := byName[name]
		merged, err := m.mergeVersions(v[0], v[1], v[2], depth+1)
		if err != nil {
			return version{}, err
		}
		if !merged.id.IsZero() {
			entries = append(entries, TreeEntry{Mode: merged.mode, Name: name, ID: merged.id})
		}
	}
	if len(entries) == 0 {
		return version{}, nil
	}
	slices.SortFunc(entries, func(a, b TreeEntry) int { return cmp.Compare(sortKey(a), sortKey(b)) })
	id, err := Objects{}.addTree(entries)
	return version{ModeTree, id}, err
}

// sortKey returns the text by which git orders the entries of a tree.
func sortKey(e TreeEntry) string {
	if e.Mode == ModeTree {
		return e.Name + "/"
	}
	return e.Name
}

// mergeFile merges the base, our and their blob, and returns the id of the result.
func (m *contentMerger) mergeFile(blobs [3]Hash) (Hash, error) {
	if id, known := m.files[blobs]; known {
		return id, nil
	}
	var texts [3][]byte
	for i, id := range blobs {
		var err error
		if texts[i], err = m.text(id); err != nil {
			return Hash{}, err
		}
	}
	merged, err := linemerge.Merge(texts[0], texts[1], texts[2], &m.budget)
	if err == nil && m.unit == ClusterUnit {
		err = m.checkGuardedSections([4][]byte{texts[0], texts[1], texts[2], merged})
	}
	if err != nil {
		return Hash{}, err
	}
	id, err := HashObject(Object{Type: BlobObject, Data: merged})
	if err == nil {
		m.files[blobs] = id
	}
	return id, err
}

// checkGuardedSections returns a conflict unless each guarded section of a merged cluster.yaml comes whole from one
// side. Otherwise a new heading could put lines into the section that another rule has approved. The texts are the
// base, ours, theirs and the result.
func (m *contentMerger) checkGuardedSections(texts [4][]byte) error {
	guarded := make(map[string][4][sha256.Size]byte)
	for i, text := range texts {
		if m.budget -= linemerge.Budget(parseCost * len(text)); m.budget < 0 {
			return linemerge.ErrTooLarge
		}
		sections, err := m.sections(text)
		if err != nil {
			return linemerge.ErrConflict
		}
		for name, digest := range sections {
			if digests := guarded[name]; !slices.Contains(RuleSections(), name) {
				digests[i] = digest
				guarded[name] = digests
			}
		}
	}
	for _, digests := range guarded {
		base, ours, theirs, result := digests[0], digests[1], digests[2], digests[3]
		fromOurs, fromTheirs := theirs == base && result == ours, ours == base && result == theirs
		if !fromOurs && !fromTheirs {
			return linemerge.ErrConflict
		}
	}
	return nil
}

func (m *contentMerger) text(blob Hash) ([]byte, error) {
	if text, known := m.texts[blob]; known {
		return text, nil
	}
	if m.read > maxMergeRead {
		return nil, linemerge.ErrTooLarge
	}
	text, err := ReadObject(m.history.src, blob, BlobObject)
	if err != nil {
		return nil, err
	}
	if m.read += len(text); len(text) > maxMergeFileSize {
		return nil, linemerge.ErrTooLarge
	}
	m.texts[blob] = text
	return text, nil
}
