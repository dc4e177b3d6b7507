package signing

import (
	"maps"
	"slices"
	"strings"
)

// movesUnapproved reports whether a commit may move unapproved files into a unit. A diff shows a
// moved file without its lines. That is assumed if the commit adds a file to the unit, and removes a
// file that is not approved in the unit's environment.
func (s *step) movesUnapproved(e *edit, to site) (bool, error) {
	if adds, err := s.addsFile(e, to); err != nil || !adds {
		return false, err
	}
	if slices.ContainsFunc(e.changes[to.path()], func(c change) bool { return c.now.id.IsZero() && to.inOtherEnvironment(c.path) }) {
		return true, nil // whatever other folders gain, this one is not being renamed
	}
	sources, err := s.unapprovedSources(e, to.environment)
	return slices.ContainsFunc(sources, func(folder string) bool { return folder != to.path() }), err
}

// addsFile reports whether an edit adds a file to a unit.
func (s *step) addsFile(e *edit, to site) (bool, error) {
	if slices.ContainsFunc(e.changes[to.path()], func(c change) bool { return c.added && !to.inOtherEnvironment(c.path) }) {
		return true, nil
	}
	if to.unit != ClusterUnit {
		return false, nil
	}
	// A new clusters/ENVIRONMENT.yaml looks like an edit of cluster.yaml, which it replaces.
	surfaces, _, err := s.verifier.history.comparedWith(s.endsOf(e))
	if err != nil {
		return false, err
	}
	return surfaces[0].hasOwnClusterFile() && slices.ContainsFunc(surfaces, func(at surface) bool { return !at.hasOwnClusterFile() }), nil
}

// endsOf returns the commit that an edit leads to, and the commits that it starts from.
func (s *step) endsOf(e *edit) (Hash, []Hash) {
	if e.commit == nil {
		return e.tagged, []Hash{e.base}
	}
	return e.commit.ID, s.parentsOf(e.commit)
}

// otherEnvironments stands for the files of other environments in a result of unapprovedSources.
const otherEnvironments = "env"

// takesFromOtherEnvironment reports whether an edit removes a file of another environment than the
// given one. A file that the edit adds to another folder under the same name does not count, because
// that is how a folder is renamed.
func (s *step) takesFromOtherEnvironment(e *edit, environment string) (bool, error) {
	at := site{environment: environment, declared: s.layout.declared}
	removed := make(map[string]int) // by path in the folder
	for folder, changes := range e.changes {
		for _, c := range changes {
			if at.inOtherEnvironment(c.path) {
				removed[strings.TrimPrefix(c.path, folder)] += count(c.now.id.IsZero()) - count(c.added)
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

// sourceKey identifies a result of unapprovedSources.
type sourceKey struct {
	edit        *edit
	environment string
}

// unapprovedSources returns the folders from which a commit removes files, and whose content in an
// environment was neither approved nor changed only by the commit's signer.
func (s *step) unapprovedSources(e *edit, environment string) ([]string, error) {
	key := sourceKey{e, environment}
	if sources, known := s.sources[key]; known {
		return sources, nil
	}
	var sources []string
	takes, err := s.takesFromOtherEnvironment(e, environment)
	if err != nil {
		return nil, err
	}
	if takes {
		sources = append(sources, otherEnvironments)
	}
	for _, path := range slices.Sorted(maps.Keys(e.changes)) {
		folder, deployed := strings.CutPrefix(path, deployDir+"/")
		if !deployed {
			continue
		}
		source := s.reader(s.layout.unitIn(unitOf(folder), environment))
		removes := func(c change) bool {
			return c.now.id.IsZero() && c.unit != "" && !source.site.inOtherEnvironment(c.path)
		}
		if !slices.ContainsFunc(e.changes[path], removes) {
			continue
		}
		approved, err := s.isApprovedSource(source, e)
		if err != nil {
			return nil, err
		}
		if !approved {
			sources = append(sources, path)
		}
	}
	if s.sources == nil {
		s.sources = make(map[sourceKey][]string)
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
		own := content == list.newest() && slices.ContainsFunc(list.commonSigners(), e.who.sameKey)
		if err != nil || content.tree.IsZero() || content != list.approved && !own {
			return false, err
		}
	}
	return len(before) > 0, nil
}

// movedKeys returns the keys that have approved the deployments from which the step removes files, as
// grounds without paths. A new deployment inherits them, so that a rename keeps it Suspect.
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
