package desired

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
)

// This file implements Docker Compose's merge rules. compose-go's implementation works only on
// plain maps, which would lose the file and line of each value.

// mergeRule selects how a field is merged. By default mappings are merged by key, lists are
// concatenated, and the later scalar wins.
type mergeRule int

const (
	mergeByShape    mergeRule = iota
	mergeNever                // the later value replaces the earlier
	mergeKeyValues            // KEY=VALUE lists or mappings, merged by key
	mergeLists                // lists that may be written as a single string
	mergeNames                // mappings that may be written as a list of keys
	mergeSameDriver           // mappings that are merged only if their drivers match
	mergeMappings             // mappings are merged; if the shapes differ, the later value wins
	mergeRestore              // mappings for which a scalar is short for {backup: SCALAR}; a later scalar wins
)

// ruleOf returns the merge rule for a path in the notation of field.path.
func ruleOf(path string) mergeRule {
	switch path {
	case "services.*.command", "services.*.entrypoint", "services.*.healthcheck.test", "services.*.build":
		return mergeNever
	case "services.*.environment", "services.*.labels", "services.*.annotations", "services.*.sysctls", "services.*.deploy.labels",
		"networks.*.labels", "volumes.*.labels":
		return mergeKeyValues
	case "services.*.dns", "services.*.dns_opt", "services.*.dns_search", "services.*.env_file", "services.*.label_file",
		"services.*.extra_hosts", "services.*.tmpfs":
		return mergeLists
	case "services.*.depends_on", "services.*.networks":
		return mergeNames
	case "services.*.logging":
		return mergeSameDriver
	case "services.*.ulimits.*":
		return mergeMappings
	case "volumes.*.x-jaco-restore":
		return mergeRestore
	}
	return mergeByShape
}

// merger merges trees that the checker has already processed.
type merger struct {
	table   *fieldTable
	rep     *report
	legacy  bool // see Options.Legacy
	targets targetMatching
	// directory returns the base directory for relative paths on a line.
	directory func(line int) string
	// variables returns the values for ${VAR} on a line.
	variables func(line int) map[string]string
}

// merge merges two values of one field. The later value takes precedence. The result may share YAML
// nodes with both arguments.
func (m *merger) merge(earlier, later *value, path, name string) *value {
	switch {
	case later.tag == overrideTag || later.tag == resetTag:
		return later
	case ruleOf(path) == mergeNever, ruleOf(path) == mergeMappings && earlier.shape != later.shape:
		return later
	case ruleOf(path) == mergeKeyValues:
		return m.mergeKeyValues(earlier, later, name)
	case ruleOf(path) == mergeLists:
		return unique(concatLists(listOf(earlier), listOf(later)), m.itemKey(path))
	case ruleOf(path) == mergeNames:
		earlier, later = byName(earlier, path), byName(later, path)
	case later.isNull():
		return earlier
	case ruleOf(path) == mergeRestore && later.shape == scalar:
		return later
	case ruleOf(path) == mergeRestore && earlier.shape == scalar && !earlier.isNull():
		earlier = nest("backup", earlier)
	case ruleOf(path) == mergeSameDriver && earlier.shape == mapping && later.shape == mapping:
		if one, other := earlier.child("driver"), later.child("driver"); one != nil && other != nil && one.text != other.text {
			return later
		}
	}
	switch {
	case earlier.isNull() && earlier.shape != later.shape:
		return later
	case earlier.shape != later.shape:
		m.rep.addf(later.line, name, "has a different type than in %s:%d, so the two values cannot be merged",
			(*m.rep.sources)[earlier.line>>lineBits].file, earlier.line&lineMask)
		return earlier
	case later.shape == scalar:
		return later
	case later.shape == list && path == "services.*.volumes":
		return m.mergeMounts(earlier, later, path)
	case later.shape == list:
		return unique(concatLists(earlier, later), m.itemKey(path))
	}
	for _, e := range later.entries {
		next, _ := m.table.child(path, e.key)
		if before := earlier.get(e.key); before != nil {
			before.value, before.line = m.merge(before.value, e.value, next, join(name, e.key)), e.line
		} else {
			earlier.entries = append(earlier.entries, e)
		}
	}
	return earlier
}

