package signing

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// Limits of a trust.yaml, far above normal use.
const (
	maxTrustSize  = 256 << 10
	maxTrustDepth = 8
	maxTrustNodes = 20_000
)

// yamlLine extracts the line number and the message from an error of the YAML library.
var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)`)

// trustError returns an error for a line of trust.yaml.
func trustError(line int, format string, args ...any) error {
	return fmt.Errorf("%s:%d: %w", trustFile, line, fmt.Errorf(format, args...))
}

// readYAML parses trust.yaml into nodes. It accepts a single document without anchors, aliases or
// tags, so that every value is written out where it is used.
func readYAML(data []byte) (*yaml.Node, error) {
	if len(data) > maxTrustSize {
		return nil, trustError(1, "the file has %d bytes, the limit is %d", len(data), maxTrustSize)
	}
	if !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0 {
		return nil, trustError(1, "the file is not UTF-8 text")
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	var document, second yaml.Node
	switch err := decoder.Decode(&document); {
	case errors.Is(err, io.EOF):
		return nil, trustError(1, "empty file")
	case err != nil:
		return nil, syntaxError(err, data)
	}
	switch err := decoder.Decode(&second); {
	case err == nil:
		return nil, trustError(second.Line, "the file must contain only one YAML document")
	case !errors.Is(err, io.EOF):
		return nil, syntaxError(err, data)
	}
	if document.Kind != yaml.DocumentNode || len(document.Content) != 1 {
		return nil, trustError(1, "empty file")
	}
	root := document.Content[0]
	return root, checkNodes(root)
}

// syntaxError converts an error of the YAML library to the FILE:LINE format.
func syntaxError(err error, data []byte) error {
	match := yamlLine.FindStringSubmatch(err.Error())
	if match == nil {
		return trustError(1, "%w", err)
	}
	line, _ := strconv.Atoi(match[1]) // 0 if the error has no line number
	if hint, found := yamlhint.Tab(data, line); found {
		return trustError(hint.Line, "%s; %s", match[2], hint.Message)
	}
	return trustError(max(line, 1), "%s", match[2])
}

// checkNodes rejects anchors, aliases, tags, and documents that are too large or too deep. It does
// not recurse, because the depth is untrusted.
func checkNodes(root *yaml.Node) error {
	type item struct {
		node  *yaml.Node
		depth int
	}
	seen := 0
	for stack := []item{{root, 1}}; len(stack) > 0; {
		it := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		n := it.node
		seen++
		switch {
		case seen > maxTrustNodes:
			return trustError(n.Line, "more than %d values", maxTrustNodes)
		case it.depth > maxTrustDepth:
			return trustError(n.Line, "nested more than %d levels deep", maxTrustDepth)
		case n.Kind == yaml.AliasNode || n.Anchor != "":
			return trustError(n.Line, "anchors and aliases are not allowed")
		case n.Style&yaml.TaggedStyle != 0:
			return trustError(n.Line, "the tag %s is not allowed", n.Tag)
		}
		for _, child := range slices.Backward(n.Content) {
			stack = append(stack, item{child, it.depth + 1})
		}
	}
	return nil
}

// fields returns the values of a mapping by key. Unknown and duplicate keys are errors.
func fields(n *yaml.Node, what string, known ...string) (map[string]*yaml.Node, error) {
	found := make(map[string]*yaml.Node)
	err := eachField(n, what, func(key, value *yaml.Node) error {
		if !slices.Contains(known, key.Value) {
			return trustError(key.Line, "unknown field %q in %s", clip([]byte(key.Value)), what)
		}
		found[key.Value] = value
		return nil
	})
	return found, err
}

// eachField calls fn for every pair of a mapping, in the file's order.
func eachField(n *yaml.Node, what string, fn func(key, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return trustError(n.Line, "%s: expected a mapping, got %s", what, kindName(n))
	}
	seen := make(map[string]bool)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if key.Kind != yaml.ScalarNode || key.Tag != "!!str" {
			return trustError(key.Line, "%s: expected a string as the key", what)
		}
		if seen[key.Value] {
			return trustError(key.Line, "duplicate field %q in %s", clip([]byte(key.Value)), what)
		}
		seen[key.Value] = true
		if err := fn(key, value); err != nil {
			return err
		}
	}
	return nil
}

// items returns the values of a list.
func items(n *yaml.Node, what string) ([]*yaml.Node, error) {
	if n.Kind != yaml.SequenceNode {
		return nil, trustError(n.Line, "%s: expected a list, got %s", what, kindName(n))
	}
	return n.Content, nil
}

// text returns a string.
func text(n *yaml.Node, what string) (string, error) {
	if n.Kind != yaml.ScalarNode || n.Tag != "!!str" {
		return "", trustError(n.Line, "%s: expected a string, got %s", what, kindName(n))
	}
	return n.Value, nil
}

// texts returns a list of strings without duplicates.
func texts(n *yaml.Node, what string) ([]string, error) {
	nodes, err := items(n, what)
	if err != nil {
		return nil, err
	}
	values := make([]string, len(nodes))
	seen := make(map[string]bool, len(nodes))
	for i, node := range nodes {
		if values[i], err = text(node, what); err != nil {
			return nil, err
		}
		if seen[values[i]] {
			return nil, trustError(node.Line, "%s: duplicate entry %q", what, clip([]byte(values[i])))
		}
		seen[values[i]] = true
	}
	return values, nil
}

// number returns a positive integer, which must be written in plain decimal digits.
func number(n *yaml.Node, what string) (int, error) {
	value, err := strconv.ParseInt(n.Value, 10, 32)
	if n.Kind != yaml.ScalarNode || n.Tag != "!!int" || err != nil || value < 1 || n.Value[0] == '+' || n.Value[0] == '0' {
		return 0, trustError(n.Line, "%s: expected a positive integer, got %s%s", what, kindName(n), quotesHint(n))
	}
	return int(value), nil
}

// flag returns a boolean.
func flag(n *yaml.Node, what string) (bool, error) {
	if n.Tag == "!!bool" && n.Value != strings.ToLower(n.Value) {
		return false, trustError(n.Line, "%s: expected true or false in lower case, got %s", what, kindName(n))
	}
	if n.Kind != yaml.ScalarNode || n.Tag != "!!bool" || (n.Value != "true" && n.Value != "false") {
		return false, trustError(n.Line, "%s: expected true or false, got %s%s", what, kindName(n), quotesHint(n))
	}
	return n.Value == "true", nil
}

// choice returns the node's string value, which must be one of the given words.
func choice(n *yaml.Node, what string, words ...string) (string, error) {
	value, err := text(n, what)
	if err != nil {
		return "", err
	}
	if !slices.Contains(words, value) {
		return "", trustError(n.Line, "%s: expected %s, got %s", what, strings.Join(words, " or "), kindName(n))
	}
	return value, nil
}

// duration returns a positive duration.
func duration(n *yaml.Node, what string) (time.Duration, error) {
	value, err := time.ParseDuration(n.Value)
	if n.Kind != yaml.ScalarNode || n.Tag != "!!str" || err != nil || value <= 0 {
		return 0, trustError(n.Line, "%s: expected a duration such as 72h or 90m, got %s", what, kindName(n))
	}
	return value, nil
}

// instant returns an RFC 3339 time or a date. For a date, it returns midnight UTC and sets isDate.
func instant(n *yaml.Node, what string) (when time.Time, isDate bool, err error) {
	if n.Kind == yaml.ScalarNode && (n.Tag == "!!timestamp" || n.Tag == "!!str") {
		if when, err := time.Parse(time.DateOnly, n.Value); err == nil {
			return when, true, nil
		}
		if when, err := time.Parse(time.RFC3339, n.Value); err == nil {
			return when.UTC(), false, nil
		}
	}
	return time.Time{}, false, trustError(n.Line,
		"%s: expected a date (2027-12-31) or a time (2027-12-31T18:00:00Z), got %s", what, kindName(n))
}

// quotesHint returns a hint to append to an error if the node is a number or a boolean in quotes.
func quotesHint(n *yaml.Node) string {
	if n.Tag != "!!str" {
		return ""
	}
	return yamlhint.Quotes(n.Value)
}

// kindName describes a value for an error message.
func kindName(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Tag == "!!null":
		return "an empty value"
	}
	return strconv.Quote(strings.ToValidUTF8(string(clip([]byte(n.Value))), ""))
}
