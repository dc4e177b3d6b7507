package signing

import (
	"slices"
	"strings"
)

// site locates a unit in the repository: its folder, and the environment whose files and rules
// apply.
type site struct {
	unit        string
	folder      string   // the entry of deployments/; "" for cluster.yaml
	environment string   // one of the pinned environments, or "" if the cluster has none
	declared    []string // the environments of trust.yaml
	further     bool     // environment is not the cluster's first
	nameProblem blockKind
	// running is set if the unit has approved content without an environment. Such a unit stays on
	// the shared files while its folder has only other environments. Otherwise the signers of those
	// environments could turn it into a pending removal.
	running bool
	// named is set if approvals must name the environment.
	named bool

	// The remaining fields describe one commit, and are set by layout.locate.
	hasEnvironments bool       // the folder has env/NAME/ for a declared name
	overlay         bool       // the content has env/ENVIRONMENT/, or is clusters/ENVIRONMENT.yaml
	problem         blockCause // why the cluster cannot select an environment
}

// layout maps the entries of deployments/ to the units of one cluster.
type layout struct {
	history  *history
	pinned   []string
	declared []string
	units    map[string]unitState
}

// hasFurtherSuffix reports whether a name has the form of a unit in a further environment.
func hasFurtherSuffix(pinned []string, name string) bool {
	folder, _ := SplitUnitName(pinned, name)
	return folder != name
}

// runs reports whether the unit has approved content without an environment.
func (l layout) runs(unit string) bool {
	state := l.units[unit]
	return !state.tree.IsZero() && state.environment == ""
}

// site returns the site of a unit, without reading a commit.
func (l layout) site(unit string) site {
	at := site{unit: unit, environment: firstEnvironment(l.pinned), declared: l.declared, named: l.units[unit].environment != ""}
	if unit == ClusterUnit || unit == TrustUnit {
		return at
	}
	at.folder, at.running = folderOf(unit), l.runs(unit)
	if !at.running && hasFurtherSuffix(l.pinned, unit) {
		at.folder, at.environment = SplitUnitName(l.pinned, unit)
		at.further, at.named = true, true
	}
	if at.nameProblem = folderNameProblem(l.pinned, at.folder); at.nameProblem == notBlocked && at.further && len(unit) > maxDeploymentName {
		at.nameProblem = blockLongUnitName
	}
	return at
}

// folderNameProblem is like deploymentNameProblem, but also reserves the names of units in further
// environments.
func folderNameProblem(pinned []string, folder string) blockKind {
	problem := deploymentNameProblem(folder)
	if problem == notBlocked && hasFurtherSuffix(pinned, folder) {
		return blockEnvironmentName
	}
	return problem
}

// firstUnit returns the unit of an entry of deployments/ in the first environment. The parameter is
// the result of unitOf. An entry with the name of a unit in a further environment is identified by
// its path, so that it cannot affect that unit. The exception is a deployment that was approved
// before the cluster had the environment.
func (l layout) firstUnit(entry string) string {
	if hasFurtherSuffix(l.pinned, entry) && !l.runs(entry) {
		return deployDir + "/" + entry
	}
	return entry
}

// addUnits adds the units that an entry can have to the map "names". The entry is ClusterUnit or
// the result of unitOf.
func (l layout) addUnits(names map[string]bool, entry string) {
	names[l.firstUnit(entry)] = true
	if len(l.pinned) < 2 || folderNameProblem(l.pinned, entry) != notBlocked {
		return
	}
	for _, environment := range l.pinned[1:] {
		names[UnitName(l.pinned, entry, environment)] = true
	}
}

// addAllUnits calls addUnits for every entry of deployments/.
func (l layout) addAllUnits(names map[string]bool, s surface) error {
	entries, err := l.history.folders(s)
	for _, entry := range entries {
		l.addUnits(names, unitOf(plainName(entry.Name)))
	}
	return err
}

// locate returns the site and the content of a unit in a commit.
func (l layout) locate(s surface, unit string) (site, version, error) {
	at := l.site(unit)
	here, err := at.read(l.history, s)
	return at, here, err
}