// mergeKeyValues merges KEY=VALUE lists or mappings. The result is a list, in which a key with the tag !reset keeps
// that tag until removeReset.
func (m *merger) mergeKeyValues(earlier, later *value, name string) *value {
	if m.legacy { // a key with !reset became a key without a value
		return unique(concatLists(keyValues(earlier), keyValues(later)), variableOf)
	}
	tagged := func(v *value) *value {
		items := keyValues(v)
		for _, e := range v.entries {
			if e.value.tag == resetTag {
				items.items = append(items.items, &value{line: e.line, text: e.key, scalar: e.key, tag: resetTag})
			}
		}
		return items
	}
	all := concatLists(tagged(earlier), tagged(later))
	removesValue := func(e entry) bool {
		_, isSet := m.variables(e.line)[e.key]
		isBare := slices.ContainsFunc(earlier.items, func(item *value) bool { return item.text == e.key })
		isUnsetVariable := strings.HasSuffix(name, ".environment") && isBare && !isSet
		return e.value.tag == resetTag && !isUnsetVariable
	}
	if earlier.shape == list && slices.ContainsFunc(later.entries, removesValue) {
		m.rep.warnf(later.line, name, "!reset removes the key, but docker compose keeps a key of a list or of a merged value; "+
			"to get the same result in both, use !override and list the keys that stay")
	}
	return unique(all, variableOf)
}

// concatLists returns a list with the items of both lists.
func concatLists(earlier, later *value) *value {
	return &value{shape: list, line: later.line, items: slices.Concat(earlier.items, later.items)}
}

// listOf converts a null, scalar or mapping to a list.
func listOf(v *value) *value {
	switch {
	case v.isNull():
		return &value{shape: list, line: v.line}
	case v.shape == scalar:
		return &value{shape: list, line: v.line, items: []*value{v}}
	case v.shape == mapping: // extra_hosts may be a mapping
		return keyValues(v)
	}
	return v
}

// keyValues converts a mapping to a list of KEY=VALUE strings, as Compose does.
func keyValues(v *value) *value {
	if v.shape != mapping {
		return listOf(v)
	}
	out := &value{shape: list, line: v.line}
	add := func(line int, text string) {
		out.items = append(out.items, &value{shape: scalar, line: line, text: text, scalar: text})
	}
	for _, e := range v.entries {
		switch {
		case e.value.isNull():
			add(e.line, e.key)
		case e.value.shape == list: // extra_hosts with several addresses for one name
			for _, item := range e.value.items {
				add(item.line, fmt.Sprintf("%s=%v", e.key, item.scalar))
			}
		default:
			add(e.line, fmt.Sprintf("%s=%v", e.key, e.value.scalar))
			if e.value.unexpanded != "" {
				out.items[len(out.items)-1].unexpanded = e.key + "=" + e.value.unexpanded
			}
		}
	}
	return out
}

// byName expands a list of names to the equivalent mapping.
func byName(v *value, path string) *value {
	if v.shape == mapping {
		return v
	}
	out := &value{shape: mapping, line: v.line}
	for _, item := range listOf(v).items {
		e := entry{item.text, item.line, &value{line: item.line}}
		if path == "services.*.depends_on" {
			e.value = &value{shape: mapping, line: item.line, entries: []entry{
				{"condition", item.line, &value{line: item.line, text: types.ServiceConditionStarted, scalar: types.ServiceConditionStarted}},
				{"required", item.line, &value{line: item.line, text: "true", scalar: true}},
			}}
		}
		out.entries = append(out.entries, e)
	}
	return out
}

// unique removes list items with duplicate keys. For each key it keeps the last item, but at the
// position of the first item.
func unique(v *value, key func(*value) string) *value {
	at := make(map[string]int, len(v.items))
	kept := make([]*value, 0, len(v.items))
	for _, item := range v.items {
		k := key(item)
		if i, found := at[k]; found {
			kept[i] = item
			continue
		}
		at[k] = len(kept)
		kept = append(kept, item)
	}
	v.items = kept
	return v
}

