package composeedit

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// edit applies a change to a YAML file. The YAML library loses blank lines and spacing, so edit encodes
// only the smallest entries of block mappings and lists that contain a change, and copies all other lines.
func edit(text []byte, change func(*document)) ([]byte, error) {
	before, err := parse(text)
	if err != nil {
		return nil, err
	}
	after, _ := parse(text) // a second copy
	change(&document{after})
	w := &writer{lines: slices.Collect(strings.Lines(string(text))), newline: "\n", indent: 2}
	if bytes.Contains(text, []byte("\r\n")) {
		w.newline = "\r\n"
	}
	for i := 1; i < len(before.Content); i += 2 {
		if value := before.Content[i]; isBlockMapping(value) {
			w.indent = max(value.Content[0].Column-before.Content[0].Column, 2)
			break
		}
	}
	switch {
	case isBlockMapping(before):
		w.mapping(before, after, len(w.lines))
	case before.Line == 0:
		w.copyTo(len(w.lines))
		w.encode(after, 0)
	default:
		w.replace(before.Line-1, w.contentEnd(before.Line-1, len(w.lines)), after, 0)
	}
	w.copyTo(len(w.lines))
	if written, err := parse(w.out.Bytes()); w.err != nil || err != nil || !equal(written, after) {
		return nil, errors.Join(errors.New("JACO cannot keep the layout of this file"), w.err)
	}
	return w.out.Bytes(), nil
}

func isBlockMapping(n *yaml.Node) bool {
	return n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle == 0 && len(n.Content) > 0
}

// customTag returns a tag such as !override, or "".
func customTag(n *yaml.Node) string {
	if strings.HasPrefix(n.Tag, "!!") {
		return ""
	}
	return n.Tag
}

// equal compares two trees, and ignores styles and comments.
func equal(a, b *yaml.Node) bool {
	return a.Kind == b.Kind && a.Anchor == b.Anchor && customTag(a) == customTag(b) && (a.Value == b.Value || isNull(a) && isNull(b)) &&
		slices.EqualFunc(a.Content, b.Content, equal)
}

// writer produces the edited text. Its line numbers start at 0.
type writer struct {
	lines   []string // the original text
	next    int      // the first line that has been neither copied nor replaced
	newline string
	indent  int
	out     bytes.Buffer
	err     error
}

// copyTo copies the original lines before the given line.
func (w *writer) copyTo(line int) {
	for ; w.next < min(line, len(w.lines)); w.next++ {
		w.out.WriteString(w.lines[w.next])
	}
}

// contentEnd returns the end of a range of lines without its trailing blank lines and comments.
func (w *writer) contentEnd(start, end int) int {
	for end = min(end, len(w.lines)); end > start+1; end-- {
		if line := strings.TrimSpace(w.lines[end-1]); line != "" && line[0] != '#' && line != "..." {
			break
		}
	}
	return end
}

// mapping writes the changes of a block mapping that ends before the given line.
func (w *writer) mapping(before, after *yaml.Node, limit int) {
	column, end := before.Content[0].Column-1, 0
	entry := func(i int) *yaml.Node { return &yaml.Node{Kind: yaml.MappingNode, Content: after.Content[i : i+2]} }
	for i := 0; i < len(before.Content); i += 2 {
		key, old, next := before.Content[i], before.Content[i+1], limit
		if i+2 < len(before.Content) {
			next = before.Content[i+2].Line - 1
		}
		end = w.contentEnd(key.Line-1, next)
		switch at := indexOf(after, key.Value); {
		case at < 0:
			w.copyTo(key.Line - 1)
			w.next = end
		case equal(old, after.Content[at+1]):
		case isBlockMapping(old) && isBlockMapping(after.Content[at+1]) && hasSameHeader(old, after.Content[at+1]):
			w.mapping(old, after.Content[at+1], end)
		case w.isBlockList(old) && hasSameHeader(old, after.Content[at+1]):
			w.list(old, after.Content[at+1], end)
		default:
			w.replace(key.Line-1, end, entry(at), column)
		}
	}
	for i := 0; i < len(after.Content); i += 2 {
		if indexOf(before, after.Content[i].Value) < 0 {
			w.replace(end, end, entry(i), column)
		}
	}
}

