package signing

import (
	"cmp"
	"slices"
)

// blockKind classifies the problems that block a unit regardless of signatures.
type blockKind uint8

const (
	notBlocked               blockKind = iota
	blockWrongType                     // cluster.yaml is not a file, or a deployment is not a folder
	blockNoDeploymentsFolder           // deployments itself is not a folder
	blockInvalidName                   // the folder's name is not a valid deployment name
	blockTagName                       // the name is reserved for approval tags
	blockCommandName                   // the name is reserved for a jaco command
	blockRenamed                       // the folder was probably renamed to an undeployable entry
	blockTooManyFiles                  // more than maxUnitPaths files differ
	blockTooManyEntries                // more than maxUnitSteps tree entries would have to be compared
	blockLongPath                      // a path is longer than maxPath
	blockMalformedTree                 // the folder contains a tree that DecodeTree rejects
	blockInvalidYAML                   // cluster.yaml cannot be parsed
	blockEnvironmentName               // the name is reserved for a unit in a further environment
	blockLongUnitName                  // the unit's name in a further environment is too long
	blockUnpinned                      // the folder has environments, but the cluster has none
	blockUndeclared                    // trust.yaml no longer declares the unit's environment
)

// blockCause is the problem that blocks a unit. The zero value means that the unit is not blocked.
// The type Blocked is the stored form of a blockCause; see legacy_text.go.
type blockCause struct {
	kind   blockKind
	mode   uint32 // the entry's git mode, for blockWrongType and blockNoDeploymentsFolder
	by     string // the new entry, for blockRenamed
	detail string // the parser's error, for blockMalformedTree and blockInvalidYAML

	folder, environment string // see Blocked
}

// at returns the cause with the folder and environment of a site that has its own files.
func (c blockCause) at(unit site) blockCause {
	if c.kind != notBlocked && (unit.further || unit.overlay) {
		c.folder, c.environment = unit.folder, unit.environment
	}
	return c
}

// path returns the path of the blocked unit in the repository.
func (c blockCause) path(unit string) string {
	switch {
	case unit == ClusterUnit:
		return ClusterFilePath(c.environment)
	case c.folder != "":
		return deployDir + "/" + c.folder
	}
	return deployDir + "/" + folderOf(unit)
}

// wrongType returns a cause for an entry with that mode. It ignores the executable bit.
func wrongType(kind blockKind, mode uint32) blockCause {
	if isFile(mode) {
		mode = ModeFile
	}
	return blockCause{kind: kind, mode: mode}
}

// faultFinder finds the problems that are visible without reading a unit's content: an invalid
// deployment name, an entry of the wrong type such as a symlink, or a folder that was renamed to an
// invalid name. It compares the trees before and after a change.
type faultFinder struct {
	history       *history
	before, after surface
	pinned        []string
}

// of returns the problem that blocks a unit, if any. The unit's site and its content ("here") must
// come from f.after. The parameter "approved" reports whether the unit has approved content. The
// parameter "was" holds the unit's previous problem, or nil.
func (f faultFinder) of(unit site, here version, approved bool, was *Blocked) (blockCause, error) {
	if unit.unit == ClusterUnit {
		if mode := f.after[surfaceCluster].mode; mode != 0 && !isFile(mode) {
			return wrongType(blockWrongType, mode), nil
		}
		return blockCause{}, nil
	}
	if mode := f.after[surfaceDeploy].mode; mode != 0 && mode != ModeTree {
		if !approved {
			return blockCause{}, nil
		}
		return wrongType(blockNoDeploymentsFolder, mode), nil
	}
	if here.id.IsZero() && !approved {
		return blockCause{}, nil
	}
	entry, err := f.history.entryVersion(f.after, unit.folder)
	if err != nil {
		return blockCause{}, err
	}
	if !entry.id.IsZero() {
		return cmp.Or(entryProblem(unit.nameProblem, entry.mode, approved), unit.problem), nil
	}
	by, err := f.successor(was)
	if err != nil || by == "" {
		return blockCause{}, err
	}
	return blockCause{kind: blockRenamed, by: by}, nil
}

// successor returns the entry to which a missing folder was probably renamed: an undeployable entry
// that appeared in the change that removed the folder. While that entry exists, the removal is
// treated as a mistaken rename. The result is "" if there is no such entry.
func (f faultFinder) successor(was *Blocked) (string, error) {
	after, err := f.faulty(f.after)
	if err != nil || len(after) == 0 {
		return "", err
	}
	if was != nil && slices.Contains(after, was.By) {
		return was.By, nil
	}
	before, err := f.faulty(f.before)
	if err != nil {
		return "", err
	}
	for _, name := range after {
		if !slices.Contains(before, name) {
			return name, nil
		}
	}
	return "", nil
}

// faulty lists the entries of deployments/ that cannot be deployed, in git's order.
func (f faultFinder) faulty(s surface) ([]string, error) {
	entries, err := f.history.folders(s)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		name := plainName(entry.Name)
		if entryProblem(folderNameProblem(f.pinned, name), entry.Mode, false).kind != notBlocked {
			names = append(names, name)
		}
	}
	return names, nil
}

// entryProblem returns the reason why an entry of deployments/ cannot be deployed, if any. A regular
// file is ignored, unless it replaces an approved deployment.
func entryProblem(nameProblem blockKind, mode uint32, approved bool) blockCause {
	switch {
	case mode == ModeTree:
		return blockCause{kind: nameProblem}
	case isFile(mode) && !approved:
		return blockCause{}
	}
	return wrongType(blockWrongType, mode)
}

// findFault returns the problem that faultFinder finds for a unit at this step, if any.
func (s *step) findFault(at site, state unitState, here version) (blockCause, error) {
	find := faultFinder{history: s.verifier.history, before: s.verifier.surface, after: s.surface, pinned: s.layout.pinned}
	if s.verifier.anchor {
		find.before = surface{}
	}
	return find.of(at, here, !state.tree.IsZero(), state.blocked)
}

// block returns the stored form of a unit's problem, or nil if the unit is not blocked. The
// parameter "here" is the unit's current content. Blocked.Since is set to the step's commit, unless
// the unit already had the same problem.
func (s *step) block(at site, state unitState, here version, cause blockCause) *Blocked {
	if cause.kind == notBlocked {
		return nil
	}
	cause = cause.at(at)
	blocked := &Blocked{Since: s.commit.ID, Reason: cause.legacyReason(at.unit), By: cause.by, Folder: cause.folder, Environment: cause.environment}
	was := state.blocked.cause(at.unit)
	// If the content is unchanged, the parse error is the same problem, even if another JACO
	// version worded the error differently.
	mayBeReworded := was.kind == cause.kind && cause.detail != ""
	if was == cause || mayBeReworded && s.keepsContent(at, here) {
		blocked.Since = state.blocked.Since
	}
	return blocked
}

// keepsContent reports whether the unit is known to have had the same content before the step.
func (s *step) keepsContent(at site, here version) bool {
	before, err := at.read(s.verifier.history, s.verifier.surface)
	return err == nil && before == here && !s.verifier.anchor
}
