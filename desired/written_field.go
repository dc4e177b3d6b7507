package desired

import "cmp"

// writtenField is a field of a compose file as the user wrote it, so that an edit can copy it without expanding its
// variables. The value is nil if the field is missing.
type writtenField struct{ value *value }

// items returns the items of a list, or a single value as one item.
func (f writtenField) items() []*value { return listOf(cmp.Or(f.value, &value{shape: list})).items }

// words returns the text of each item.
func (f writtenField) words() (words []string) {
	for _, item := range f.items() {
		words = append(words, cmp.Or(item.unexpanded, item.text))
	}
	return words
}

// plain is like value.plain. The field must exist.
func (f writtenField) plain() any {
	switch v := f.value; {
	case v.shape == list:
		items := []any{}
		for _, item := range v.items {
			items = append(items, writtenField{item}.plain())
		}
		return items
	case v.shape == mapping:
		entries := map[string]any{}
		for _, e := range v.entries {
			entries[e.key] = writtenField{e.value}.plain()
		}
		return entries
	case v.unexpanded != "":
		return v.unexpanded
	}
	return f.value.scalar
}
