package composeedit

import (
	"cmp"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// MoveKeys moves top-level keys from one YAML file to another, which may be empty. It skips the keys that the source lacks. The
// first result is nil if the source has no key left.
func MoveKeys(source, target []byte, keys ...string) (from, to []byte, err error) {
	var moved []*yaml.Node
	remaining := 0
	from, err = edit(source, func(d *document) {
		for _, key := range keys {
			if i := indexOf(d.root, key); i >= 0 {
				value := clone(d.root.Content[i+1])
				walk(value, func(n *yaml.Node) {
					if n.Kind == yaml.AliasNode { // the anchor may stay behind
						*n = *expand(n)
					}
				})
				moved = append(moved, scalar(key), value)
				d.remove(d.root, key)
			}
		}
		if remaining = len(d.root.Content); remaining == 0 && len(moved) > 0 {
			d.set(d.root, "files", flowList()) // an empty mapping has no layout to keep
		}
	})
	if err != nil || len(moved) == 0 {
		return source, target, err
	}
	if remaining == 0 {
		from = nil
	}
	var conflict error
	to, err = edit(target, func(d *document) {
		for entry := range slices.Chunk(moved, 2) {
			if indexOf(d.root, entry[0].Value) >= 0 {
				conflict = fmt.Errorf("both files have %s; merge the two values manually", entry[0].Value)
			}
			d.set(d.root, entry[0].Value, entry[1])
		}
	})
	if conflict != nil {
		return nil, nil, conflict
	}
	return from, to, err
}

// SetFiles sets the list of compose files in a jaco.yaml, which may be empty.
func SetFiles(text []byte, files []string) ([]byte, error) {
	return edit(text, func(d *document) { d.set(d.root, "files", flowList(files...)) })
}

// Overlay describes the jaco.yaml of a new environment.
type Overlay struct {
	Files   []string // nil if the shared jaco.yaml has the right list
	Preview bool
	// Domain returns the new environment's domain for a domain of production.
	Domain func(string) string
}

// Derive returns the file, given production's own jaco.yaml. Each HTTP route keeps its protection. It loses its redirects and its
// own certificate, which belong to production's domains. TCP routes are left out, because their ports are in use.
func (o Overlay) Derive(production []byte) ([]byte, error) {
	source, err := parse(production)
	if err != nil {
		return nil, err
	}
	source = expand(source)
	return edit(nil, func(d *document) {
		if o.Preview {
			d.set(d.root, "preview", scalar("true"))
		}
		if o.Files != nil {
			d.set(d.root, "files", flowList(o.Files...))
		}
		for _, key := range []string{"environment", "profiles", "services"} {
			if value := ownValue(source, key); value != nil {
				d.set(d.root, key, value)
			}
		}
		routes := &yaml.Node{Kind: yaml.SequenceNode}
		for _, item := range cmp.Or(ownValue(source, "routes"), &yaml.Node{}).Content {
			if route := d.flatten(item); ownValue(route, "domain") != nil {
				o.moveRoute(d, route)
				routes.Content = append(routes.Content, route)
			}
		}
		d.set(d.root, "routes", routes)
	})
}

func (o Overlay) moveRoute(d *document, route *yaml.Node) {
	d.set(route, "domain", word(o.Domain(ownValue(route, "domain").Value)))
	d.remove(route, "redirect_from")
	if tls := ownValue(route, "tls"); tls != nil && !slices.Contains([]string{"auto", "internal", "off"}, tls.Value) {
		d.remove(route, "tls")
	}
}

// flatten replaces the merge key of a mapping that has no aliases with the entries that it supplies.
func (d *document) flatten(mapping *yaml.Node) *yaml.Node {
	merged := ownValue(mapping, mergeKey)
	if merged == nil {
		return mapping
	}
	d.remove(mapping, mergeKey)
	sources := []*yaml.Node{merged}
	if merged.Kind == yaml.SequenceNode {
		sources = merged.Content
	}
	for _, source := range sources {
		for entry := range slices.Chunk(d.flatten(source).Content, 2) {
			if indexOf(mapping, entry[0].Value) < 0 {
				mapping.Content = append(mapping.Content, entry...)
			}
		}
	}
	return mapping
}