// isBlockList reports whether a node of the original text is a list in which each item starts on the line of its dash.
func (w *writer) isBlockList(n *yaml.Node) bool {
	lacksDash := func(item *yaml.Node) bool {
		return item.Line > len(w.lines) || !strings.HasPrefix(strings.TrimLeft(w.lines[item.Line-1], " "), "- ")
	}
	return n.Kind == yaml.SequenceNode && n.Style&yaml.FlowStyle == 0 && len(n.Content) > 0 && !slices.ContainsFunc(n.Content, lacksDash)
}

// hasSameHeader reports whether a changed collection can keep the text before its first entry.
func hasSameHeader(before, after *yaml.Node) bool {
	return before.Kind == after.Kind && before.Anchor == after.Anchor && customTag(before) == customTag(after) && len(after.Content) > 0
}

// list writes the changes of a block list that ends before the given line.
func (w *writer) list(before, after *yaml.Node, limit int) {
	column, end, rest := strings.Index(w.lines[before.Content[0].Line-1], "-"), 0, after.Content
	for i, old := range before.Content {
		next := limit
		if i+1 < len(before.Content) {
			next = before.Content[i+1].Line - 1
		}
		end = w.contentEnd(old.Line-1, next)
		surplus := len(rest) - (len(before.Content) - i)
		inserted := slices.IndexFunc(rest, func(item *yaml.Node) bool { return equal(old, item) })
		if inserted > 0 && inserted <= surplus {
			at := w.contentEnd(0, old.Line-1) // above the comments of the old item
			w.replace(at, at, &yaml.Node{Kind: yaml.SequenceNode, Content: rest[:inserted]}, column)
			rest = rest[inserted:]
		}
		switch {
		case len(rest) > 0 && equal(old, rest[0]):
		case surplus < 0: // the item was removed
			w.copyTo(old.Line - 1)
			w.next = end
			continue
		case isBlockMapping(old) && hasSameHeader(old, rest[0]) && slices.EqualFunc(old.Content[:2], rest[0].Content[:2], equal):
			w.mapping(old, rest[0], end) // the line of the dash does not change
		default:
			w.replace(old.Line-1, end, &yaml.Node{Kind: yaml.SequenceNode, Content: rest[:1]}, column)
		}
		rest = rest[1:]
	}
	if len(rest) > 0 {
		w.replace(end, end, &yaml.Node{Kind: yaml.SequenceNode, Content: rest}, column)
	}
}

// replace writes a mapping or a list in place of a range of lines. The comments around that range stay in the
// text, so they are removed from the node.
func (w *writer) replace(start, end int, mapping *yaml.Node, column int) {
	w.copyTo(start)
	w.next = end
	mapping.HeadComment, mapping.Content[0].HeadComment = "", ""
	for n := mapping; ; n = n.Content[len(n.Content)-1] {
		if n.FootComment = ""; len(n.Content) == 0 {
			break
		}
		if n.Kind == yaml.MappingNode {
			n.Content[len(n.Content)-2].FootComment = ""
		}
	}
	w.encode(mapping, column)
}

// encode writes a node, indented to a column.
func (w *writer) encode(n *yaml.Node, column int) {
	walk(n, func(n *yaml.Node) {
		if n.Tag == "!!merge" { // the encoder would print this tag
			n.Tag = ""
		}
		if isNull(n) && n.Value == "" { // in flow style, the encoder would print an empty string
			n.Value = "null"
		}
	})
	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(w.indent)
	w.err = errors.Join(w.err, encoder.Encode(n), encoder.Close())
	if w.out.Len() > 0 && !bytes.HasSuffix(w.out.Bytes(), []byte("\n")) {
		w.out.WriteString(w.newline)
	}
	for line := range strings.Lines(text.String()) {
		if line = strings.TrimSuffix(line, "\n"); line != "" {
			w.out.WriteString(strings.Repeat(" ", column))
		}
		w.out.WriteString(line + w.newline)
	}
}
