package composeedit

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// setValue writes a value on its own line, so that a comment such as jaco:public applies to no other value.
func (d *document) setValue(s *desired.Service, e desired.SetValue) {
	block(d.root)
	if e.Field == desired.ConfigField {
		configs := block(d.mapping(d.root, "configs"))
		d.set(block(d.mapping(configs, e.Name)), "content", word(e.Value))
		return
	}
	service := block(d.service(s))
	block(ownValue(d.root, sectionOf(s)))
	variables := d.unshared(service, "environment")
	switch {
	case e.IsList():
		d.set(service, e.Field, overridingList(e))
	case e.Words != nil:
		d.set(service, e.Field, flowList(e.Words...))
	case e.Name == "":
		d.set(service, e.Field, word(e.Value))
	case variables != nil && variables.Kind == yaml.SequenceNode:
		block(variables)
		variables.Content = append(variables.Content, word(e.Name+"="+e.Value))
	default:
		d.set(block(d.mapping(service, e.Field)), e.Name, word(e.Value))
	}
}

// block gives each entry of a mapping or a list its own line.
func block(n *yaml.Node) *yaml.Node {
	n.Style &^= yaml.FlowStyle
	return n
}

// overridingList returns the hooks or the extra_hosts that replace the list of an earlier file.
func overridingList(e desired.SetValue) *yaml.Node {
	list := flowList(e.Words...)
	switch {
	case e.Hooks != nil:
		_ = list.Encode(e.Hooks) // the value was read from YAML
	case e.Value == "":
	case e.Field == "extra_hosts":
		list = flowList(strings.Fields(strings.ReplaceAll(e.Value, ",", " "))...)
	default:
		list.Content = []*yaml.Node{flowMapping(scalar("command"), word(e.Value))}
	}
	list.Tag = "!override"
	return list
}
