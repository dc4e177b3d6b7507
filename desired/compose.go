package desired

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// As in Docker Compose, a deployment may consist of several compose files. jaco.yaml lists them,
// and each may refer to others with include and extends. They are merged into one tree in which
// every value keeps its file and line.

// source describes one compose file that was read.
type source struct {
	file      string            // path inside the repository
	directory string            // base of its relative paths, relative to the folder
	variables map[string]string // values for its ${VAR} references
	override  bool              // see compilation.isOverrideFile
}

// An encoded line number also identifies its compose file, similar to a go/token.Pos: the upper
// bits hold the file's index in report.sources. The first file has index 0, so its line numbers are
// unchanged.
const (
	lineBits = 21 // enough for a file of MaxFileBytes lines
	lineMask = 1<<lineBits - 1
)

// splitLine splits an encoded line number into the file and the line within that file.
func (r *report) splitLine(line int) (file string, plain int) {
	if i := line >> lineBits; i > 0 {
		return (*r.sources)[i].file, line & lineMask
	}
	return r.file, line
}

// sourceOf returns the compose file that an encoded line number belongs to.
func (c *compilation) sourceOf(line int) *source { return &(*c.rep.sources)[line>>lineBits] }

// resolvePath converts a relative path that is written on the given line to a path relative to the
// deployment's folder.
func (c *compilation) resolvePath(line int, name string) string {
	directory := c.sourceOf(line).directory
	if directory == "." || name == "" || path.IsAbs(name) {
		return name
	}
	return path.Join(directory, name)
}

// composer merges compose files into one tree.
type composer struct {
	*compilation
	table  *fieldTable
	check  checker
	copied int // YAML nodes copied for extends
	// found holds each service's problems and notes. They are reported only if the service is
	// deployed.
	found map[*value]*findings
}

// findings are the problems and notes that the checker found in one service.
type findings struct {
	problems Problems
	notes    []Note
	broken   bool
}

// project is a group of compose files that share variables and a base directory. Each entry of
// include is a separate project.
type project struct {
	directory string
	variables map[string]string
	bases     map[string]*value // services of the files that extends refers to, by file
	via       []string          // the chain of including files
}

// readCompose reads, merges and validates the compose files, and returns a YAML tree that contains
// only the fields that JACO supports. It returns nil if a problem prevents further checks.
func (c *compilation) readCompose(names []string, over *overlay) *value {
	table := newFieldTable()
	m := &composer{compilation: c, table: table, found: map[*value]*findings{}, check: checker{table: table, casts: casts(), expander: c.expander, legacy: c.legacy, unset: c.unset}}
	tree := m.project(names, project{directory: ".", variables: c.variables})
	if tree == nil || !c.budget.spendTree(tree, textCost) {
		return nil
	}
	rep := c.fileReport(names[0])
	m.noteOverriddenExtensions(tree)
	removeReset(tree)
	services := tree.child("services")
	if services != nil && services.shape == mapping {
		m.dropInactive(services, over, rep)
	}
	if services == nil || services.shape == mapping && len(services.entries) == 0 {
		rep.addf(locate(tree, []string{"services"}).line, "services", "no services")
		return nil
	}
	if n := len(services.entries); n > MaxServices {
		rep.addf(services.line, "services", "%d services, more than the limit of %d", n, MaxServices)
		return nil
	}
	if c.skipValidation {
		return tree
	}
	m.reportFindings(services, rep)
	for _, e := range services.entries {
		m.merger(rep).removeRedefined(e.value, "services."+e.key)
	}
	before := len(*rep.problems)
	if c.refuseMisplacedSecrets(tree, rep); len(*rep.problems) > before {
		return nil
	}
	c.triggers = validateWithJobs(tree, rep)
	if len(*rep.problems) > before || m.check.broken {
		return nil
	}
	return tree
}

// reportFindings reports the problems and notes that were collected for the deployed services. It
// also removes the build field from each service, and refuses a service that has a build field but
// no image.
func (m *composer) reportFindings(services *value, rep *report) {
	for _, e := range services.entries {
		if found := m.found[e.value]; found != nil {
			*rep.problems = append(*rep.problems, found.problems...)
			*rep.notes = append(*rep.notes, found.notes...)
			m.check.broken = m.check.broken || found.broken
		}
		build, field := e.value.remove("build"), join("services."+e.key, "build")
		switch image := e.value.child("image"); {
		case build == nil:
		case image == nil:
			rep.addf(build.line, field, "%s", refused(notPlanned, "images are pulled, never built; push the image and name it with `image`"))
		default:
			rep.warnf(build.line, field, "ignored: nodes pull %s, and never build it; push your build under that name, and set `build: !reset null` to confirm",
				quoted(image.text))
		}
	}
}