// read returns the unit's content in a commit, and sets the fields that describe that commit. The
// content may have the wrong type, such as a symlink. It is zero if the unit is absent.
func (at *site) read(h *history, s surface) (version, error) {
	if at.unit == ClusterUnit {
		at.overlay = !s[surfaceOwnCluster].id.IsZero()
		at.named = at.named || at.overlay
		return s[surfaceCluster], nil
	}
	entry, err := h.entryVersion(s, at.folder)
	switch {
	case err != nil, at.further && entry.mode != ModeTree:
		return version{}, err
	case entry.mode != ModeTree, at.environment == "" && len(at.declared) == 0:
		return entry, nil
	}
	folders, err := environmentFolders(h.tree, entry.id)
	if fault := folderFault(err); fault.kind != notBlocked {
		at.problem = fault
		return entry, nil
	}
	if err != nil {
		return version{}, err
	}
	isDeclared := func(name string) bool { return slices.Contains(at.declared, name) }
	at.hasEnvironments = slices.ContainsFunc(folders, isDeclared)
	at.overlay = slices.Contains(folders, at.environment)
	at.named = at.named || at.hasEnvironments || at.overlay
	switch {
	case at.overlay:
		if !isDeclared(at.environment) { // the environment's rules are gone, so no rule may decide
			at.problem = blockCause{kind: blockUndeclared}
		}
		entry.id, err = withoutEnvironments(h.tree, entry.id, func(name string) bool { return name != at.environment }, h.computed)
	case at.further:
		entry = version{}
	case !at.hasEnvironments:
	case at.environment == "":
		at.problem = blockCause{kind: blockUnpinned}
	case at.running:
		entry.id, err = withoutEnvironments(h.tree, entry.id, isDeclared, h.computed)
	default:
		entry = version{}
	}
	return entry, err
}

// baseline returns the tree that the unit's content is compared with: normally the approved tree.
// When an ordinary folder of that tree becomes the environment's folder, its files change their
// meaning and count as new.
func (at site) baseline(h *history, approved Hash) (Hash, error) {
	if !at.running || !at.overlay {
		return approved, nil
	}
	return withoutEnvironments(h.tree, approved, func(name string) bool { return name == at.environment }, h.computed)
}

// origin returns the values of Unit.Folder and Unit.Environment for the content that was read.
func (at site) origin() (folder, environment string) {
	if !at.overlay {
		return "", ""
	}
	return at.folder, at.environment
}

// shortName returns the unit's name in a tag, without the environment.
func (at site) shortName() string {
	if at.further {
		return at.folder
	}
	return at.unit
}

// scope returns the name under which signers approve the unit. The name with the environment is
// valid for a folder without environments too.
func (at site) scope() string {
	if at.unit == TrustUnit {
		return at.unit
	}
	return QualifiedName(at.shortName(), at.environment)
}

// scopes returns every name under which an approval applies to the unit. The name "all" covers every
// deployment, but not cluster.yaml or the trust policy.
func (at site) scopes() []string {
	names := []string{at.shortName()}
	if at.unit != ClusterUnit && at.unit != TrustUnit {
		names = append(names, allUnits)
	}
	var scopes []string
	for _, name := range names {
		if !at.named {
			scopes = append(scopes, name)
		}
		if at.environment != "" && at.unit != TrustUnit {
			scopes = append(scopes, QualifiedName(name, at.environment))
		}
	}
	return scopes
}

// inScope reports whether an approval for scope applies to the unit.
func (at site) inScope(scope string) bool { return slices.Contains(at.scopes(), scope) }

// isNamedBy is like inScope, but excludes the scope "all".
func (at site) isNamedBy(scope string) bool {
	return scope == at.scope() || !at.named && scope == at.unit
}

// environmentOfPath returns the name of the folder of env/ that contains a path of a deployment, or
// "" for a shared file.
func environmentOfPath(path string) string {
	parts := strings.SplitN(path, "/", 5)
	if len(parts) < 5 || parts[0] != deployDir || parts[2] != EnvironmentsDir {
		return ""
	}
	return parts[3]
}

// exportTree adds a unit's tree to "to" if it was computed, together with its computed env/.
func (h *history) exportTree(tree Hash, to Objects) Objects {
	object, found := h.computed[tree]
	if !found {
		return to
	}
	if to == nil {
		to = Objects{}
	}
	to[tree] = object
	entries, _ := DecodeTree(object.Data) // addTree encoded valid entries
	for _, e := range entries {
		if inner, found := h.computed[e.ID]; found && isEnvironmentsDir(e) {
			to[e.ID] = inner
		}
	}
	return to
}

// path returns the path of the unit's folder, or cluster.yaml.
func (at site) path() string {
	if at.unit == ClusterUnit {
		return clusterFile
	}
	return deployDir + "/" + at.folder
}

// isInvalid reports whether the unit's name prevents any approval. If a new environment has reserved
// the name of a running deployment, the deployment stays until its removal is approved.
func (at site) isInvalid() bool {
	return at.nameProblem != notBlocked && (at.nameProblem != blockEnvironmentName || !at.running)
}
