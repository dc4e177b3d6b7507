package signing

import (
	"slices"
)

// unitReader reads the content of one unit in any commit.
type unitReader struct {
	history      *history
	site         site // as returned by layout.site
	sections     SectionReader
	guardsRoutes bool // see ruleSet
}

// contentOf returns the content that site.read has found.
func contentOf(at site, here version) unitContent {
	_, environment := at.origin()
	return unitContent{here.deployable(at.unit).id, environment}
}

// contentAt returns the unit's content in a commit.
func (r unitReader) contentAt(commit Hash) (unitContent, error) {
	s, err := r.history.surface(commit)
	if err != nil {
		return unitContent{}, err
	}
	at := r.site
	here, err := at.read(r.history, s)
	return contentOf(at, here), err
}

// contentsAt returns the unit's content in each of the commits.
func (r unitReader) contentsAt(commits ...Hash) ([]unitContent, error) {
	contents := make([]unitContent, len(commits))
	for i, id := range commits {
		var err error
		if contents[i], err = r.contentAt(id); err != nil {
			return nil, err
		}
	}
	return contents, nil
}

// contentsOf returns the unit's content in a commit, followed by its content in each parent. A root
// commit has one parent without content.
func (r unitReader) contentsOf(commit Hash) ([]unitContent, error) {
	n, err := r.history.node(commit)
	if err != nil {
		return nil, err
	}
	contents := make([]unitContent, 1+max(1, len(n.parents)))
	for i, id := range append([]Hash{commit}, n.parents...) {
		if contents[i], err = r.contentAt(id); err != nil {
			return nil, err
		}
	}
	return contents, nil
}

// inherited reports whether the first version equals one of the others.
func inherited(versions []version) bool { return slices.Contains(versions[1:], versions[0]) }

// compare returns the paths of the first content for which "settled" returns false. The result
// "complete" is false if a folder cannot be compared completely.
func (r unitReader) compare(contents []unitContent, settled func([]version) bool) (changes []change, complete bool, err error) {
	versions := make([]version, len(contents))
	for i, content := range contents {
		if !content.tree.IsZero() {
			versions[i] = version{mode: ModeTree, id: content.tree}
		}
	}
	if r.site.unit == ClusterUnit {
		changes, err = r.history.sectionChanges(r.sections, versions, settled)
		return changes, true, err
	}
	c := comparison{read: r.history.tree, settled: settled}
	err = c.walk([]pathVersions{{path: r.site.path(), tree: true, versions: versions}}, func(path string, versions []version) error {
		changes = append(changes, change{path: path, now: versions[0]})
		return nil
	})
	return changes, c.fault.kind == notBlocked, err
}

// ownChanges returns the changes of the unit that a commit's diff shows. The result "complete" is
// false if the list may lack some.
func (r unitReader) ownChanges(e *edit, compared []surface, settled func([]version) bool) (changes []change, complete bool, err error) {
	if r.site.unit == ClusterUnit {
		files := make([]version, len(compared))
		for i, s := range compared {
			files[i] = s[surfaceCluster].deployable(ClusterUnit)
		}
		changes, err = r.history.sectionChanges(r.sections, files, settled)
		return changes, true, err
	}
	for _, c := range e.changes[r.site.path()] {
		if c.path == r.site.path() {
			return nil, false, nil
		}
		if !r.site.inOtherEnvironment(c.path) {
			changes = append(changes, c)
		}
	}
	return changes, true, nil
}

// inOtherEnvironment reports whether a path is in the folder of a declared environment other than
// the site's.
func (at site) inOtherEnvironment(path string) bool {
	environment := environmentOfPath(path)
	return environment != at.environment && slices.Contains(at.declared, environment)
}

// switchesFiles reports whether a commit makes files start or stop applying to the unit, although
// its diff does not show them. For example, it adds env/prod/ to a folder with shared files, or it
// deletes clusters/prod.yaml so that cluster.yaml applies again.
func (r unitReader) switchesFiles(commits []Hash, contents []unitContent) (bool, error) {
	if r.site.unit == ClusterUnit {
		return contents[0].environment == "" && slices.ContainsFunc(contents[1:], func(c unitContent) bool { return c.environment != "" }), nil
	}
	for i, id := range commits {
		if !contents[i].tree.IsZero() {
			continue
		}
		s, err := r.history.surface(id)
		if err != nil {
			return false, err
		}
		folder, err := r.history.entryVersion(s, r.site.folder)
		if err != nil {
			return false, err
		}
		if folder.mode != ModeTree {
			continue
		}
		declared := func(name string) bool { return slices.Contains(r.site.declared, name) }
		if shared, err := withoutEnvironments(r.history.tree, folder.id, declared, Objects{}); err != nil || shared != emptyTree {
			return true, err
		}
	}
	return false, nil
}

// share is what one commit of a step has changed in a unit.
type share struct {
	edit    *edit
	part    ChangePart
	changes []change
}

