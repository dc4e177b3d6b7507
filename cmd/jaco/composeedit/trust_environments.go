package composeedit

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// flowList returns a list of strings that is written on one line.
func flowList(items ...string) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, item := range items {
		list.Content = append(list.Content, word(item))
	}
	return list
}

// addToList adds the strings that the list at a key lacks. It creates the list if necessary.
func (d *document) addToList(mapping *yaml.Node, key string, items []string) {
	if d.unshared(mapping, key) == nil {
		d.set(mapping, key, flowList())
	}
	list := ownValue(mapping, key)
	for _, item := range items {
		if !slices.ContainsFunc(list.Content, func(n *yaml.Node) bool { return n.Value == item }) {
			list.Content = append(list.Content, word(item))
		}
	}
}

// Environments describes the environments that AddEnvironments adds to a trust.yaml.
type Environments struct {
	Declare []string
	// Assign lists the environments for the entry of `clusters` with the key Cluster and the given ID. It may be empty.
	Assign      []string
	Cluster, ID string
}

// AddEnvironments adds environments to a valid trust.yaml, and does not change its version.
func AddEnvironments(text []byte, e Environments) ([]byte, error) {
	return edit(text, func(d *document) {
		d.addToList(d.root, "environments", e.Declare)
		if len(e.Assign) > 0 {
			clusters := d.mapping(d.root, "clusters")
			if indexOf(clusters, e.Cluster) < 0 {
				id := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: e.ID}
				d.set(clusters, e.Cluster, &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{scalar("id"), id}})
			}
			d.addToList(d.mapping(clusters, e.Cluster), "environments", e.Assign)
		}
	})
}

// Rule is a copy of a rule of trust.yaml for other paths. It keeps settings such as verified_in.
type Rule struct {
	Base  int // the position of the copied rule
	Paths []string
}

// AddRule appends a rule to a valid trust.yaml, so that it takes precedence over the other rules.
func AddRule(text []byte, r Rule) ([]byte, error) {
	return edit(text, func(d *document) {
		rules := ownValue(d.root, "rules")
		rule := expand(rules.Content[r.Base])
		rule.Style = yaml.FlowStyle
		d.set(rule, "paths", flowList(r.Paths...))
		rules.Content = append(rules.Content, rule)
	})
}
