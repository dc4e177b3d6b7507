package desired

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
)

// This file finds the settings of a compose file that a later file overrides. It compares each file with the
// merged result, so it does not repeat the merge rules.

// extensionPrefix starts the compose keys that JACO adds.
const extensionPrefix = "x-jaco-"

// definition is one setting as one file writes it.
type definition struct {
	id      string // equal for the definitions of one setting in all files
	field   string // the name in messages; it contains no value
	file    string // path inside the repository
	line    int
	content string
	group   bool // a mapping or list whose children are separate definitions
	empty   bool // a group without children
	reset   bool // tagged !reset
	parent  *definition
	// extension is the enclosing x-jaco-* key, which may be the definition itself, or nil.
	extension *definition
}

// definitionID returns the id of the setting of a compose file that the given keys lead to.
func definitionID(keys ...string) string { return "\n" + strings.Join(keys, "\n") }

// position returns "file:line", or only the file if the definition is a whole file.
func (d *definition) position() string {
	if d.line == 0 {
		return d.file
	}
	return fmt.Sprintf("%s:%d", d.file, d.line)
}

// notef returns a note at the definition's position.
func (d *definition) notef(warning bool, text string, args ...any) Note {
	return Note{File: sanitize(d.file), Line: d.line, Field: sanitize(d.field), Message: sanitize(fmt.Sprintf(text, args...)), Warning: warning}
}

// override is a definition that lost against a definition of a later file. The winner defines the same setting,
// or replaces a mapping or list around it.
type override struct{ loser, winner *definition }

// changesValue reports whether the setting in force differs from the loser.
func (o override) changesValue() bool {
	return o.winner.reset != o.loser.reset || o.winner.id != o.loser.id || o.winner.content != o.loser.content
}

// mountsOtherData reports whether the loser is a key of a mount, and the winner is another mount at the same target.
func (o override) mountsOtherData() bool {
	mount := o.loser.extension.parent
	return mount.id == o.winner.id && mount.content != "" && mount.content != o.winner.content
}

// extensionNote returns the note about an overridden x-jaco-* key, or false if the override needs none. The note
// is a warning if the later file drops the key without naming it.
func (o override) extensionNote() (Note, bool) {
	loser, winner := o.loser, o.winner
	switch {
	case loser.extension == nil || loser.reset || !o.changesValue():
		return Note{}, false
	case !winner.reset && winner.extension == nil:
		const dropped = "has no effect, because %s replaces %s; move the key to that file"
		return loser.notef(true, dropped, winner.position(), winner.field), true
	}
	return loser.notef(false, "overridden by %s", winner.position()), true
}

// overrideTrace records the definitions and overrides of one compilation.
type overrideTrace struct {
	// complete also records a single compose file, and the services that others extend.
	complete    bool
	definitions []*definition
	overrides   []override
}

// compareWith adds an override for each recorded definition that is missing from the merged compose files.
func (t *overrideTrace) compareWith(merged []*definition) {
	inForce := make(map[string]*definition, len(merged))
	for _, d := range merged {
		inForce[d.id] = d
	}
	isDropped := func(d *definition) bool { return inForce[d.id] == nil || inForce[d.id].reset }
	for _, d := range t.definitions {
		switch {
		case d.extension != nil && d.extension != d && isDropped(d.extension):
			continue // the x-jaco-* key is reported as a whole
		case d.group && (!isDropped(d) || !d.empty && d.extension != d):
			continue
		}
		enclosing := d
		for inForce[enclosing.id] == nil && enclosing.parent != nil {
			enclosing = enclosing.parent
		}
		if winner := inForce[enclosing.id]; winner != nil && winner.file != d.file {
			t.overrides = append(t.overrides, override{d, winner})
		}
	}
}

// noteOverriddenExtensions completes the trace of the compose files, and reports the x-jaco-* keys that have no
// effect. The merged tree must still contain the values that are tagged !reset.
func (m *composer) noteOverriddenExtensions(merged *value) {
	if len(m.rep.trace.definitions) == 0 {
		return
	}
	m.rep.trace.compareWith(m.outline(merged))
	for _, o := range m.rep.trace.overrides {
		o.loser.field, o.winner.field = m.rep.originalField(o.loser.field), m.rep.originalField(o.winner.field)
		note, found := o.extensionNote()
		isEnvironmentSetting := m.isEnvironmentFile(o.winner.file)
		if m.keepsOwnData(o) && o.replacesVolume() {
			continue
		}
		if isEnvironmentSetting && note.Warning && o.mountsOtherData() { // the other environments need the key where it is
			const own = "does not apply to environment %s, which mounts other data (%s); to back that up too, repeat the key there"
			*m.rep.notes = append(*m.rep.notes, o.loser.notef(false, own, m.environmentName, o.winner.position()))
		} else if found && (note.Warning || !isEnvironmentSetting) {
			*m.rep.notes = append(*m.rep.notes, note)
		}
	}
	m.rep.trace.overrides = slices.DeleteFunc(m.rep.trace.overrides, m.keepsOwnData)
}