// deduplicatedLists are the service fields in which Docker Compose keeps only one item per key.
var deduplicatedLists = []string{
	"annotations", "cap_add", "cap_drop", "configs", "devices", "dns", "dns_opt", "dns_search", "env_file", "environment", "expose",
	"labels", "links", "ports", "profiles", "secrets", "sysctls", "tmpfs", "volumes",
}

// removeRedefined removes the list items of a service that a later item in the same list redefines.
func (m *merger) removeRedefined(service *value, name string) {
	for _, field := range deduplicatedLists {
		v := service.child(field)
		if v == nil || v.shape != list {
			continue
		}
		path := "services.*." + field
		key := m.writtenKey(path) // two spellings of a target in one list are a mistake, which is refused later
		if ruleOf(path) == mergeKeyValues {
			key = variableOf
		}
		all, last := slices.Clone(v.items), make(map[string]*value, len(v.items))
		for _, item := range all {
			last[key(item)] = item
		}
		unique(v, key)
		for i, item := range all {
			if kept := last[key(item)]; field != "ports" && contentKey(kept) != contentKey(item) {
				m.rep.notef(item.line, fmt.Sprintf("%s.%s[%d]", name, field, i), "ignored: line %d redefines this entry, and the later entry wins, as in docker compose",
					kept.line&lineMask)
			}
		}
	}
}

// variableOf returns the KEY of KEY=VALUE.
func variableOf(v *value) string {
	name, _, _ := strings.Cut(v.text, "=")
	return name
}

// writtenKey returns the function that identifies the items of the list at path. A later item replaces
// an earlier item with the same key. For example, mounts are identified by their target. By
// default, items are identified by their content.
func (m *merger) writtenKey(path string) func(*value) string {
	target := func(short func(text string) string) func(*value) string {
		return func(v *value) string {
			if v.shape == mapping {
				if t := v.child("target"); t != nil {
					return t.text
				}
				return contentKey(v)
			}
			return short(v.text)
		}
	}
	switch path {
	case "services.*.volumes":
		return target(func(text string) string {
			volume, err := format.ParseVolume(text)
			if err != nil {
				return text
			}
			return volume.Target
		})
	case "services.*.devices":
		return target(func(text string) string {
			source, rest, found := strings.Cut(text, ":")
			if !found {
				return source
			}
			at, _, _ := strings.Cut(rest, ":")
			return at
		})
	case "services.*.tmpfs":
		return func(v *value) string { at, _, _ := strings.Cut(v.text, ":"); return at }
	case "services.*.configs", "services.*.secrets":
		return func(v *value) string {
			for _, field := range []string{"target", "source"} {
				if at := v.child(field); at != nil {
					return at.text
				}
			}
			return v.text
		}
	case "services.*.ports":
		return publishedPortKey
	case "services.*.env_file", "services.*.label_file":
		return func(v *value) string {
			name := v.text
			if at := v.child("path"); at != nil {
				name = at.text
			}
			return filepath.Join(m.directory(v.line), name)
		}
	}
	return contentKey
}

// publishedPortKey identifies a published port, in either the short or the long syntax.
func publishedPortKey(v *value) string {
	if v.shape != mapping {
		ports, err := types.ParsePortConfig(v.text)
		if err != nil || len(ports) != 1 {
			return v.text
		}
		p := ports[0]
		return fmt.Sprintf("%s:%s:%d/%s", p.HostIP, p.Published, p.Target, p.Protocol)
	}
	field := func(name, otherwise string) string {
		if f := v.child(name); f != nil {
			return f.text
		}
		return otherwise
	}
	return fmt.Sprintf("%s:%s:%s/%s", field("host_ip", ""), field("published", ""), field("target", ""), field("protocol", "tcp"))
}

// contentKey returns a string that represents the content of v, for comparisons.
func contentKey(v *value) string {
	if v.shape == scalar {
		return fmt.Sprintf("%T %v", v.scalar, v.scalar)
	}
	return fmt.Sprint(v.plain()) // fmt prints maps in key order
}
