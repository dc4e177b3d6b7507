package desired

import (
	"fmt"

	"github.com/jaco-sh/jaco/desired/yamlhint"
	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// The helpers in this file read values of the closed schemas, such as jaco.yaml and cluster.yaml.
// Each adds a problem to the report if the value is invalid.

// expect declares a form that the named value may have. The JSON Schemas for editors are generated
// from these calls. A reader that uses none of the helpers below must call expect itself.
func (r *report) expect(name string, s yamlschema.Schema) {
	if r.onExpect != nil {
		r.onExpect(name, s)
	}
}

// expectRequired declares keys that the named mapping must have.
func (r *report) expectRequired(name string, keys ...string) {
	r.expect(name, yamlschema.Schema{Required: keys})
}

// fields reads a mapping by calling a reader function for each key. The map known holds the
// readers, and any key without a reader is reported as an unknown field. It returns false if v is
// not a mapping.
func (r *report) fields(v *value, name string, known map[string]func(e entry, name string)) bool {
	if r.onExpect != nil {
		fields := yamlschema.Fields{}
		for key := range known {
			fields[key] = yamlschema.Schema{}
		}
		r.expect(name, yamlschema.Mapping(fields))
	}
	if v.shape != mapping {
		r.addf(v.line, name, "must be a mapping")
		return false
	}
	for _, e := range v.entries {
		if read := known[e.key]; read != nil {
			read(e, join(name, e.key))
		} else {
			r.addf(e.line, join(name, e.key), "unknown field")
		}
	}
	return true
}

// text reads a non-empty string.
func (r *report) text(v *value, name string) (string, bool) {
	r.expect(name, yamlschema.Of(yamlschema.String))
	s, ok := v.scalar.(string)
	if v.shape != scalar || !ok || s == "" {
		r.addf(v.line, name, "must be a non-empty string")
		return "", false
	}
	return s, true
}

// texts reports whether v is a list of non-empty strings.
func (r *report) texts(v *value, name string) bool {
	r.expect(name, yamlschema.Of(yamlschema.Array))
	if v.shape != list {
		r.addf(v.line, name, "must be a list")
		return false
	}
	all := true
	for i, item := range v.items {
		_, ok := r.text(item, fmt.Sprintf("%s[%d]", name, i))
		all = all && ok
	}
	return all
}

// integer reads an integer within the given bounds, inclusive.
func (r *report) integer(v *value, name string, least, most int) (int, bool) {
	r.expect(name, yamlschema.Range(least, most))
	n, ok := v.scalar.(int)
	if v.shape != scalar || !ok || n < least || n > most {
		r.addf(v.line, name, "must be a whole number from %d to %d%s", least, most, v.quotesHint())
		return 0, false
	}
	return n, true
}

// boolean reads true or false.
func (r *report) boolean(v *value, name string) bool {
	r.expect(name, yamlschema.Of(yamlschema.Boolean))
	b, ok := v.scalar.(bool)
	if v.shape != scalar || !ok {
		r.addf(v.line, name, "must be true or false%s", v.quotesHint())
	}
	return b
}

// quotesHint returns a hint to append to a message if v is a number or a boolean in quotes.
func (v *value) quotesHint() string {
	text, _ := v.scalar.(string)
	return yamlhint.Quotes(text)
}
