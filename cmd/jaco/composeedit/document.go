package composeedit

import (
	"errors"
	"slices"

	"go.yaml.in/yaml/v3"
)

// mergeKey is the YAML key that merges other mappings into a mapping.
const mergeKey = "<<"

// document is a YAML tree that is being edited. No edit changes the value that an alias refers to.
type document struct{ root *yaml.Node }

// parse returns the top-level mapping of a YAML file. The mapping of an empty file has line 0.
func parse(text []byte) (*yaml.Node, error) {
	var file yaml.Node
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	if len(file.Content) == 0 || isNull(file.Content[0]) {
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	}
	if file.Content[0].Kind != yaml.MappingNode {
		return nil, errors.New("the document is not a mapping")
	}
	return file.Content[0], nil
}

func scalar(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// indexOf returns the position of a key in a mapping's Content, or -1.
func indexOf(mapping *yaml.Node, key string) int {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// ownValue returns the value of a key that the mapping itself has, or nil.
func ownValue(mapping *yaml.Node, key string) *yaml.Node {
	if i := indexOf(mapping, key); i >= 0 {
		return mapping.Content[i+1]
	}
	return nil
}

// mergedValue is like ownValue, but also follows aliases and merge keys. The node may be nil.
func mergedValue(n *yaml.Node, key string) *yaml.Node {
	switch {
	case n == nil:
	case n.Kind == yaml.AliasNode:
		return mergedValue(n.Alias, key)
	case n.Kind == yaml.SequenceNode:
		for _, item := range n.Content {
			if value := mergedValue(item, key); value != nil {
				return value
			}
		}
	case ownValue(n, key) != nil:
		return ownValue(n, key)
	default:
		return mergedValue(ownValue(n, mergeKey), key)
	}
	return nil
}

// walk visits a node and its descendants, without following aliases.
func walk(n *yaml.Node, visit func(*yaml.Node)) {
	visit(n)
	for _, child := range n.Content {
		walk(child, visit)
	}
}

// clone returns a deep copy without anchors.
func clone(n *yaml.Node) *yaml.Node {
	c := *n
	c.Anchor, c.Content = "", nil
	for _, child := range n.Content {
		c.Content = append(c.Content, clone(child))
	}
	return &c
}

// aliasesOf returns the aliases that refer to a node.
func (d *document) aliasesOf(target *yaml.Node) (aliases []*yaml.Node) {
	walk(d.root, func(n *yaml.Node) {
		if n.Alias == target {
			aliases = append(aliases, n)
		}
	})
	return aliases
}

// mapping returns the mapping at a key, and creates it if necessary. If other parts of the document share
// that mapping, the result is a new mapping that merges the shared mapping.
func (d *document) mapping(parent *yaml.Node, key string) *yaml.Node {
	if indexOf(parent, key) < 0 {
		value := &yaml.Node{Kind: yaml.MappingNode}
		if inherited := mergedValue(parent, key); inherited != nil {
			value = clone(inherited)
		}
		d.set(parent, key, value)
	}
	at := indexOf(parent, key) + 1
	switch value := parent.Content[at]; {
	case isNull(value), value.Kind == yaml.AliasNode && isNull(value.Alias):
		d.set(parent, key, &yaml.Node{Kind: yaml.MappingNode})
	case value.Kind == yaml.AliasNode, len(d.aliasesOf(value)) > 0:
		parent.Content[at] = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{scalar(mergeKey), value}}
	}
	return parent.Content[at]
}

// set replaces the value of a key, or appends the key.
func (d *document) set(mapping *yaml.Node, key string, value *yaml.Node) {
	i := indexOf(mapping, key)
	if i < 0 {
		mapping.Content = append(mapping.Content, scalar(key), value)
		return
	}
	d.expandAliases(mapping.Content[i+1])
	comment := mapping.Content[i].LineComment + mapping.Content[i+1].LineComment
	if value.Kind == yaml.MappingNode && value.Style != yaml.FlowStyle {
		mapping.Content[i].LineComment = comment
	} else {
		mapping.Content[i].LineComment, value.LineComment = "", comment
	}
	mapping.Content[i+1] = value
}

// remove deletes a key that the mapping itself has.
func (d *document) remove(mapping *yaml.Node, key string) {
	if i := indexOf(mapping, key); i >= 0 {
		d.expandAliases(mapping.Content[i+1])
		mapping.Content = slices.Delete(mapping.Content, i, i+2)
	}
}

// expandAliases replaces each alias of a part of a value with a copy, so that the value can be deleted.
func (d *document) expandAliases(value *yaml.Node) {
	walk(value, func(part *yaml.Node) {
		for _, alias := range d.aliasesOf(part) {
			comment := alias.LineComment
			*alias = *clone(part)
			alias.LineComment = comment
		}
	})
}