// project reads and merges compose files, with their includes. Later files override earlier files.
func (m *composer) project(names []string, p project) *value {
	p.bases = map[string]*value{}
	p.via = append(slices.Clone(p.via), names[0])
	var all *value
	for _, name := range names {
		tree := m.read(name, p.directory, p.variables)
		if tree == nil {
			return nil
		}
		if included := tree.remove("include"); included != nil && !m.include(tree, included.value, p) {
			m.check.broken = true // the missing definitions would only cause follow-up problems
		}
		if services := tree.child("services"); services != nil && services.shape == mapping {
			for _, e := range services.entries {
				m.extend(services, serviceName{name: e.key}, p, nil)
			}
		}
		if isIncluded := len(p.via) > 1; isIncluded || len(names) > 1 || m.rep.trace.complete {
			m.rep.trace.definitions = append(m.rep.trace.definitions, m.outline(tree)...)
		}
		if all == nil {
			all = tree
			continue
		}
		if !m.budget.spendTree(all, 1) || !m.budget.spendTree(tree, 1) {
			return nil
		}
		m.earlierBackups.record(all)
		all = m.merge(all, tree, m.fileReport(name))
	}
	return all
}

// read reads one compose file and removes the fields that JACO ignores or refuses. If section names
// are given, it keeps only those top-level sections.
func (m *composer) read(name, directory string, variables map[string]string, sections ...string) *value {
	rep := m.fileReport(name)
	if len(*rep.sources) == MaxComposeFiles {
		rep.addf(0, "", "more than the limit of %d compose files, counting a file each time it is included", MaxComposeFiles)
		return nil
	}
	data, err := readFile(m.fsys, name)
	if err != nil {
		rep.addf(0, "", "%s", readError(err))
		return nil
	}
	tree := parseComposeFile(data, rep)
	if tree == nil {
		return nil
	}
	if len(sections) > 0 {
		tree.entries = slices.DeleteFunc(tree.entries, func(e entry) bool { return !slices.Contains(sections, e.key) })
	}
	m.check.find = func(name string) (string, bool) { v, ok := variables[name]; return v, ok }
	if project := tree.child("name"); project != nil && slices.Contains(m.listed, name) && !m.skipValidation {
		if text, _, _ := new(expander).expand(project.text, m.check.find); objectName.MatchString(text) {
			m.projectName = text
		}
	}
	tree.shiftLines(len(*rep.sources) << lineBits)
	*rep.sources = append(*rep.sources, source{file: rep.file, directory: directory, variables: variables})
	m.check.rep = rep
	m.check.service = m.checkService
	m.check.walk(tree, "", "")
	override := m.isOverrideFile(name)
	(*rep.sources)[len(*rep.sources)-1].override = override
	if !override && !slices.Contains(composeFiles(), name) {
		m.refuseTakeOvers(tree, rep)
	}
	m.adoptJobs(tree, rep)
	return tree
}

// checkService walks one service and stores the findings in m.found.
func (m *composer) checkService(v *value, path, name string) {
	outer, broken := m.check.rep, m.check.broken
	found := &findings{}
	m.check.rep, m.check.broken = outer.withLists(&found.problems, &found.notes), false
	m.applyImageTag(v)
	m.check.walk(v, path, name)
	found.broken = m.check.broken
	m.check.rep, m.check.broken = outer, broken
	m.found[v] = found
}

// refuseTakeOvers refuses x-jaco-from, which takes over another volume's data. It is called for
// every shared compose file that does not have one of the default names (see composeFiles). A takeover
// is authorized by the approvers of the default compose file, and other files may have different
// approvers. An environment's file may have the line, because it could replace the default file anyway.
// Any file may name a host path, because a privilege authorizes that.
func (m *composer) refuseTakeOvers(tree *value, rep *report) {
	volumes := tree.child("volumes")
	if volumes == nil {
		return
	}
	for _, e := range volumes.entries {
		if from := e.value.get("x-jaco-from"); from != nil && !path.IsAbs(from.value.text) {
			rep.addf(from.line, "volumes."+e.key+".x-jaco-from", "must be in %s itself, because the approvers of that file must approve the takeover", composeFiles()[0])
		}
	}
}

// include merges the projects of an include section into the including file, whose own definitions
// take precedence. It reports whether all projects could be read.
func (m *composer) include(into, items *value, p project) bool {
	rep := m.fileReport(p.via[len(p.via)-1])
	all := true
	for i, item := range listOf(items).items {
		tree := m.readInclude(item, fmt.Sprintf("include[%d]", i), p, rep)
		if tree == nil || !m.budget.spendTree(into, 1) || !m.budget.spendTree(tree, 1) {
			all = false
			continue
		}
		m.importAll(into, tree, rep)
	}
	return all
}

