package signing

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// movesUnapproved reports whether a commit may move lines into a unit that are not approved there. A
// diff shows a moved file without its lines. That is assumed if the commit adds a file to the unit, and
// removes a file that is not approved in the unit's environment, or that has a weaker rule.
func (s *step) movesUnapproved(e *edit, to site) (bool, error) {
	added, err := s.addedFiles(e, to)
	if err != nil || len(added) == 0 {
		return false, err
	}
	if slices.ContainsFunc(e.changes[to.path()], func(c change) bool { return c.now.id.IsZero() && to.inOtherEnvironment(c.path) }) {
		return true, nil // whatever other folders gain, this one is not being renamed
	}
	sources, err := s.sourcesOf(e, to.environment)
	if err != nil || slices.ContainsFunc(sources.unapproved, func(folder string) bool { return folder != to.path() }) {
		return true, err
	}
	trust, implied := s.verifier.trust.In(to.environment), make(map[[2]rightsKey]bool)
	suffices := func(from, path string) bool {
		rules := [2]rightsKey{rightsTo(trust, from).key(), rightsTo(trust, path).key()}
		if _, known := implied[rules]; !known {
			// No rule of a deployment covers the guarded sections of cluster.yaml.
			implied[rules] = to.unit != ClusterUnit && trust.Implies(from, path)
		}
		return implied[rules]
	}
	weaker := sources.hasWeaker(added, suffices) || to.unit == ClusterUnit && len(sources.byContent) > 0
	if !weaker || !s.verifier.rules.exemptsOwnLines {
		return weaker, nil
	}
	return hidesOthersLines(newContentMerger(s.reader(to.unit)), added, sources.removed, suffices)
}

// hasWeaker reports whether an added file may come from a removed file whose approvals do not suffice for it.
func (m *moveSources) hasWeaker(added []change, suffices func(from, to string) bool) bool {
	for _, c := range added {
		weaker := func(from string) bool { return !suffices(from, c.path) }
		// A file that is moved unchanged has a known source. Any other file may come from any removed file.
		same := m.byContent[c.now.id]
		allSourcesWeaker := len(same) > 0 && !slices.ContainsFunc(same, func(from string) bool { return !weaker(from) })
		if allSourcesWeaker || len(same) == 0 && slices.ContainsFunc(m.unmatched, weaker) {
			return true
		}
	}
	return false
}

// movesFiles reports whether a commit that adds files to a unit also removes any files. If those are
// all files of one other unit, the function returns that unit.
func (s *step) movesFiles(e *edit, to site) (moves bool, renamed string, err error) {
	sources, err := s.sourcesOf(e, to.environment)
	if err != nil || len(sources.folders) != 1 {
		return len(sources.folders) > 1, "", err
	}
	source := s.reader(s.layout.unitIn(affectedUnit(sources.folders[0]), to.environment))
	commit, _ := s.endsOf(e)
	left, err := source.contentAt(commit)
	if err != nil || !left.tree.IsZero() {
		return true, "", err
	}
	return true, source.site.unit, nil
}

// followsRename reports whether a merge edits a file of the unit that one of its parents lacks. git
// does that if it takes the file for a renamed copy of any other file, which that parent has edited.
func (r unitReader) followsRename(c *Commit) (bool, error) {
	if len(c.Parents) < 2 {
		return false, nil
	}
	contents, err := r.contentsOf(c.ID)
	if err != nil || slices.Contains(contents[1:], contents[0]) {
		return false, err
	}
	if r.site.unit == ClusterUnit {
		return slices.ContainsFunc(contents[1:], func(c unitContent) bool { return c.tree.IsZero() || c.environment != contents[0].environment }), nil
	}
	edited, complete, err := r.compare(contents, func(versions []version) bool {
		deleted := versions[0].id.IsZero()
		fileInAllParents := versions[0].mode != ModeTree && !slices.Contains(versions[1:], version{})
		return inherited(versions) || deleted || fileInAllParents
	})
	return len(edited) > 0 || !complete, err
}

// Implies reports whether every set of approvals that is enough for the path "from" is also
// enough for the path "to".
func (t *Trust) Implies(from, to string) bool {
	if slices.ContainsFunc(rightsTo(t, from).bots, func(bot string) bool { return !rightsTo(t, to).suffices(bot) }) {
		return false
	}
	sameRule := t.rule(from) != nil && t.rule(from) == t.rule(to)
	if sameRule {
		return true
	}
	countsOnlyForSource := func(s Signer) bool {
		approves := t.mayApprove(from, s.Name) && !rightsTo(t, to).counts(s.Name)
		setsTags := t.setsImageTags(from, s.Name) && !t.setsImageTags(to, s.Name)
		return approves || setsTags
	}
	return t.needed(from) >= t.needed(to) && !slices.ContainsFunc(t.Signers, countsOnlyForSource)
}

