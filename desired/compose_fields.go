package desired

import (
	"fmt"
	"math"
	"strings"
)

// verdict is how JACO treats a field of a compose file.
type verdict string

const (
	honoured   verdict = "honoured"
	ignored    verdict = "ignored"
	planned    verdict = "planned"     // refused until it is implemented
	notPlanned verdict = "not planned" // refused permanently
)

// field is one row in the table of Compose fields. The table determines which fields Compile
// accepts, and is printed in docs/reference/compose.md.
type field struct {
	// path locates the field, in compose-go's notation: "*" stands for a user-defined name and "[]"
	// for a list item.
	path    string
	verdict verdict
	// note explains the verdict: how the field is supported, why it is ignored, or what to use in
	// place of a refused field. Refused fields must have a note.
	note string
	// check, if set, parses a value in the same way that compose-go later will. This lets JACO
	// report an invalid value with its line number.
	check func(any) error
	// lenient marks a nonessential field. If its value is invalid, the field is ignored with a note
	// instead of refused.
	lenient bool
	// checkedOnly marks a field that has no effect, but whose value must still be inspected. The
	// row uses the verdict "honoured", so that the field stays in the YAML tree until the builder
	// inspects it and adds a note or problem. The documentation lists the field as ignored.
	checkedOnly bool
}

// fieldTable looks up the row for a Compose field. If a field is ignored or refused, that also
// applies to all fields nested in it. Each field nested in a supported field needs its own row.
// Fields that a newer compose-go adds are therefore refused until they are added to the table.
type fieldTable struct {
	rows     map[string]*field
	mappings map[string]bool // paths that have rows for nested keys
}

