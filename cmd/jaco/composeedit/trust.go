package composeedit

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// AddEntries adds at least one entry, given as lines of YAML, to the top-level list or mapping with the given key.
// It keeps the text of all other entries. New items go at the start of a list, and new keys at the end of a mapping.
func AddEntries(text []byte, key string, lines []string) ([]byte, error) {
	var added yaml.Node
	if err := yaml.Unmarshal([]byte(strings.Join(lines, "\n")), &added); err != nil {
		return nil, err
	}
	entries := added.Content[0]
	return edit(text, func(d *document) {
		switch old := d.unshared(d.root, key); {
		case old == nil || len(old.Content) == 0:
			d.set(d.root, key, entries)
		case old.Kind == yaml.SequenceNode:
			old.Content = slices.Concat(entries.Content, old.Content)
		default:
			old.Content = slices.Concat(old.Content, entries.Content)
		}
	})
}

// AddSetting adds a top-level field to a trust.yaml, unless the file has that field.
func AddSetting(text []byte, name, value string) (edited []byte, isAdded bool, err error) {
	edited, err = edit(text, func(d *document) {
		if isAdded = indexOf(d.root, name) < 0; isAdded {
			d.set(d.root, name, scalar(value))
		}
	})
	return edited, isAdded, err
}

// RemoveSettings removes top-level fields from a trust.yaml, if the file has them.
func RemoveSettings(text []byte, names ...string) ([]byte, error) {
	return edit(text, func(d *document) {
		for _, name := range names {
			d.remove(d.root, name)
		}
	})
}

// TrustVersion returns the version in a trust.yaml.
func TrustVersion(text []byte) (int, error) {
	_, version, err := findVersion(text)
	return version, err
}

// SetTrustVersion changes only the number of the version in a trust.yaml.
func SetTrustVersion(text []byte, version int) ([]byte, error) {
	node, _, err := findVersion(text)
	if err != nil {
		return nil, err
	}
	lines := bytes.SplitAfter(text, []byte("\n"))
	if node.Line > len(lines) {
		return nil, errors.New("JACO cannot keep the line endings of this file")
	}
	line := []rune(string(lines[node.Line-1]))
	start := min(node.Column-1, len(line))
	rest := bytes.Replace([]byte(string(line[start:])), []byte(node.Value), []byte(strconv.Itoa(version)), 1)
	lines[node.Line-1] = append([]byte(string(line[:start])), rest...)
	return bytes.Join(lines, nil), nil
}

func findVersion(text []byte) (*yaml.Node, int, error) {
	root, err := parse(text)
	if err != nil {
		return nil, 0, err
	}
	node := ownValue(root, "version")
	if node == nil {
		return nil, 0, errors.New("the field version is missing")
	}
	version, err := strconv.Atoi(node.Value)
	if err != nil {
		return nil, 0, fmt.Errorf("line %d: version is not a number", node.Line)
	}
	return node, version, nil
}

// Grant is an entry of `allow` in trust.yaml.
type Grant struct {
	Deployment  string // the name of the folder
	Environment string // "" for a deployment without environments
	Privileges  []string
}

// AddGrants adds privileges to a trust.yaml, and does not change its version. It extends an existing entry only if
// that entry is for exactly the same deployment and environment, so no other deployment gains a privilege.
func AddGrants(text []byte, grants []Grant) ([]byte, error) {
	return edit(text, func(d *document) {
		allow := ownValue(d.root, "allow")
		if allow == nil || len(allow.Content) == 0 {
			allow = &yaml.Node{Kind: yaml.SequenceNode}
			d.set(d.root, "allow", allow)
		}
		for _, g := range grants {
			at := slices.IndexFunc(allow.Content, g.matches)
			if at < 0 {
				at, allow.Content = len(allow.Content), append(allow.Content, g.emptyEntry())
			}
			list := ownValue(allow.Content[at], "privileges")
			for _, privilege := range g.Privileges {
				if !slices.ContainsFunc(list.Content, func(n *yaml.Node) bool { return n.Value == privilege }) {
					list.Content = append(list.Content, word(privilege))
				}
			}
		}
	})
}

// matches reports whether an entry of `allow` applies to the grant's deployment and environment, and to no other.
func (g Grant) matches(entry *yaml.Node) bool {
	var e struct {
		Deployment   string
		Environments []string
		Privileges   []string
	}
	if entry.Decode(&e) != nil || e.Deployment != g.Deployment || e.Privileges == nil || ownValue(entry, "privileges") == nil {
		return false
	}
	return g.Environment == "" && len(e.Environments) == 0 || slices.Equal(e.Environments, []string{g.Environment})
}

func (g Grant) emptyEntry() *yaml.Node {
	entry := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{scalar("deployment"), word(g.Deployment)}}
	if g.Environment != "" {
		entry.Content = append(entry.Content, scalar("environments"), &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{word(g.Environment)}})
	}
	entry.Content = append(entry.Content, scalar("privileges"), &yaml.Node{Kind: yaml.SequenceNode})
	return entry
}

// word returns a string that is quoted in the same way as in messages.
func word(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if yamlhint.Word(text) != text {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}