// readInclude reads one entry of an include section. It returns nil if the entry is invalid.
func (m *composer) readInclude(item *value, name string, p project, rep *report) *value {
	files := &value{shape: list, items: []*value{item}}
	if item.shape == mapping {
		named := item.child("path")
		if named == nil {
			rep.addf(item.line, name, "a path is missing")
			return nil
		}
		files = listOf(named)
	}
	names, ok := m.resolveFiles(files, name, rep)
	if !ok || len(names) == 0 {
		return nil
	}
	if slices.Contains(p.via, names[0]) {
		rep.addf(item.line, name, "the file includes itself: %s", quoted(strings.Join(append(slices.Clone(p.via), names[0]), " → ")))
		return nil
	}
	next := project{directory: path.Dir(names[0]), via: p.via}
	if named := item.child("project_directory"); named != nil {
		directory := m.resolvePath(named.line, named.text)
		if !m.checkInsideFolder(directory, named.line, name+".project_directory", rep) {
			return nil
		}
		next.directory = path.Clean(directory)
	}
	if next.variables, ok = m.includedVariables(item, name, p, next.directory, rep); !ok {
		return nil
	}
	return m.project(names, next)
}

// resolveFiles resolves a list of file names, and checks that each file exists in the folder.
func (m *composer) resolveFiles(files *value, name string, rep *report) (names []string, ok bool) {
	for _, file := range files.items {
		if strings.Contains(file.text, "://") || strings.HasPrefix(file.text, "oci:") {
			rep.addf(file.line, name, "%s", refused(notPlanned, "files outside of the deployment's folder are never read; copy the file into it"))
			return nil, false
		}
		found := m.resolvePath(file.line, file.text)
		if !m.checkInsideFolder(found, file.line, name, rep) {
			return nil, false
		}
		if !m.exists(path.Clean(found)) {
			rep.addf(file.line, name, "%s: no such file", quoted(found))
			return nil, false
		}
		names = append(names, path.Clean(found))
	}
	return names, true
}

// includedVariables returns the ${VAR} values for an included project. They are read from the env
// files that the include entry lists. Without such a list, they are read from .env in the included
// project's directory. The including project's variables take precedence.
func (m *composer) includedVariables(item *value, name string, p project, directory string, rep *report) (map[string]string, bool) {
	files := []string{path.Join(directory, defaultEnvironment)}
	if named := item.child("env_file"); named != nil {
		var ok bool
		if files, ok = m.resolveFiles(listOf(named), name+".env_file", rep); !ok {
			return nil, false
		}
	} else if directory == p.directory || !m.exists(files[0]) {
		return p.variables, true
	}
	if !m.budget.spend(len(p.variables), variableCost) {
		return nil, false
	}
	all := map[string]string{}
	for _, file := range files {
		values, err := m.readEnv(file, envSource{before: all, outer: func(name string) (string, bool) { v, ok := p.variables[name]; return v, ok }})
		if err != nil {
			m.fileReport(file).addf(0, "", "%s", readError(err))
			return nil, false
		}
		maps.Copy(all, values)
	}
	maps.Copy(all, p.variables)
	return all, true
}

// importAll adds the definitions of an included project. If the including file defines the same
// name, its fields override the included fields.
func (m *composer) importAll(into, from *value, rep *report) {
	for _, section := range from.entries {
		if section.value.shape != mapping {
			continue
		}
		own := into.get(section.key)
		if own == nil {
			into.entries = append(into.entries, section)
			continue
		}
		if own.value.shape != mapping { // schema validation reports this
			continue
		}
		for _, e := range section.value.entries {
			said := own.value.get(e.key)
			switch {
			case said == nil:
				own.value.entries = append(own.value.entries, e)
			case contentKey(said.value) != contentKey(e.value):
				said.value = m.mergeEntry(e.value, said.value, section.key, e.key, rep)
			}
		}
	}
}

// merge merges the trees of two files. The later file takes precedence.
func (m *composer) merge(earlier, later *value, rep *report) *value {
	for _, section := range later.entries {
		before := earlier.get(section.key)
		switch {
		case before == nil:
			earlier.entries = append(earlier.entries, section)
		case before.value.shape != mapping || section.value.shape != mapping:
			before.value = m.merger(rep).merge(before.value, section.value, section.key, section.key)
		default:
			for _, e := range section.value.entries {
				if said := before.value.get(e.key); said != nil {
					said.value, said.line = m.mergeEntry(said.value, e.value, section.key, e.key, rep), e.line
				} else {
					before.value.entries = append(before.value.entries, e)
				}
			}
		}
	}
	return earlier
}

func (m *composer) merger(rep *report) *merger {
	return &merger{
		table: m.table, rep: rep, legacy: m.legacy, targets: m.targets,
		directory: func(line int) string { return m.sourceOf(line).directory },
		variables: func(line int) map[string]string { return m.sourceOf(line).variables },
	}
}

