package signing

import (
	"errors"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// imagesFile holds the values of the variables that are image tags.
const imagesFile = "images.env"

const (
	tagPattern    = `\w[\w.-]{0,127}`
	digestPattern = `@sha256:[0-9a-f]{64}`
	namePattern   = `[A-Za-z_]\w*`
)

var (
	// imageParts splits an image reference into its repository, tag and digest. A tag has no slash,
	// so a registry's port belongs to the repository.
	imageParts = regexp.MustCompile(`^(\S+?)(:` + tagPattern + `)?(` + digestPattern + `)?$`)
	// imageVariable splits a line of images.env into its variable, tag and digest.
	imageVariable = regexp.MustCompile(`^(` + namePattern + `)=(` + tagPattern + `)(` + digestPattern + `)?\r?$`)
	// variableUse matches the start of $NAME or ${NAME…}.
	variableUse = regexp.MustCompile(`\$\{?(` + namePattern + `)`)
	// variableTag matches an image whose whole tag is a variable.
	variableTag = regexp.MustCompile(`.:\$(?:(` + namePattern + `)|\{(` + namePattern + `)(?::?[-?][^{}$]*)?\})$`)
)

// isTagChange reports whether two references name the same repository, and the second has a tag or
// a digest. The second must have a digest if the first has one.
func isTagChange(old, next string) bool {
	was, now := imageParts.FindStringSubmatch(old), imageParts.FindStringSubmatch(next)
	if was == nil || now == nil || was[1] != now[1] {
		return false
	}
	// "sha256:…" is the id of any local image. After a variable, the tag may come from the variable.
	name := was[1][strings.LastIndexByte(was[1], '/')+1:]
	if was[1] == "sha256" || strings.ContainsAny(name, "${}:@") {
		return false
	}
	hasTag := now[2] != ""
	hasDigest := now[3] != ""
	hadDigest := was[3] != ""
	return hasDigest || hasTag && !hadDigest
}

// changedImageVariables returns the variables whose values differ between two versions of
// images.env. It returns nil if anything else differs, or if a value loses its digest.
func changedImageVariables(old, next string) []string {
	before, after := strings.Split(old, "\n"), strings.Split(next, "\n")
	if len(before) != len(after) {
		return nil
	}
	var names []string
	for i := range before {
		if before[i] == after[i] {
			continue
		}
		was, now := imageVariable.FindStringSubmatch(before[i]), imageVariable.FindStringSubmatch(after[i])
		if was == nil || now == nil {
			return nil
		}
		sameVariable := was[1] == now[1]
		dropsDigest := was[3] != "" && now[3] == ""
		if !sameVariable || dropsDigest {
			return nil
		}
		names = append(names, was[1])
	}
	return names
}

// onlyImageTagsDiffer reports whether two compose files differ only in the tags and digests of the
// images of services and jobs. The parsed documents show which values changed and what they mean.
// The texts show that no other byte changed.
func onlyImageTagsDiffer(old, next string) bool {
	before, after := parseYAMLDocument(old), parseYAMLDocument(next)
	if before == nil || after == nil {
		return false
	}
	images, lines := imageNodes(before), strings.Split(old, "\n")
	for stack := [][2]*yaml.Node{{before, after}}; len(stack) > 0; {
		a, b := stack[len(stack)-1][0], stack[len(stack)-1][1]
		stack = stack[:len(stack)-1]
		sameType := a.Kind == b.Kind && a.Tag == b.Tag
		sameNotation := a.Style == b.Style && a.Anchor == b.Anchor
		if !sameType || !sameNotation || len(a.Content) != len(b.Content) {
			return false
		}
		if a.Value != b.Value {
			if !images[a] || !isTagChange(a.Value, b.Value) || a.Line > len(lines) {
				return false
			}
			lines[a.Line-1] = strings.Replace(lines[a.Line-1], a.Value, b.Value, 1)
		}
		for i := range a.Content {
			stack = append(stack, [2]*yaml.Node{a.Content[i], b.Content[i]})
		}
	}
	return strings.Join(lines, "\n") == next
}

// parseYAMLDocument returns the root node of a text with exactly one YAML document, or nil.
func parseYAMLDocument(text string) *yaml.Node {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	var document, second yaml.Node
	if decoder.Decode(&document) != nil || !errors.Is(decoder.Decode(&second), io.EOF) || len(document.Content) != 1 {
		return nil
	}
	return document.Content[0]
}

// composeRole is the meaning of a node in a compose file. Through aliases, a node can have several.
type composeRole uint8

const (
	roleFile     composeRole = 1 << iota
	roleServices             // the value of "services" or "jobs"
	roleService
	roleImage
	roleOther
	roleUnused composeRole = 0 // a top-level extension, which takes effect only through aliases
)

// child returns the role of the value under a key, in a mapping with role r.
func (r composeRole) child(key *yaml.Node) composeRole {
	switch {
	case key.Kind != yaml.ScalarNode:
		return roleOther
	case key.Tag == "!!merge":
		return r
	case r == roleFile && (key.Value == "services" || key.Value == "jobs"):
		return roleServices
	case r == roleFile && strings.HasPrefix(key.Value, "x-") && !strings.HasPrefix(key.Value, "x-jaco"):
		return roleUnused
	case r == roleServices && !strings.HasPrefix(key.Value, "x-"):
		return roleService
	case r == roleService && key.Value == "image":
		return roleImage
	}
	return roleOther
}

// imageNodes returns the scalars of a compose file that are used as an image and as nothing else.
// It omits block scalars. It visits each node at most once per role, so aliases cannot multiply the
// work. The root may be nil.
func imageNodes(root *yaml.Node) map[*yaml.Node]bool {
	type use struct {
		node   *yaml.Node
		role   composeRole
		merged bool // the node is the value of a merge key, which may be a list of mappings
	}
	roles := map[*yaml.Node]composeRole{}
	for stack := []use{{node: root, role: roleFile}}; len(stack) > 0; {
		u := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		n := u.node
		if n != nil && n.Kind == yaml.SequenceNode && !u.merged && u.role != roleUnused {
			u.role = roleOther
		}
		if n == nil || roles[n]&u.role == u.role {
			continue
		}
		roles[n] |= u.role
		stack = append(stack, use{n.Alias, u.role, u.merged})
		for i, child := range n.Content {
			switch {
			case n.Kind != yaml.MappingNode:
				stack = append(stack, use{node: child, role: u.role})
			case i%2 == 0:
				stack = append(stack, use{node: child, role: roleOther})
			default:
				key := n.Content[i-1]
				stack = append(stack, use{child, u.role.child(key), key.Tag == "!!merge"})
			}
		}
	}
	images := map[*yaml.Node]bool{}
	for n, role := range roles {
		if role == roleImage && n.Kind == yaml.ScalarNode && n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) == 0 {
			images[n] = true
		}
	}
	return images
}
