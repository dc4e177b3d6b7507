package composeedit

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// AddRecipients adds age recipients to the rules of a .sops.yaml that apply to the shared files. If such a rule also
// applies to a withheld file, a copy of the rule for only the shared files gets the recipients.
func AddRecipients(text []byte, recipients, shared, withheld []string) ([]byte, error) {
	return edit(text, func(d *document) {
		rules := ownValue(d.root, "creation_rules")
		if rules == nil {
			return
		}
		sharedBy, withheldBy := filesByRule(rules, shared), filesByRule(rules, withheld)
		for _, rule := range slices.Clone(rules.Content) {
			files := sharedBy[rule]
			if len(files) == 0 || rule.Kind != yaml.MappingNode {
				continue
			}
			missing := slices.DeleteFunc(slices.Clone(recipients), func(recipient string) bool { return mentions(rule, recipient) })
			if len(missing) == 0 {
				continue
			}
			if len(withheldBy[rule]) > 0 {
				narrow := d.ruleForFiles(rule, files)
				rules.Content = slices.Insert(rules.Content, slices.Index(rules.Content, rule), narrow)
				rule = narrow
			}
			d.addAge(rule, missing)
		}
	})
}

// filesByRule groups files by the first rule that matches, as sops does.
func filesByRule(rules *yaml.Node, files []string) map[*yaml.Node][]string {
	groups := map[*yaml.Node][]string{}
	for _, file := range files {
		at := slices.IndexFunc(rules.Content, func(rule *yaml.Node) bool {
			pattern := mergedValue(rule, "path_regex")
			if pattern == nil {
				return true
			}
			matches, _ := regexp.MatchString(resolve(pattern).Value, file) // sops reports an invalid expression
			return matches
		})
		if at >= 0 {
			groups[rules.Content[at]] = append(groups[rules.Content[at]], file)
		}
	}
	return groups
}

// mentions reports whether a value, or a value that it refers to, contains a recipient.
func mentions(n *yaml.Node, recipient string) bool {
	n = resolve(n)
	return strings.Contains(n.Value, recipient) || slices.ContainsFunc(n.Content, func(child *yaml.Node) bool { return mentions(child, recipient) })
}

// expand returns a deep copy without anchors, aliases and comments.
func expand(n *yaml.Node) *yaml.Node {
	n = resolve(n)
	c := &yaml.Node{Kind: n.Kind, Style: n.Style, Tag: n.Tag, Value: n.Value}
	for _, child := range n.Content {
		c.Content = append(c.Content, expand(child))
	}
	return c
}

// ruleForFiles returns a copy of a rule that matches only the given files.
func (d *document) ruleForFiles(rule *yaml.Node, files []string) *yaml.Node {
	var patterns []string
	for _, file := range files {
		patterns = append(patterns, regexp.QuoteMeta(file))
	}
	narrow := expand(rule)
	d.set(narrow, "path_regex", scalar("^("+strings.Join(patterns, "|")+")$"))
	return narrow
}

// addAge adds recipients to one rule, and to no rule that shares its list through an anchor.
func (d *document) addAge(rule *yaml.Node, recipients []string) {
	d.expandAliases(rule)
	isGroup := false
	if groups := d.unshared(rule, "key_groups"); groups != nil && len(groups.Content) > 0 {
		if groups.Content[0].Kind == yaml.AliasNode {
			groups.Content[0] = expand(groups.Content[0])
		}
		rule, isGroup = groups.Content[0], true
	}
	list := d.unshared(rule, "age")
	if list == nil || isNull(list) {
		list = &yaml.Node{Kind: yaml.ScalarNode}
		if isGroup {
			list.Kind = yaml.SequenceNode
		}
		d.set(rule, "age", list)
	}
	if list.Kind == yaml.ScalarNode {
		list.Value = strings.TrimPrefix(strings.TrimRight(list.Value, ", \n")+","+strings.Join(recipients, ","), ",")
		return
	}
	for _, recipient := range recipients {
		list.Content = append(list.Content, scalar(recipient))
	}
}

// unshared returns the value of a key, or nil. It first copies a value that is an alias, or is merged from another mapping.
func (d *document) unshared(mapping *yaml.Node, key string) *yaml.Node {
	value := mergedValue(mapping, key)
	if value != nil && (value.Kind == yaml.AliasNode || ownValue(mapping, key) == nil) {
		value = expand(value)
		d.set(mapping, key, value)
	}
	return value
}

// RemoveRecipients removes the matching keys from all lists and comma-separated strings of a .sops.yaml.
func RemoveRecipients(text []byte, matches func(recipient string) bool) ([]byte, error) {
	return edit(text, func(d *document) { removeRecipients(d.root, matches) })
}

// removeRecipients edits a value, and reports whether it was a string with only matching keys. The caller then deletes it.
func removeRecipients(n *yaml.Node, matches func(string) bool) (isEmpty bool) {
	switch n.Kind {
	case yaml.MappingNode:
		for i := len(n.Content) - 2; i >= 0; i -= 2 {
			if removeRecipients(n.Content[i+1], matches) {
				n.Content = slices.Delete(n.Content, i, i+2)
			}
		}
	case yaml.SequenceNode:
		n.Content = slices.DeleteFunc(n.Content, func(item *yaml.Node) bool { return removeRecipients(item, matches) })
	default:
		n = resolve(n)
		all := strings.Split(strings.TrimRight(n.Value, ", \n"), ",")
		kept := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return matches(strings.TrimSpace(key)) })
		if len(kept) > 0 && len(kept) < len(all) {
			n.Value = strings.TrimSpace(strings.Join(kept, ","))
		}
		return len(kept) == 0
	}
	return false
}