// mergeEntry merges two definitions of a service, network, volume, secret or config. A merged
// service inherits the problems and notes of both definitions.
func (m *composer) mergeEntry(earlier, later *value, section, name string, rep *report) *value {
	if section != "services" {
		return m.merger(rep).merge(earlier, later, section+".*", join(section, name))
	}
	both := &findings{}
	for _, v := range []*value{earlier, later} {
		if found := m.found[v]; found != nil && !m.skipValidation && m.budget.spend(len(found.problems)+len(found.notes), variableCost) {
			both.problems = append(both.problems, found.problems...)
			both.notes = append(both.notes, found.notes...)
			both.broken = both.broken || found.broken
		}
	}
	before := len(both.problems)
	merged := m.merger(rep.withLists(&both.problems, &both.notes)).merge(earlier, later, "services.*", join(section, name))
	both.broken = both.broken || len(both.problems) > before
	m.found[merged] = both
	return merged
}

// serviceName identifies a service in a compose file. The field file is "" for the current file.
type serviceName struct{ file, name string }

// extend resolves a service's extends field and returns the merged service. The parameter chain
// lists the services that are already being resolved. If s is in that list, the services form a
// cycle and extend returns nil.
func (m *composer) extend(services *value, s serviceName, p project, chain []serviceName) *value {
	if slices.Contains(chain, s) {
		return nil
	}
	e := services.get(s.name)
	extends := e.value.remove("extends")
	if extends == nil || !m.budget.spend(len(chain), visitCost) {
		return e.value
	}
	found, at := m.found[e.value], "services."+s.name+".extends"
	rep := m.fileReport(p.via[len(p.via)-1]).withLists(&found.problems, &found.notes)
	before := len(found.problems)
	defer func() { found.broken = found.broken || len(found.problems) > before }()
	from, base, line := m.findBase(services, s, extends.value, p, at, rep)
	if from == nil {
		return e.value
	}
	v := m.extend(from, base, p, append(slices.Clone(chain), s))
	if v == nil {
		rep.addf(line, at, "services extend each other")
		return e.value
	}
	if !m.budget.spendTree(v, 1) || !m.budget.spendTree(e.value, 1) {
		return e.value
	}
	copied := v.copy(&m.copied)
	if m.copied > MaxNodes {
		rep.addf(line, at, "more than the limit of %d YAML nodes, counting a service each time it is extended", MaxNodes)
		return e.value
	}
	if m.rep.trace.complete && s.file == "" {
		m.rep.trace.definitions = append(m.rep.trace.definitions, m.outline(nest("services", nest(s.name, copied)))...)
	}
	m.found[copied] = m.found[v]
	e.value = m.mergeEntry(copied, e.value, "services", s.name, rep)
	return e.value
}

// findBase looks up the service that an extends field refers to. It returns the services section
// that contains that service, the service's name, and the line of the reference. If the lookup
// fails, it reports a problem and returns a nil section.
func (m *composer) findBase(services *value, s serviceName, extends *value, p project, at string, rep *report) (from *value, base serviceName, line int) {
	named := extends
	if extends.shape == mapping {
		if named = extends.child("service"); named == nil {
			rep.addf(extends.line, at, "a service is missing")
			return nil, base, 0
		}
	}
	base, from = serviceName{s.file, named.text}, services
	if file := extends.child("file"); file != nil {
		names, ok := m.resolveFiles(listOf(file), at+".file", rep)
		if !ok || len(names) == 0 {
			return nil, base, 0
		}
		base.file = names[0]
		if from = p.bases[base.file]; from == nil {
			from = m.readBases(base.file, p)
			p.bases[base.file] = from
		}
	}
	if from.get(base.name) == nil {
		rep.addf(named.line, at, "there is no service %s in %s", quoted(base.name), cmp.Or(base.file, "this file"))
		return nil, base, 0
	}
	return from, base, named.line
}

// readBases returns the services section of a file that an extends field refers to. The rest of the
// file is ignored.
func (m *composer) readBases(file string, p project) *value {
	if services := m.read(file, path.Dir(file), p.variables, "services").child("services"); services != nil && services.shape == mapping {
		return services
	}
	return &value{shape: mapping}
}

// removeReset removes all values that are tagged !reset.
func removeReset(v *value) {
	v.entries = slices.DeleteFunc(v.entries, func(e entry) bool { return e.value.tag == resetTag })
	v.items = slices.DeleteFunc(v.items, func(item *value) bool { return item.tag == resetTag })
	for _, e := range v.entries {
		removeReset(e.value)
	}
	for _, item := range v.items {
		removeReset(item)
	}
}