// newFieldTable builds the table. Each compilation builds its own, which avoids a global and is
// cheap compared to parsing.
func newFieldTable() *fieldTable {
	t := &fieldTable{rows: map[string]*field{}, mappings: map[string]bool{"": true}}
	for _, section := range fieldSections() {
		for i := range section.fields {
			f := &section.fields[i]
			t.rows[f.path] = f
			if parent, last, isNested := strings.CutLast(f.path, "."); isNested && last != "[]" {
				t.mappings[parent] = true
			}
		}
	}
	return t
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// child returns the path and row of a key nested under path. The row is nil for an unknown field.
func (t *fieldTable) child(path, key string) (string, *field) {
	if path == anyJob && key != "triggers" {
		path = "services.*" // jobs share all other fields with services
	}
	if wild := join(path, "*"); t.rows[wild] != nil {
		return wild, t.rows[wild]
	}
	exact := join(path, key)
	return exact, t.rows[exact]
}

// checker walks a parsed compose file. It reports refused and unknown fields, adds notes for
// ignored fields, and removes all of these from the tree. It expands variables in the remaining
// values, which are then passed to compose-go.
type checker struct {
	table    *fieldTable
	casts    map[string]func(string) (any, error)
	rep      *report
	expander *expander
	find     lookup
	legacy   bool
	unset    map[int][]string                  // see compilation.unset
	service  func(v *value, path, name string) // called to walk each service or job
	ports    int                               // published ports so far, ranges expanded
	broken   bool                              // a value is invalid, so compose-go must be skipped
}

func (c *checker) walk(v *value, path, name string) {
	switch v.shape {
	case scalar:
		c.scalar(v, path, name)
	case list:
		for i, item := range v.items {
			here := fmt.Sprintf("%s[%d]", name, i)
			c.walk(item, path+".[]", here)
			if path == "services.*.networks" && strings.HasPrefix(item.text, "x-") {
				c.breakf(item, here, "%s", extensionNameMessage)
			}
		}
	case mapping:
		if path != "" && !c.table.mappings[path] {
			return // wrong type; schema validation reports it
		}
		kept := v.entries[:0]
		for _, e := range v.entries {
			if c.checkEntry(e, path, name) {
				kept = append(kept, e)
			}
		}
		v.entries = kept
	}
}

// checkEntry checks one entry of a mapping and reports whether it stays in the tree.
func (c *checker) checkEntry(e entry, path, name string) bool {
	childPath, f := c.table.child(path, e.key)
	childName := join(name, e.key)
	switch {
	case f == nil && strings.HasPrefix(e.key, "x-jaco-"):
		c.rep.addf(e.line, childName, "%s", unknownExtension(e.key))
		return false
	case f == nil && path == "services.*" && uncloudExtensions[e.key] != "":
		c.rep.warnf(e.line, childName, "ignored: this is a setting of Uncloud; use %s", uncloudExtensions[e.key])
		return false
	case f == nil && strings.HasPrefix(e.key, "x-"):
		return false // extensions are allowed anywhere and have no effect
	case f == nil:
		c.rep.addf(e.line, childName, "unknown field")
		return false
	case childPath == "services.*.build":
		return true // see reportFindings
	case f.verdict == ignored:
		c.rep.notef(e.line, childName, "ignored: %s", f.note)
		if childPath == "services.*.deploy.labels" {
			c.keepServiceLabels(e.value)
			return true
		}
		return false
	case f.verdict != honoured:
		c.rep.addf(e.line, childName, "%s", f.refusal())
		return false
	case strings.HasPrefix(e.key, "x-") && strings.HasSuffix(childPath, ".*") && !takesExtensionNames(childPath):
		c.rep.addf(e.line, childName, "%s", extensionNameMessage)
		return false
	}
	switch {
	case e.value.tag == resetTag:
	case f.lenient:
		return c.walkLenient(e, childPath, childName)
	case path == "services", path == "jobs":
		c.service(e.value, childPath, childName)
	default:
		c.walk(e.value, childPath, childName)
	}
	return true
}

// uncloudExtensions maps the service extensions of Uncloud to their replacements.
var uncloudExtensions = map[string]string{
	"x-ports": "`routes` in jaco.yaml, or ports", "x-caddy": "`routes` in jaco.yaml", "x-machines": "`hosts` in jaco.yaml",
}

// walkLenient checks a nonessential field (see field.lenient). If the value is invalid, its first
// problem is downgraded to a note. walkLenient reports whether the field stays in the tree.
func (c *checker) walkLenient(e entry, path, name string) bool {
	before, broken := len(*c.rep.problems), c.broken
	if isList := path == "services.*.links" || path == exposeField; e.value.shape == mapping || isList != (e.value.shape == list) {
		c.rep.notef(e.line, name, "ignored: not a valid value")
		return false
	}
	c.walk(e.value, path, name)
	if len(*c.rep.problems) == before {
		if path == exposeField {
			dropInvalidPorts(e.value, name, c.rep)
		}
		return true
	}
	first := (*c.rep.problems)[before]
	*c.rep.problems, c.broken = (*c.rep.problems)[:before], broken
	c.rep.notef(first.Line, first.Field, "ignored: %s", first.Message)
	return false
}

// extensionNameMessage is the problem for names that compose-go would silently drop.
const extensionNameMessage = "compose treats a name that starts with x- as an extension here and drops it; choose another name"

// takesExtensionNames reports whether Compose treats a key that starts with "x-" at path as an
// ordinary name.
func takesExtensionNames(path string) bool {
	switch path {
	case "services.*", anyJob, "networks.*", "volumes.*", "secrets.*", "configs.*", "services.*.depends_on.*":
		return true
	}
	return false
}

// refusal returns the message for a refused field.
func (f *field) refusal() string { return refused(f.verdict, f.note) }

// refused formats the message for an unsupported feature. It states whether support is planned,
// followed by the reason or an alternative.
func refused(v verdict, instead string) string {
	return fmt.Sprintf("refused, %s: %s", v, instead)
}

// unknownExtension returns the message for an unknown or misplaced x-jaco-… key. Other x-… keys
// are ignored, but these keys are refused, because the requested behaviour would otherwise be
// silently missing.
func unknownExtension(key string) string {
	switch key {
	case "x-jaco-exclusive":
		return refused(planned, "not implemented yet; remove it")
	case "x-jaco-drain", CanaryField, NodeCheckField, replaceUnhealthyField, timeoutField, "x-jaco-update", LeaveDataField, ShareWritesField:
		return "only allowed on a service"
	case "x-jaco-prune", "x-jaco-from", "x-jaco-shared", "x-jaco-home", "x-jaco-node", "x-jaco-restore",
		"x-jaco-ignore-backups", "x-jaco-failover":
		return "only allowed on a volume"
	case backupKey:
		return "only allowed on a volume or a mount"
	}
	return "unknown field"
}

// fromField is the path of x-jaco-from, the only field in which variables are not allowed. Variable
// values come from another file, which may have different approvers.
const fromField = "volumes.*.x-jaco-from"

func (c *checker) scalar(v *value, path, name string) {
	text, isText := v.scalar.(string)
	if isText {
		if path == fromField && strings.Contains(text, "$") {
			c.breakf(v, name, "must not contain variables, because the approvers of this file must see whose data it takes over")
			return
		}
		expanded, unset, err := c.expander.expand(text, c.find)
		if err != nil {
			c.breakf(v, name, "%s", err)
			return
		}
		if strings.Contains(text, "$") {
			v.unexpanded = text
		}
		c.reportUnset(v, path, name, text, unset)
		if c.expander.secrets.hasNUL(expanded) {
			c.breakf(v, name, "a value cannot contain a NUL character")
			return
		}
		if v.scalar, v.text = expanded, expanded; hasPlaceholder(expanded) {
			if strings.HasPrefix(path, "include") || strings.HasPrefix(path, "services.*.extends") {
				c.breakf(v, name, "%s", c.expander.misplacedSecret(expanded))
			}
			return // refuseMisplacedSecrets checks the fields that remain after merging
		}
		if cast := c.casts[path]; cast != nil {
			typed, err := cast(expanded)
			if f, ok := typed.(float64); err != nil || ok && (math.IsNaN(f) || math.IsInf(f, 0)) {
				c.breakf(v, name, "not a valid value: %s", quoted(expanded))
				return
			}
			v.scalar = typed
		}
	}
	if path == "services.*.ports.[]" && !c.countPorts(v, name) {
		return
	}
	f := c.table.rows[path]
	if f == nil || f.check == nil || v.scalar == nil {
		return
	}
	if !c.rep.budget.spendParsing(v.text) {
		return
	}
	if err := f.check(v.scalar); err != nil {
		c.breakf(v, name, "not a valid value: %s", quoted(v.text))
	}
}

// breakf reports an invalid value and marks the tree as broken.
func (c *checker) breakf(v *value, name, format string, args ...any) {
	c.broken = true
	c.rep.addf(v.line, name, format, args...)
}