// shareOf returns a commit's share in the step's change of a unit, or nil if it has none.
func (s *step) shareOf(e *edit, unit unitReader) (*share, error) {
	if len(e.changes[unit.site.path()]) == 0 {
		return s.hiddenShareOf(e, unit)
	}
	commits := append([]Hash{e.commit.ID}, s.parentsOf(e.commit)...)
	contents := make([]unitContent, max(2, len(commits)))
	for i, id := range commits {
		var err error
		if contents[i], err = unit.contentAt(id); err != nil {
			return nil, err
		}
	}
	if !slices.ContainsFunc(contents, func(c unitContent) bool { return c != contents[0] }) {
		return nil, nil
	}
	compared, settled, err := s.verifier.history.comparedWith(e.commit.ID, commits[1:])
	if err != nil {
		return nil, err
	}
	changes, complete, err := unit.ownChanges(e, compared, settled)
	if err != nil {
		return nil, err
	}
	shown := changes
	switched, err := unit.switchesFiles(commits, contents)
	changesNothing := complete && len(changes) == 0 && !switched
	if err != nil || changesNothing {
		return nil, err
	}
	if switched && s.verifier.rules.exemptsOwnLines {
		own, err := s.verifier.sharesOwnFiles(e, unit.site)
		if err == nil && own {
			switched = false
			changes, complete, err = unit.compare(contents, same)
		}
		if err != nil {
			return nil, err
		}
		if own && !complete {
			changes = nil
		}
	}
	made := &share{edit: e, part: e.part(pathsOf(changes)), changes: changes}
	if complete && len(changes) == 0 { // name the switched files, so that tags can approve the part
		differing, all, err := unit.compare(contents, same)
		if err != nil {
			return nil, err
		}
		if all {
			made.part.Paths = pathsOf(differing)
		}
	}
	if slices.ContainsFunc(shown, func(c change) bool { return c.added }) {
		made.part.Moves, made.part.Renames, err = s.movesFiles(e, unit.site)
	}
	if err != nil || len(made.part.Signers) == 0 {
		return made, err
	}
	why, err := s.whyIgnored(made, unit, switched)
	if why != "" {
		made.part.ignore(why)
	}
	return made, err
}

// hiddenShareOf returns an unapproved share for a merge on a side branch that changes the cluster's settings
// without a change of its own. That happens if one side edits cluster.yaml while clusters/ENVIRONMENT.yaml
// replaces it, and the other side deletes that file. For any other commit, the result is nil.
func (s *step) hiddenShareOf(e *edit, unit unitReader) (*share, error) {
	isMergedMerge := len(e.commit.Parents) > 1 && e != s.mainline()
	if !s.verifier.rules.findsHiddenClusterEdits || !isMergedMerge || unit.site.unit != ClusterUnit {
		return nil, nil
	}
	contents, err := unit.contentsOf(e.commit.ID)
	if err != nil || slices.Contains(contents[1:], contents[0]) {
		return nil, err
	}
	return &share{edit: e, part: ChangePart{Commit: e.commit.ID, Ignored: IgnoredUnseen}}, nil
}

// whyIgnored returns the reason why a valid signature does not approve its commit's share, or "". The parameter
// "switched" is the result of switchesFiles.
func (s *step) whyIgnored(made *share, unit unitReader, switched bool) (Ignored, error) {
	e, scoped := made.edit, s.verifier.trust.In(unit.site.environment)
	targetedByOther := e.targetedBy != "" && e.targetedBy != e.who.Signer
	mergerMayApprove := len(made.part.Paths) > 0 &&
		!slices.ContainsFunc(made.part.Paths, func(path string) bool { return !rightsTo(scoped, path).counts(e.targetedBy) })
	if targetedByOther && !mergerMayApprove {
		return IgnoredNoTarget, nil
	}
	if switched {
		return IgnoredUnseen, nil
	}
	moved, err := unit.followsRename(e.commit)
	if err == nil && !moved {
		moved, err = s.movesUnapproved(e, unit.site)
	}
	if moved {
		return IgnoredMoved, err
	}
	return "", err
}

func (p *ChangePart) ignore(reason Ignored) { p.Signers, p.Forge, p.Ignored = nil, Approval{}, reason }

// pathsOf returns the paths of the changes, sorted.
func pathsOf(changes []change) []string {
	var paths []string
	for _, c := range changes {
		paths = append(paths, c.path)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// unitIn returns the unit of an entry of deployments/ in one of the cluster's environments. The
// entry is the result of unitOf.
func (l layout) unitIn(entry, environment string) string {
	if environment == firstEnvironment(l.pinned) || folderNameProblem(l.pinned, entry) != notBlocked {
		return l.firstUnit(entry)
	}
	return UnitName(l.pinned, entry, environment)
}

// reader returns the unitReader of a unit, under the layout after the step.
func (s *step) reader(unit string) unitReader {
	rv := s.verifier
	return unitReader{
		history: rv.history, site: s.layout.site(unit), sections: rv.opts.Sections, guardsRoutes: rv.rules.guardsRoutes,
	}
}

// unexplained returns the paths of a change whose new version none of the shares has written.
func unexplained(changes []change, shares []*share) []string {
	written := make(map[change]bool)
	for _, made := range shares {
		for _, c := range made.changes {
			written[change{path: c.path, now: c.now}] = true
		}
	}
	return pathsOf(slices.DeleteFunc(changes, func(c change) bool { return written[c] }))
}

// groupParts returns the parts of the shares. It joins the parts of each signer, so that the stored
// change stays small.
func groupParts(shares []*share) []ChangePart {
	var parts []ChangePart
	for _, made := range shares {
		p := made.part
		at := slices.IndexFunc(parts, p.canJoin)
		if at < 0 {
			parts = append(parts, p)
			continue
		}
		paths := slices.Concat(parts[at].Paths, p.Paths)
		slices.Sort(paths)
		parts[at].Paths = slices.Compact(paths)
	}
	return parts
}

// canJoin reports whether one part with the paths of both parts would need the same approvals.
func (p ChangePart) canJoin(other ChangePart) bool {
	bothCount := p.Ignored == "" && other.Ignored == ""
	pathsKnown := len(p.Paths) > 0 && len(other.Paths) > 0
	sameMoves := p.Moves == other.Moves && p.Renames == other.Renames
	sameKeys := p.Forge.sameKey(other.Forge) && slices.EqualFunc(p.Signers, other.Signers, Approval.sameKey)
	return bothCount && pathsKnown && sameMoves && sameKeys
}
