package desired

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// CancelledEdits compares two revisions of a deployment's folder. It returns a warning for each added, changed or
// removed line that has no effect because a later file overrides it, and for each x-jaco-* key that a later file
// drops. It returns nil if a revision cannot be read. Only the options Environment and Legacy apply. See Compile
// for the other parameters.
func CancelledEdits(before, after fs.FS, name, prefix string, options Options) []Note {
	old, next := traceOverrides(before, name, prefix, options), traceOverrides(after, name, prefix, options)
	if old == nil || next == nil {
		return nil
	}
	oldContent, nextContent := old.contents(), next.contents()
	oldIDs := map[string]bool{}
	for key := range oldContent {
		oldIDs[key.id] = true
	}
	isFirstEnvironment := name == path.Base(prefix)
	var notes []Note
	for _, o := range next.overrides {
		was, existed := oldContent[o.loser.key()]
		isChanged := !existed || was != o.loser.content
		if name, isFile := strings.CutPrefix(o.loser.id, "/"); isFile && !existed { // the file was not replaced before
			data, err := readFile(before, name)
			isChanged = err != nil || fileContent(data) != o.loser.content
		}
		service := o.loser.serviceID()
		isAddedWithOverride := service != "" && !oldIDs[service] && !isFirstEnvironment
		if note, _ := o.extensionNote(); note.Warning {
			notes = append(notes, note)
		} else if o.changesValue() && isChanged && !isAddedWithOverride {
			advice := "make the change in that file"
			if !isFirstEnvironment { // the first environment may still need the change
				advice = "if " + options.Environment + " needs the change, repeat it in that file"
			}
			notes = append(notes, o.loser.notef(true, "this change has no effect, because %s overrides it; %s", o.winner.position(), advice))
		}
	}
	for _, o := range old.overrides {
		if _, kept := nextContent[o.loser.key()]; kept || o.winner.id != o.loser.id || o.winner.reset || o.loser.line == 0 {
			continue
		}
		if _, stillSet := nextContent[o.winner.key()]; stillSet {
			removed := definition{file: o.loser.file, field: o.loser.field}
			notes = append(notes, removed.notef(true, "its removal has no effect, because %s still sets it; remove it from that file too", o.winner.file))
		}
	}
	return (&report{file: prefix, notes: &notes}).sortedNotes()
}

// definitionKey identifies a definition across revisions.
type definitionKey struct{ file, id string }

func (d *definition) key() definitionKey { return definitionKey{d.file, d.id} }

// serviceID returns the id of the compose service that contains d, or "".
func (d *definition) serviceID() string {
	for ; d.parent != nil; d = d.parent {
		if d.parent.id == definitionID("services") {
			return d.id
		}
	}
	return ""
}

// contents returns the content of each definition.
func (t *overrideTrace) contents() map[definitionKey]string {
	contents := make(map[definitionKey]string, len(t.definitions))
	for _, d := range t.definitions {
		contents[d.key()] = d.content
	}
	return contents
}

// addLayers records the definitions of several files, of which the last definition of each setting wins.
func (t *overrideTrace) addLayers(definitions []*definition) {
	last := map[string]*definition{}
	for _, d := range definitions {
		last[d.id] = d
	}
	t.definitions = append(t.definitions, definitions...)
	for _, d := range definitions {
		if winner := last[d.id]; winner.file != d.file && !refersTo(winner.content, d.id) {
			t.overrides = append(t.overrides, override{d, winner})
		}
	}
}

// refersTo reports whether a value uses a variable, as in PATH=${PATH}:/opt.
func refersTo(text, variable string) bool {
	return strings.Contains(text, "$"+variable) || strings.Contains(text, "${"+variable)
}

// traceOverrides returns the definitions and overrides in all files of a deployment, or nil if it cannot be read.
func traceOverrides(fsys fs.FS, name, prefix string, options Options) *overrideTrace {
	c := newCompilation(fsys, name, prefix).in(options.Environment)
	c.legacy, c.rep.legacy, c.rep.trace.complete = options.Legacy, options.Legacy, true
	over, _, tree, err := c.read()
	if err != nil {
		return nil
	}
	f := layerFinder{c: c, variableFiles: []string{defaultEnvironment}, parsed: map[string][]definition{}}
	if over.environment != nil {
		f.variableFiles = nil
		for _, item := range listOf(over.environment).items {
			f.variableFiles = append(f.variableFiles, path.Clean(item.text))
		}
	}
	c.rep.trace.overrides = append(c.rep.trace.overrides, f.overriddenByOverlay(over)...)
	c.rep.trace.addLayers(f.overlayLayers())
	c.rep.trace.addLayers(f.replacedFiles())
	c.rep.trace.addLayers(f.variables("", f.variableFiles...))
	c.rep.trace.addLayers(f.variables("", ImagesFile))
	for _, service := range tree.child("services").entries {
		c.rep.trace.addLayers(f.serviceVariables(service))
	}
	for _, d := range c.rep.trace.definitions {
		d.content = c.expander.display(d.content) // the numbers of placeholders differ between revisions
	}
	for _, o := range c.rep.trace.overrides {
		o.winner.content = c.expander.display(o.winner.content)
	}
	return &c.rep.trace
}

// layerFinder lists the definitions that override each other outside of the merge of the compose files.
type layerFinder struct {
	c             *compilation
	variableFiles []string                // the files with the values for ${VAR}
	parsed        map[string][]definition // the variables of each env file, by real path
}