// MayApprove reports whether the rule for a path counts the approvals of the named signer.
func (t *Trust) MayApprove(path, signer string) bool { return t.mayApprove(path, signer) }

// onePathPerRule returns the first of the paths for each rule that matches one of them, and each path with an image grant.
func onePathPerRule(t *Trust, paths []string) []string {
	var first []string
	seen := make(map[rightsKey]bool)
	for _, path := range paths {
		if r := rightsTo(t, path).key(); !seen[r] {
			seen[r], first = true, append(first, path)
		}
	}
	return first
}

// addedFiles returns the files that an edit adds to a unit.
func (s *step) addedFiles(e *edit, to site) ([]change, error) {
	var added []change
	for _, c := range e.changes[to.path()] {
		if c.added && !to.inOtherEnvironment(c.path) {
			added = append(added, c)
		}
	}
	if len(added) > 0 || to.unit != ClusterUnit {
		return added, nil
	}
	// A new clusters/ENVIRONMENT.yaml looks like an edit of cluster.yaml, which it replaces.
	surfaces, _, err := s.verifier.history.comparedWith(s.endsOf(e))
	if err == nil && surfaces[0].hasOwnClusterFile() && slices.ContainsFunc(surfaces, func(at surface) bool { return !at.hasOwnClusterFile() }) {
		added = []change{{path: clusterFile, now: surfaces[0][surfaceCluster]}}
	}
	return added, err
}

// endsOf returns the commit that an edit leads to, and the commits that it starts from.
func (s *step) endsOf(e *edit) (Hash, []Hash) {
	if e.commit == nil {
		return e.tagged, []Hash{e.base}
	}
	return e.commit.ID, s.parentsOf(e.commit)
}

// emptyBlob is the ID of an empty file, such as .gitkeep, which has no lines to hide.
var emptyBlob, _ = HashObject(Object{Type: BlobObject}) // cannot fail

// otherEnvironments stands for the files of other environments in moveSources.unapproved.
const otherEnvironments = "env"

// takesFromOtherEnvironment reports whether an edit removes a file of another environment than the
// given one. A file that the edit adds to another folder, with the same name and content, does not
// count, because that is how a folder is renamed.
func (s *step) takesFromOtherEnvironment(e *edit, environment string) (bool, error) {
	at := site{environment: environment, declared: s.layout.declared}
	type file struct {
		name    string // in the folder
		content Hash
	}
	removed := make(map[file]int)
	for folder, changes := range e.changes {
		for _, c := range changes {
			if at.inOtherEnvironment(c.path) {
				removed[file{strings.TrimPrefix(c.path, folder), cmp.Or(c.now.id, c.was.id)}] += count(c.now.id.IsZero()) - count(c.added)
			}
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(removed)), func(n int) bool { return n > 0 }) {
		return true, nil
	}
	commit, parents := s.endsOf(e)
	kept, err := s.verifier.history.otherClusterFiles(commit)
	if err != nil {
		return false, err
	}
	for _, parent := range parents {
		names, err := s.verifier.history.otherClusterFiles(parent)
		if err != nil {
			return false, err
		}
		for name := range names {
			if !kept[name] {
				return true, nil
			}
		}
	}
	return false, nil
}

// otherClusterFiles returns the cluster files in a commit that do not apply to this cluster.
func (h *history) otherClusterFiles(commit Hash) (map[string]bool, error) {
	c, err := h.commit(commit)
	if err != nil {
		return nil, err
	}
	root, err := h.tree(c.Tree)
	at := slices.IndexFunc(root, func(e TreeEntry) bool { return e.Name == clustersDir && e.Mode == ModeTree })
	if err != nil || at < 0 {
		return nil, err
	}
	entries, err := h.tree(root[at].ID)
	names := make(map[string]bool)
	for _, e := range entries {
		if e.Name != h.environment+".yaml" {
			names[e.Name] = true
		}
	}
	return names, err
}

// moveSources describes the files that an edit removes, as seen from one environment.
type moveSources struct {
	// unapproved lists the folders whose content was neither approved nor changed only by the edit's signer.
	unapproved []string
	// folders lists all folders from which the edit removes files.
	folders []string
	removed []removedFile
	// byContent lists the removed files by their content. It has one path for each rule that matches any.
	byContent map[Hash][]string
	// unmatched is like an element of byContent, for all files that the edit does not add again unchanged.
	unmatched []string
}

// index sets byContent and unmatched.
func (m *moveSources) index(t *Trust, e *edit) {
	added := make(map[Hash]int)
	for _, changes := range e.changes {
		for _, c := range changes {
			added[c.now.id] += count(c.added)
		}
	}
	m.byContent = make(map[Hash][]string)
	for _, c := range m.removed {
		m.byContent[c.was.id] = append(m.byContent[c.was.id], c.path)
	}
	for content, paths := range m.byContent {
		if len(paths) > added[content] {
			m.unmatched = append(m.unmatched, paths...)
		}
		m.byContent[content] = onePathPerRule(t, paths)
	}
	m.unmatched = onePathPerRule(t, m.unmatched)
}

