package desired

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/secretguess"
)

// MergedConfig returns a deployment's compose files as one YAML document, like `docker compose config`:
// merged, with the environment's files applied and the variables replaced. The parameters are those of
// CompileWith. Values that look like secrets are hidden, and encrypted files are only named.
func MergedConfig(fsys fs.FS, name, prefix, environment string) ([]byte, error) {
	d, err := CompileWith(fsys, name, prefix, Options{Environment: environment, Ungated: true})
	if err != nil {
		return nil, err
	}
	c := newCompilation(fsys, name, prefix).in(environment)
	_, _, tree, err := c.read()
	if err != nil {
		return nil, err
	}
	for _, service := range tree.child("services").entries {
		container := &d.Service(service.key).Container
		setEnvironment(service.value, container.shownEnvironment())
		if labels := service.value.child("labels"); labels != nil {
			isRemoved := func(key, text string) bool { return hasPlaceholder(text) && container.SecretFields.Labels[key] == nil }
			labels.items = slices.DeleteFunc(labels.items, func(label *value) bool { return isRemoved(variableOf(label), label.text) })
			labels.entries = slices.DeleteFunc(labels.entries, func(label entry) bool { return isRemoved(label.key, label.value.text) })
		}
	}
	showPlaceholders(tree, c.expander)
	document := configNode(tree)
	var routes yaml.Node
	for i := range d.Routes {
		r := &d.Routes[i]
		routes.Kind = yaml.MappingNode
		routes.Content = append(routes.Content, textNode(r.Key()), textNode(HideSecrets("routes", r.Service+" "+routeText(d, r.Service, r.Key()))))
	}
	if len(d.Routes) > 0 {
		document.Content = append(document.Content, textNode("x-jaco-routes"), &routes)
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(document); err != nil {
		return nil, fmt.Errorf("encode the configuration of %s: %w", name, err)
	}
	return out.Bytes(), nil
}

// setEnvironment replaces a service's field environment with its effective variables, which include those of
// the env files.
func setEnvironment(service *value, variables map[string]string) {
	if len(variables) == 0 {
		return
	}
	all := &value{shape: mapping}
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		all.entries = append(all.entries, entry{key: name, value: &value{shape: scalar, scalar: HideSecrets("environment."+name, variables[name])}})
	}
	if e := service.get("environment"); e != nil {
		e.value = all
		return
	}
	service.entries = append(service.entries, entry{key: "environment", value: all})
}

// showPlaceholders writes each encrypted variable in a tree as ${NAME}.
func showPlaceholders(v *value, x *expander) {
	if hasPlaceholder(v.text) {
		v.text = x.display(v.text)
		v.scalar = v.text
	}
	for _, e := range v.entries {
		showPlaceholders(e.value, x)
	}
	for _, item := range v.items {
		showPlaceholders(item, x)
	}
}

func configNode(v *value) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	switch text, isText := v.scalar.(string); {
	case v.shape == mapping:
		for _, e := range v.entries {
			n.Content = append(n.Content, textNode(e.key), configNode(e.value))
		}
	case v.shape != scalar:
		n.Kind = yaml.SequenceNode
		for i, item := range v.items {
			n.Content = append(n.Content, configNode(item))
			flag := n.Content[max(i-1, 0)].Value
			followsOption := i > 0 && strings.HasPrefix(flag, "-") && !strings.Contains(flag, "=")
			if followsOption && secretguess.Hide(flag, item.text) == secretguess.Hidden {
				n.Content[i] = textNode(secretguess.Hidden) // the value of an option such as --password
			}
		}
	case isText:
		return textNode(HideSecrets("", text))
	default:
		_ = n.Encode(v.scalar) // nil, a boolean or a number
	}
	return n
}

func textNode(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}