// isEnvironmentFile reports whether a path of the repository is in the folder of the compiled environment.
func (c *compilation) isEnvironmentFile(file string) bool {
	return c.environmentName != "" && strings.HasPrefix(file, path.Join(c.prefix, c.fsys.dir)+"/")
}

// keepsOwnData reports whether a further environment overrides a shared setting of production's data. That setting must stay where it is.
func (c *compilation) keepsOwnData(o override) bool {
	isMountBackup := o.loser.extension != nil && strings.HasSuffix(o.loser.extension.id, definitionID(backupKey))
	isSharedSetting := c.isEnvironmentFile(o.winner.file) && !c.isEnvironmentFile(o.loser.file)
	return c.inFurtherEnvironment() && isSharedSetting && (o.replacesVolume() || isMountBackup)
}

// replacesVolume reports whether the winner is under the top-level key volumes.
func (o override) replacesVolume() bool {
	return strings.HasPrefix(o.winner.id, definitionID("volumes", ""))
}

// outline returns the definitions in the tree of a compose file.
func (m *composer) outline(tree *value) []*definition {
	o := outliner{merger: m.merger(m.rep)}
	o.addEntries(&definition{}, tree, "")
	return o.definitions
}

// outliner splits a compose file into the smallest settings that a later file can replace.
type outliner struct {
	*merger
	definitions []*definition
}

// define adds a definition without content.
func (o *outliner) define(parent *definition, key, field string, v *value) *definition {
	d := &definition{
		id: parent.id + definitionID(key), field: field, parent: parent, extension: parent.extension,
		file: (*o.rep.sources)[v.line>>lineBits].file, line: v.line & lineMask, reset: v.tag == resetTag,
	}
	o.definitions = append(o.definitions, d)
	return d
}

func (o *outliner) addEntries(parent *definition, v *value, at string) {
	for _, e := range v.entries {
		next, _ := o.table.child(at, e.key)
		o.addEntry(parent, e, next)
	}
}

// addEntry adds an entry of a mapping. The parameter at is the entry's path in the notation of field.path.
func (o *outliner) addEntry(parent *definition, e entry, at string) {
	v, rule := e.value, ruleOf(at)
	d := o.define(parent, e.key, join(parent.field, e.key), v)
	if lineAfter(e.line, v.line) > 0 {
		d.line = e.line & lineMask // a block starts below its key
	}
	if strings.HasPrefix(e.key, extensionPrefix) && strings.HasSuffix(at, "."+e.key) { // not the name of a service or volume
		d.extension = d
	}
	switch {
	case d.reset:
		return
	case rule == mergeKeyValues:
		v = keyValues(v)
	case rule == mergeLists:
		v = listOf(v)
	case rule == mergeNames:
		v = byName(v, at)
	case rule == mergeRestore && v.shape == scalar && !v.isNull():
		v = nest("backup", v)
	}
	if rule == mergeNever || v.shape == scalar && !v.isNull() {
		d.content = fmt.Sprint(v.plain())
		return
	}
	d.group, d.empty = true, len(v.entries)+len(v.items) == 0
	o.addEntries(d, v, at)
	for _, item := range v.items {
		o.addItem(d, item, at)
	}
}

// addItem adds an item of the list with the given path.
func (o *outliner) addItem(list *definition, item *value, at string) {
	key := o.itemKey(at)(item)
	switch {
	case ruleOf(at) == mergeKeyValues:
		o.define(list, variableOf(item), join(list.field, variableOf(item)), item).content = item.text
	case at == "services.*.volumes":
		mount := o.define(list, key, list.field+"["+key+"]", item)
		mount.content = mountContent(item)
		if e := item.get(backupKey); e != nil {
			o.addEntry(mount, *e, at+".[]."+backupKey)
		}
	default:
		o.define(list, key, list.field, item).content = fmt.Sprint(item.plain())
	}
}

// mountContent returns the same text for the short and the long syntax of a mount. It omits x-jaco-backup,
// which a later mount inherits, and create_host_path, which the short syntax implies.
func mountContent(mount *value) string {
	var options []string
	source := ""
	if mount.shape == scalar {
		parsed, _ := format.ParseVolume(mount.text) // the loader reports errors
		source, options = parsed.Source, []string{parsed.Type}
		if _, written, found := strings.Cut(mount.text, ":"+parsed.Target+":"); found {
			options = append(options, strings.Split(written, ",")...)
		}
	}
	for _, e := range mount.entries {
		switch {
		case e.key == "source":
			source = e.value.text
		case e.key == "type":
			options = append(options, e.value.text)
		case e.key == "read_only" && e.value.scalar == true:
			options = append(options, "ro")
		case e.key != backupKey:
			options = append(options, mountOptions(e.value)...)
		}
	}
	options = slices.DeleteFunc(options, func(option string) bool { return option == "rw" })
	slices.Sort(options)
	return fmt.Sprint(path.Clean(source), options)
}

// mountOptions returns the settings in the mapping bind, volume or tmpfs of a mount, as the short syntax writes them.
func mountOptions(v *value) (options []string) {
	for _, e := range v.entries {
		switch {
		case e.key == "create_host_path":
		case e.value.scalar == true:
			options = append(options, e.key)
		default:
			options = append(options, e.value.text)
		}
	}
	return options
}