// overriddenByOverlay returns the settings of the compose files that jaco.yaml overrides.
func (f *layerFinder) overriddenByOverlay(over *overlay) (all []override) {
	winners := map[string]*value{} // by definition.id
	for _, s := range over.services {
		winners[definitionID("services", s.name, "deploy", "replicas")] = s.replicas
		winners[definitionID("services", s.name, "scale")] = s.replicas
		winners[definitionID("services", s.name, "deploy", "mode")] = s.placement
		winners[definitionID("services", s.name, "networks")] = s.networks
	}
	for _, d := range f.c.rep.trace.definitions {
		v := winners[d.id]
		isOverridden := v != nil && !d.group && v.text != d.content
		if networks := winners[d.parent.id]; networks != nil && networks.shape == list {
			v, isOverridden = networks, !slices.Contains(sortedTexts(networks), strings.TrimPrefix(d.id, d.parent.id+definitionID()))
		}
		if isOverridden {
			all = append(all, override{d, &definition{file: path.Join(f.c.prefix, over.origins[v]), line: v.line}})
		}
	}
	return all
}

// overlayLayers returns the settings of the shared jaco.yaml and of the environment's jaco.yaml.
func (f *layerFinder) overlayLayers() (all []*definition) {
	for _, layer := range f.c.fsys.layers(OverlayFile) {
		data, _ := readFile(f.c.fsys.folder, layer) // a missing file has no settings
		rep, o := f.c.layerReport(layer), &overlay{}
		tree := parseDocument(data, rep)
		if tree == nil {
			continue
		}
		o.read(tree, f.c.folder, rep)
		add := func(field string, line int, v *value) {
			all = append(all, &definition{id: field, field: field, file: rep.file, line: line, content: fmt.Sprint(v.plain())})
		}
		for _, e := range tree.entries {
			if e.key != "services" && e.key != "routes" {
				add(e.key, e.line, e.value)
			}
		}
		for i, route := range o.routes {
			add("routes["+route.Key()+"]", route.Line, tree.child("routes").items[i])
		}
		for _, service := range cmp.Or(tree.child("services"), &value{}).items {
			field := "services[" + cmp.Or(service.child("name"), &value{}).text + "]."
			for _, e := range service.entries {
				if e.key != "name" {
					add(field+e.key, e.line, e.value)
				}
			}
			if placement := service.get("placement"); placement != nil && service.get("hosts") == nil && layer != OverlayFile {
				add(field+"hosts", placement.line, placement.value) // an environment's placement also replaces the shared hosts
			}
		}
	}
	return all
}

// replacedFiles returns each shared file that a file of the environment replaces, followed by that file.
func (f *layerFinder) replacedFiles() (all []*definition) {
	for _, name := range slices.Sorted(maps.Keys(f.c.fsys.own)) {
		if isMerged := name == OverlayFile || len(f.c.envLayers(name)) > 1; isMerged {
			continue
		}
		for _, layer := range f.c.fsys.layers(name) {
			if data, err := readFile(f.c.fsys.folder, layer); err == nil {
				all = append(all, &definition{id: "/" + name, file: path.Join(f.c.prefix, layer), content: fileContent(data)})
			}
		}
	}
	return all
}

// fileContent returns the value of definition.content for a whole file.
func fileContent(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// variables returns the assignments in env files, in order of precedence. Each field starts with the given prefix.
func (f *layerFinder) variables(prefix string, names ...string) (all []*definition) {
	for _, name := range names {
		for _, layer := range f.c.envLayers(name) {
			if _, known := f.parsed[layer]; !known {
				data, _ := readFile(f.c.fsys.folder, layer) // a missing file has no variables
				f.parsed[layer] = assignments(path.Join(f.c.prefix, layer), string(data))
			}
			for _, d := range f.parsed[layer] {
				d.field = join(prefix, d.id)
				all = append(all, &d)
			}
		}
	}
	return all
}

// serviceVariables returns the variables of a service's env files, followed by its field environment.
func (f *layerFinder) serviceVariables(service entry) (all []*definition) {
	field := f.c.rep.originalField("services." + service.key + ".environment")
	interpolated := map[string]bool{} // the variables that also supply ${VAR}
	for _, item := range listOf(cmp.Or(service.value.child("env_file"), &value{})).items {
		name := path.Clean(f.c.resolvePath(item.line, cmp.Or(item.child("path"), item).text))
		if !isLocalPath(name) {
			continue
		}
		for _, d := range f.variables(field, name) {
			all = append(all, d)
			interpolated[d.id] = interpolated[d.id] || slices.Contains(f.variableFiles, name)
		}
	}
	for _, item := range keyValues(cmp.Or(service.value.child("environment"), &value{})).items {
		name, text, hasValue := strings.Cut(item.text, "=")
		if interpolated[name] && (!hasValue || strings.Contains(text, f.c.variables[name])) {
			text = "${" + name + "}" // the entry passes the file's value on
		}
		all = append(all, &definition{id: name, field: join(field, name), file: f.c.sourceOf(item.line).file, line: item.line & lineMask, content: text})
	}
	return all
}

// assignment matches NAME=VALUE in an env file. A quoted value may span lines.
var assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*[=:][ \t]*(?:"((?:[^"\\]|\\(?s:.))*)"|'([^']*)'|(.*))`)

// assignments returns the variables of an env file with their unexpanded values. It omits the metadata of SOPS.
func assignments(file, text string) (all []definition) {
	line, counted := 1, 0
	for _, at := range assignment.FindAllStringSubmatchIndex(text, -1) {
		line, counted = line+strings.Count(text[counted:at[0]], "\n"), at[0]
		name := text[at[2]:at[3]]
		if isEncrypted(file) && strings.HasPrefix(name, "sops_") {
			continue
		}
		unquoted, _, _ := strings.Cut(string(assignment.ExpandString(nil, "$4", text, at)), " #")
		content := string(assignment.ExpandString(nil, "$2$3", text, at)) + strings.TrimSpace(unquoted)
		all = append(all, definition{id: name, file: file, line: line, content: content})
	}
	return all
}