// sourceKey identifies a result of sourcesOf.
type sourceKey struct {
	edit        *edit
	environment string
}

// sourcesOf returns the places from which an edit may have moved files.
func (s *step) sourcesOf(e *edit, environment string) (moveSources, error) {
	key := sourceKey{e, environment}
	if sources, known := s.sources[key]; known {
		return sources, nil
	}
	var sources moveSources
	takes, err := s.takesFromOtherEnvironment(e, environment)
	if err != nil {
		return moveSources{}, err
	}
	if takes {
		sources.unapproved = append(sources.unapproved, otherEnvironments)
	}
	for _, path := range slices.Sorted(maps.Keys(e.changes)) {
		folder, deployed := strings.CutPrefix(path, deployDir+"/")
		if !deployed {
			continue
		}
		source, before := s.reader(s.layout.unitIn(unitOf(folder), environment)), len(sources.removed)
		own := s.verifier.units[source.site.unit].approvedOnlyBy(e.who.Signer)
		for _, c := range e.changes[path] {
			if c.now.id.IsZero() && c.was.id != emptyBlob && !source.site.inOtherEnvironment(c.path) {
				sources.removed = append(sources.removed, removedFile{c, own})
			}
		}
		if len(sources.removed) == before {
			continue
		}
		sources.folders = append(sources.folders, path)
		approved, err := s.isApprovedSource(source, e)
		if err != nil {
			return moveSources{}, err
		}
		if !approved {
			sources.unapproved = append(sources.unapproved, path)
		}
	}
	sources.index(s.verifier.trust.In(environment), e)
	if s.sources == nil {
		s.sources = make(map[sourceKey]moveSources)
	}
	s.sources[key] = sources
	return sources, nil
}

// isApprovedSource reports whether a unit's content before a commit was approved, apart from changes
// by the commit's signer.
func (s *step) isApprovedSource(source unitReader, e *edit) (bool, error) {
	byOthers := slices.ContainsFunc(s.edits, func(other *edit) bool {
		return len(other.changes[source.site.path()]) > 0 && (other.ignored != "" || !other.who.sameKey(e.who))
	})
	var before []Hash
	switch {
	case e.commit == nil:
		before = []Hash{e.base}
	case e == s.mainline() || byOthers:
		before = s.parentsOf(e.commit)
	default: // the signer may have edited the files on the same side branch
		before = s.forkedFrom().pointsOf(e.commit.ID)
	}
	list := s.verifier.units[source.site.unit].changeList()
	for _, commit := range before {
		content, err := source.contentAt(commit)
		if err != nil || content.tree.IsZero() {
			return false, err
		}
		approved := content == list.approved
		own := content == list.newest() && slices.ContainsFunc(list.commonSigners(), e.who.sameKey)
		if !approved && !own {
			return false, nil
		}
	}
	return len(before) > 0, nil
}

// inheritKeys adds the result of movedKeys to a unit's grounds, if the step adds a file to the unit.
func (s *step) inheritKeys(at site, state *unitState) {
	adds := func(e *edit) bool {
		return slices.ContainsFunc(e.changes[at.path()], func(c change) bool { return c.added })
	}
	if state.changed != s.commit.ID || !slices.ContainsFunc(s.edits, adds) {
		return
	}
	for _, g := range s.movedKeys(at.environment) {
		has := func(own Ground) bool {
			return slices.ContainsFunc(own.Approvals, g.Approvals[0].sameKey) && !own.At.Before(g.At)
		}
		if !has(Ground{Approvals: state.signers, At: state.at}) && !slices.ContainsFunc(state.grounds, has) {
			state.grounds = append(slices.Clip(state.grounds), g)
		}
	}
}

// movedKeys returns the keys that have approved the deployments from which the step removes files, as
// grounds without paths. A deployment that gains a file inherits them, so that moved lines stay Suspect.
func (s *step) movedKeys(environment string) []Ground {
	if keys, known := s.moved[environment]; known {
		return keys
	}
	var grounds []Ground
	for _, e := range s.edits {
		for _, path := range slices.Sorted(maps.Keys(e.changes)) {
			folder, deployed := strings.CutPrefix(path, deployDir+"/")
			if deployed && slices.ContainsFunc(e.changes[path], func(c change) bool { return c.now.id.IsZero() }) {
				source := s.verifier.units[s.layout.unitIn(unitOf(folder), environment)]
				grounds = append(append(grounds, Ground{Approvals: source.signers, At: source.at}), source.grounds...)
			}
		}
	}
	if s.moved == nil {
		s.moved = make(map[string][]Ground)
	}
	s.moved[environment] = oneGroundPerKey(grounds)
	return s.moved[environment]
}
