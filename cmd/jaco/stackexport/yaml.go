package stackexport

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// mapping builds a mapping of a compose file. Its setters omit zero values.
type mapping struct{ node *yaml.Node }

func newMapping() mapping { return mapping{&yaml.Node{Kind: yaml.MappingNode}} }

// literal returns a string that Compose reads back unchanged, without interpolation.
func literal(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: strings.ReplaceAll(value, "$", "$$")}
}

// set adds a key, even if its value is empty.
func (m mapping) set(key string, value *yaml.Node) {
	m.node.Content = append(m.node.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key}, value)
}

func (m mapping) has(key string) bool {
	for pair := range slices.Chunk(m.node.Content, 2) {
		if pair[0].Value == key {
			return true
		}
	}
	return false
}

func (m mapping) setText(key, value string) {
	if value != "" {
		m.set(key, literal(value))
	}
}

func (m mapping) setNumber(key string, value int64) {
	if value != 0 {
		m.set(key, plain(strconv.FormatInt(value, 10)))
	}
}

func (m mapping) setFlag(key string, value bool) {
	if value {
		m.set(key, plain("true"))
	}
}

// plain returns a number or boolean.
func plain(value string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: value} }

func (m mapping) setDuration(key string, value time.Duration) {
	if value != 0 {
		m.setText(key, value.String())
	}
}

func (m mapping) setTexts(key string, values []string) {
	if len(values) > 0 {
		m.setCommand(key, values)
	}
}

// setCommand keeps an empty list that is not nil, because that overrides the image's command.
func (m mapping) setCommand(key string, words []string) {
	if words == nil {
		return
	}
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, word := range words {
		list.Content = append(list.Content, literal(word))
	}
	m.set(key, list)
}

// setAssignments writes a list of NAME=value. In a mapping, Compose would take the name x-a for an extension.
func (m mapping) setAssignments(key string, values map[string]string) {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		list = append(list, name+"="+values[name])
	}
	m.setTexts(key, list)
}

func (m mapping) setOptions(key string, values map[string]string) {
	options := newMapping()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		options.set(name, literal(values[name]))
	}
	m.setMapping(key, options)
}

func (m mapping) setMapping(key string, value mapping) {
	if len(value.node.Content) > 0 {
		m.set(key, value.node)
	}
}

func (m mapping) setMappings(key string, values []mapping) {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, value := range values {
		list.Content = append(list.Content, value.node)
	}
	if len(values) > 0 {
		m.set(key, list)
	}
}
