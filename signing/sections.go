package signing

import (
	"crypto/sha256"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
)

// sectionPrefix starts the path of a guarded section: a top-level section of cluster.yaml that is
// approved like a separate file, under the path "cluster.yaml#NAME". The path patterns in
// trust.yaml never match these paths. A guarded section needs the root threshold, unless
// cluster_sections in trust.yaml delegates the section to other signers.
const sectionPrefix = clusterFile + "#"

// SectionReader returns a digest of each top-level section of a cluster.yaml. It must use the same
// parser as the code that acts on the file.
type SectionReader func(data []byte) (map[string][sha256.Size]byte, error)

// RuleSections lists the sections of cluster.yaml that the trust.yaml rule for that file covers.
// Every other section is guarded (approved separately), including sections that this version of
// JACO does not know. Never extend the list: that would widen existing delegations and change the
// verdict on accepted commits.
func RuleSections() []string {
	return []string{"dashboard", "ingress", "networks", "nodes", "notifications", "prune", "rebalance", "registries", "sync"}
}

// GuardedSections lists the sections of cluster.yaml that cluster_sections in trust.yaml can delegate.
// Never extend the list: a file with a syntax error counts as a change to each listed section, so
// that would change the verdict on accepted commits.
func GuardedSections() []string { return []string{"backup", "upgrade"} }

// KnownGuardedSections lists all guarded sections that this version of JACO reads. Only the root
// signers can approve a section that is not also in GuardedSections.
func KnownGuardedSections() []string {
	return append(GuardedSections(), "metrics", "oidc", "reschedule", "shared_paths")
}

// SectionPath returns the path under which a guarded section of cluster.yaml is approved.
func SectionPath(name string) string { return sectionPrefix + url.PathEscape(name) }

func isSectionPath(path string) bool { return strings.HasPrefix(path, sectionPrefix) }

// defaultsToRoot reports whether the root signers approve the path when no rule applies to it.
func defaultsToRoot(path string) bool { return path == clusterFile || isSectionPath(path) }

// Guards reports whether RulesSections applies under the policy t, so that the guarded sections of
// cluster.yaml need separate approval. A trust.yaml with cluster_sections enables RulesSections
// regardless of Options.Rules. That cannot change the verdict on an older history, because older
// JACO versions refuse the field.
func (o Options) Guards(t *Trust) bool {
	return o.Sections != nil && (o.Rules.ruleSet().guardsSections || t.sections != nil)
}

// RuleExceedsRoot reports whether the rule for cluster.yaml accepts approvals that would not be
// enough for a guarded section.
func (t *Trust) RuleExceedsRoot() bool {
	return slices.ContainsFunc(GuardedSections(), t.RuleExceedsSection)
}

// RuleExceedsSection reports whether the rule for cluster.yaml accepts approvals that would not be
// enough for the guarded section of that name.
func (t *Trust) RuleExceedsSection(name string) bool { return t.ruleExceeds(SectionPath(name)) }

// ruleExceeds reports whether some approvals would be enough for cluster.yaml, but not for the
// guarded section with the given path.
func (t *Trust) ruleExceeds(section string) bool {
	return t.needed(clusterFile) < t.needed(section) || slices.ContainsFunc(t.Signers, func(s Signer) bool {
		return t.mayApprove(clusterFile, s.Name) && !t.mayApprove(section, s.Name)
	})
}

// clusterSections is one parsed version of cluster.yaml.
type clusterSections struct {
	blob    Hash
	problem string             // the parse error, if any
	guarded map[string]version // by path
	others  map[string][sha256.Size]byte
}

// at returns the content of a guarded section, or zero if the section is absent. If the file cannot
// be parsed, the whole file counts as the content of every section.
func (c *clusterSections) at(path string) version {
	if c.problem != "" {
		return version{mode: ModeFile, id: c.blob}
	}
	return c.guarded[path]
}

// changedFrom returns the paths of the guarded sections that differ between the files, sorted.
func (c *clusterSections) changedFrom(before *clusterSections) []string {
	paths := slices.AppendSeq(slices.Collect(maps.Keys(c.guarded)), maps.Keys(before.guarded))
	for _, name := range GuardedSections() {
		paths = append(paths, SectionPath(name))
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return c.at(path) == before.at(path) })
}

