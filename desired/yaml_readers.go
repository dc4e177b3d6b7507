package desired

import (
	"fmt"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// The helpers in this file read values of the closed schemas, such as jaco.yaml and cluster.yaml.
// Each adds a problem to the report if the value is invalid.

// fields reads a mapping by calling a reader function for each key. The map known holds the
// readers, and any key without a reader is reported as an unknown field. It returns false if v is
// not a mapping.
func (r *report) fields(v *value, name string, known map[string]func(e entry, name string)) bool {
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
	s, ok := v.scalar.(string)
	if v.shape != scalar || !ok || s == "" {
		r.addf(v.line, name, "must be a non-empty string")
		return "", false
	}
	return s, true
}

// texts reports whether v is a list of non-empty strings.
func (r *report) texts(v *value, name string) bool {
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
	n, ok := v.scalar.(int)
	if v.shape != scalar || !ok || n < least || n > most {
		r.addf(v.line, name, "must be a whole number from %d to %d%s", least, most, v.quotesHint())
		return 0, false
	}
	return n, true
}

// boolean reads true or false.
func (r *report) boolean(v *value, name string) bool {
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