// sectionsOf parses a blob of cluster.yaml. The zero hash is an empty file. An oversized file
// counts as a file that cannot be parsed.
func (h *history) sectionsOf(blob Hash, read SectionReader) (*clusterSections, error) {
	if c := h.sections[blob]; c != nil {
		return c, nil
	}
	c := &clusterSections{blob: blob, guarded: map[string]version{}, others: map[string][sha256.Size]byte{}}
	if blob.IsZero() {
		return c, nil
	}
	data, err := ReadObject(h.src, blob, BlobObject)
	if errors.Is(err, ErrOversized) {
		c.problem = clusterFile + ": the file is larger than 16 MiB" // stored in Blocked.Reason
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	digests, err := read(data)
	if err != nil {
		c.problem = err.Error()
	}
	for name, digest := range digests {
		if slices.Contains(RuleSections(), name) {
			c.others[name] = digest
		} else {
			c.guarded[SectionPath(name)] = version{mode: ModeFile, id: Hash(digest[:len(Hash{})])}
		}
	}
	if len(h.sections) >= maxCachedSections {
		clear(h.sections)
	}
	h.sections[blob] = c
	return c, nil
}

// maxCachedSections bounds the parsed versions of cluster.yaml that one verification keeps.
const maxCachedSections = 64

// eachClusterDifference compares a version of cluster.yaml with the approved version, and calls
// visit for each guarded section that differs. It also calls visit for the path cluster.yaml,
// except when the differences are confined to guarded sections. If the new file cannot be parsed,
// the result "fault" holds the parse error.
func (h *history) eachClusterDifference(read SectionReader, approved Hash, here version,
	visit func(path string, now version) error) (fault blockCause, err error) {
	if here = here.deployable(ClusterUnit); here.id == approved {
		return blockCause{}, nil
	}
	before, err := h.sectionsOf(approved, read)
	if err != nil {
		return blockCause{}, err
	}
	after, err := h.sectionsOf(here.id, read)
	if err != nil {
		return blockCause{}, err
	}
	changed := after.changedFrom(before)
	bothValid := before.problem == "" && after.problem == ""
	onlySectionsDiffer := bothValid && len(changed) > 0 && maps.Equal(before.others, after.others)
	if !onlySectionsDiffer {
		if err := visit(clusterFile, here); err != nil {
			return blockCause{}, err
		}
	}
	for _, path := range changed {
		if err := visit(path, after.at(path)); err != nil {
			return blockCause{}, err
		}
	}
	if after.problem != "" {
		fault = blockCause{kind: blockInvalidYAML, detail: after.problem}
	}
	return fault, nil
}

// addSectionGrounds converts the approval state of cluster.yaml to RulesSections; see
// withSectionGrounds. It does nothing unless RulesSections applies under the given policy.
func (rv *rangeVerifier) addSectionGrounds(next *Trust) error {
	state, found := rv.units[ClusterUnit]
	if !found || !rv.opts.Guards(next) {
		return nil
	}
	state, err := rv.history.withSectionGrounds(rv.opts.Sections, rv.trust.In(firstEnvironment(rv.environments)), state)
	rv.units[ClusterUnit] = state
	return err
}

// withSectionGrounds adds a Ground (a record of a path's approvers) for each guarded section that
// was approved as part of the whole file, under RulesWholeFile.
//
// The section inherits the file's approvals if two conditions hold. The rule for the file must be
// at least as strict as the rule for the section, and the approvals must meet the section's
// threshold. Otherwise the section's author is unknown, and its Ground has no signers.
func (h *history) withSectionGrounds(read SectionReader, trust *Trust, state unitState) (unitState, error) {
	file, err := h.sectionsOf(state.tree, read)
	if err != nil {
		return state, err
	}
	approvals, at := state.signers, state.at
	if g := groundOf(state.grounds, clusterFile); g != nil {
		approvals, at = state.approvalsOf(*g)
	}
	for _, path := range slices.Sorted(maps.Keys(file.guarded)) {
		if groundOf(state.grounds, path) != nil {
			continue
		}
		g := Ground{Paths: []string{path}}
		if !trust.ruleExceeds(path) && len(signerNames(trust.validApprovals(path, approvals))) >= trust.needed(path) {
			g.Signers, g.Approvals, g.At = signerNames(approvals), approvals, at
		}
		state.grounds = append(slices.Clip(state.grounds), g)
	}
	return state, nil
}

// needsReapproval reports whether d edits a guarded section whose accepted content lacks approvals
// or was approved with a compromised key. An edit leaves the section's other lines in place, so it
// does not clear that condition. Only reapproving or removing the section does.
func (t *Trust) needsReapproval(state unitState, d difference) bool {
	if !isSectionPath(d.path) || d.now.id.IsZero() {
		return false
	}
	g := groundOf(state.grounds, d.path)
	return g != nil && (len(g.Signers) == 0 || t.anyCompromised(state.approvalsOf(*g)))
}

// LacksApproval reports whether a guarded section was accepted under RulesWholeFile without the
// approvals that it needs now, and has not been reapproved since.
func (u Unit) LacksApproval(section string) bool {
	g := groundOf(u.Grounds, SectionPath(section))
	return g != nil && len(g.Signers) == 0
}

// groundOf returns the Ground of a path, or nil.
func groundOf(grounds []Ground, path string) *Ground {
	for i := range grounds {
		if slices.Contains(grounds[i].Paths, path) {
			return &grounds[i]
		}
	}
	return nil
}

// approvalsOf returns the approvals that a Ground of the unit refers to, and the time at which they
// were accepted.
func (u *unitState) approvalsOf(g Ground) ([]Approval, time.Time) {
	if len(g.Approvals) > 0 {
		return g.Approvals, g.At
	}
	return approvalsOf(u.signers, g.Signers), u.at
}

// sectionChanges compares versions of cluster.yaml. It returns the guarded sections of the first
// version for which "settled" returns false. It also returns the path cluster.yaml, without a
// version, except when the changes are confined to guarded sections.
func (h *history) sectionChanges(read SectionReader, blobs []version, settled func([]version) bool) ([]change, error) {
	if settled(blobs) {
		return nil, nil
	}
	files := make([]*clusterSections, len(blobs))
	var paths []string
	other := false
	for i, blob := range blobs {
		var err error
		if files[i], err = h.sectionsOf(blob.id, read); err != nil {
			return nil, err
		}
		paths = append(paths, files[0].changedFrom(files[i])...)
		other = other || files[i].problem != "" || !maps.Equal(files[0].others, files[i].others)
	}
	slices.Sort(paths)
	var changes []change
	for _, path := range slices.Compact(paths) {
		versions := make([]version, len(files))
		for i, file := range files {
			versions[i] = file.at(path)
		}
		if !settled(versions) {
			changes = append(changes, change{path: path, now: versions[0]})
		}
	}
	if other || len(changes) == 0 {
		changes = append(changes, change{path: clusterFile})
	}
	return changes, nil
}
