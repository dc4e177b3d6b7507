package desired

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	yaml "go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// shape is the kind of a YAML value: scalar, list or mapping.
type shape int

const (
	scalar shape = iota
	list
	mapping
)

// value is a node of a YAML document, with its line number. Aliases and merge keys are already
// resolved. Values are never shared, so they may be modified in place.
type value struct {
	shape  shape
	line   int
	text   string // a scalar's source text
	scalar any    // nil, bool, int, int64, uint64, float64 or string
	tag    string // resetTag, overrideTag or ""
	// variable is the name of the variable that supplies an image's tag. It is set only on the
	// image of a service with x-jaco-update.
	variable string
	// template is the text of a service's image before interpolation.
	template string
	// unexpanded is the text of a compose file's scalar before interpolation, or "" if it has no $.
	unexpanded string
	entries    []entry
	items      []*value
}

// The YAML tags with which a compose file removes or replaces a value from an earlier file.
const (
	resetTag    = "!reset"
	overrideTag = "!override"
)

// isNull reports whether v is a YAML null.
func (v *value) isNull() bool { return v.shape == scalar && v.scalar == nil }

// entry is a key and its value in a mapping.
type entry struct {
	key   string
	line  int // line number of the key
	value *value
}

// get returns the entry with the given key, or nil.
func (v *value) get(key string) *entry {
	if v == nil {
		return nil
	}
	for i := range v.entries {
		if v.entries[i].key == key {
			return &v.entries[i]
		}
	}
	return nil
}

// child returns the value of the given key, or nil.
func (v *value) child(key string) *value {
	if e := v.get(key); e != nil {
		return e.value
	}
	return nil
}

// remove removes and returns the entry with the given key. It returns nil if there is none.
func (v *value) remove(key string) *entry {
	for i, e := range v.entries {
		if e.key == key {
			v.entries = slices.Delete(v.entries, i, i+1)
			return &e
		}
	}
	return nil
}

// shiftLines adds the given offset to all line numbers in the tree.
func (v *value) shiftLines(by int) {
	v.line += by
	for i := range v.entries {
		v.entries[i].line += by
		v.entries[i].value.shiftLines(by)
	}
	for _, item := range v.items {
		item.shiftLines(by)
	}
}

// copy returns a deep copy of v, and adds the number of copied YAML nodes to the given counter. The
// copy is incomplete if the counter exceeds MaxNodes.
func (v *value) copy(nodes *int) *value {
	if *nodes++; *nodes > MaxNodes {
		return &value{line: v.line}
	}
	c := *v
	c.entries, c.items = slices.Clone(v.entries), slices.Clone(v.items)
	for i := range c.entries {
		c.entries[i].value = c.entries[i].value.copy(nodes)
	}
	for i := range c.items {
		c.items[i] = c.items[i].copy(nodes)
	}
	return &c
}

// plain converts v to the maps and slices that compose-go and the schema validator expect.
func (v *value) plain() any {
	switch v.shape {
	case list:
		out := make([]any, len(v.items))
		for i, item := range v.items {
			out[i] = item.plain()
		}
		return out
	case mapping:
		out := make(map[string]any, len(v.entries))
		for _, e := range v.entries {
			out[e.key] = e.value.plain()
		}
		return out
	default:
		return v.scalar
	}
}

// parseDocument parses a YAML mapping and enforces the size limits. It returns nil after reporting
// a problem, or if the budget is exceeded. An empty document yields an empty mapping.
func parseDocument(data []byte, rep *report) *value { return parse(data, rep, false) }

// parseComposeFile is like parseDocument, but also accepts the tags !reset and !override.
func parseComposeFile(data []byte, rep *report) *value { return parse(data, rep, true) }

func parse(data []byte, rep *report, overrides bool) *value {
	if len(data) > MaxFileBytes {
		rep.addf(0, "", "%d bytes, more than the limit of %d per file", len(data), MaxFileBytes)
		return nil
	}
	if !rep.budget.spend(len(data), parseCost) {
		return nil
	}
	if tooManyItems(data) {
		rep.addf(0, "", "more than the limit of %d YAML nodes", MaxNodes)
		return nil
	}
	if line := notUTF8(data); line > 0 {
		rep.addf(line, "", "%s", saveAsUTF8)
		return nil
	}
	if rep.refusesHiddenText(data) {
		return nil
	}
	if hint, found := yamlhint.Space(data); found {
		rep.hints[sanitize(rep.file)] = Problem{File: sanitize(rep.file), Line: hint.Line, Message: hint.Message}
	}
	node, err := decodeNode(data)
	if err != nil {
		line, message := yamlError(err)
		if hint, found := yamlhint.Tab(data, line); found {
			message += "; " + hint.Message
		}
		if bytes.HasPrefix(data, []byte("```")) {
			message += "; remove the ``` lines of the Markdown code block"
		}
		rep.addf(line, "", "%s", message)
		return nil
	}
	if node == nil {
		return &value{shape: mapping, line: 1}
	}
	c := converter{overrides: overrides, binary: rep.plaintextSecrets, building: map[*yaml.Node]bool{}}
	v, err := c.convert(node, 0)
	if !rep.budget.spend(c.nodes, itemCost) || err == nil && !rep.budget.spendTree(v, textCost) {
		return nil
	}
	if err != nil {
		if place, ok := errors.AsType[*lineError](err); ok {
			rep.addf(place.line, "", "%s", place.message)
		} else {
			rep.addf(0, "", "%s", err)
		}
		return nil
	}
	rep.checkLimit(yamlNodesLimit, 0, c.nodes)
	rep.checkLimit(entriesLimit, c.longestLine, c.longest)
	if v.shape == scalar && v.scalar == nil {
		return &value{shape: mapping, line: 1}
	}
	if v.shape != mapping {
		rep.addf(v.line, "", "the document must be a mapping")
		return nil
	}
	return v
}

// refusesHiddenText reports a problem, and returns true, if a file of a new revision has a character
// that can hide text in a diff. The revision's signers may not have seen that text.
func (r *report) refusesHiddenText(data []byte) bool {
	if !r.strict {
		return false
	}
	hint, found := yamlhint.HiddenBreak(data)
	if found {
		r.addf(hint.Line, "", "%s", hint.Message)
	}
	return found
}

// saveAsUTF8 is the message for a file in another encoding.
const saveAsUTF8 = "this line is not valid UTF-8: save the file as UTF-8"

// notUTF8 returns the number of the first line that is not valid UTF-8. It returns 0 if data is
// valid or starts with a UTF-16 byte order mark.
func notUTF8(data []byte) int {
	if utf8.Valid(data) || bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		return 0
	}
	line := 0
	for text := range bytes.Lines(data) {
		line++
		if !utf8.Valid(text) {
			break
		}
	}
	return line
}

// errSecondDocument is the error for a file with several YAML documents. compose-go would merge
// them, which a reviewer would not expect.
var errSecondDocument = errors.New("more than one YAML document in the file")

// decodeNode returns the root node of the file's only document, or nil if the file is empty.
func decodeNode(data []byte) (node *yaml.Node, err error) {
	defer func() {
		// The parser should return errors for malformed input. If it panics instead, refuse the
		// file.
		if r := recover(); r != nil {
			node, err = nil, fmt.Errorf("not readable as YAML: %v", r)
		}
	}()
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	var doc yaml.Node
	if err := decoder.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, nil
		}
		return nil, err
	}
	var second yaml.Node
	switch err := decoder.Decode(&second); {
	case err == nil:
		return nil, &lineError{second.Line, errSecondDocument.Error()}
	case !errors.Is(err, io.EOF):
		return nil, err
	}
	if doc.Kind != yaml.DocumentNode || len(doc.Content) != 1 {
		return nil, nil
	}
	return doc.Content[0], nil
}

var yamlLine = regexp.MustCompile(`^line ([0-9]+): `)

// yamlError splits a parser error such as "yaml: line 3: did not find …" into line and message.
func yamlError(err error) (line int, message string) {
	if place, ok := errors.AsType[*lineError](err); ok {
		return place.line, place.message
	}
	message = strings.TrimPrefix(err.Error(), "yaml: ")
	if m := yamlLine.FindStringSubmatch(message); m != nil {
		line, _ = strconv.Atoi(m[1])
		message = message[len(m[0]):]
	}
	return line, "not readable as YAML: " + message
}

// lineError is an error on a specific line of a document.
type lineError struct {
	line    int
	message string
}

func (e *lineError) Error() string { return e.message }

// converter turns the YAML parser's nodes into values. It counts an alias's nodes each time the
// alias is used, so that nested aliases cannot expand without limit.
type converter struct {
	overrides bool // accept resetTag and overrideTag
	binary    bool // accept !!binary, for a password that is not text
	nodes     int
	building  map[*yaml.Node]bool // anchors being converted, to find cycles
	// longest is the number of entries in the longest list or mapping, which starts at longestLine.
	longest, longestLine int
}

// countEntries records the number of entries of a list or mapping.
func (c *converter) countEntries(n *yaml.Node, entries int) {
	if entries > c.longest {
		c.longest, c.longestLine = entries, n.Line
	}
}

func (c *converter) convert(n *yaml.Node, depth int) (*value, error) {
	c.nodes++
	if c.nodes > MaxNodes {
		return nil, &lineError{n.Line, fmt.Sprintf("more than the limit of %d YAML nodes, counting an alias each time it is used", MaxNodes)}
	}
	if depth > MaxDepth {
		return nil, &lineError{n.Line, fmt.Sprintf("nested deeper than the limit of %d", MaxDepth)}
	}
	if tag := n.Tag; c.overrides && (tag == resetTag || tag == overrideTag) {
		untagged := *n
		untagged.Tag = ""
		v, err := c.convert(&untagged, depth)
		if err == nil {
			v.tag = tag
		}
		return v, err
	}
	switch n.Kind {
	case yaml.AliasNode:
		if c.building[n.Alias] {
			return nil, &lineError{n.Line, "an alias refers to the mapping or list that holds it"}
		}
		return c.convert(n.Alias, depth)
	case yaml.SequenceNode:
		c.countEntries(n, len(n.Content))
		return c.convertList(n, depth)
	case yaml.MappingNode:
		c.countEntries(n, len(n.Content)/2)
		return c.convertMapping(n, depth)
	case yaml.ScalarNode:
		if c.binary && n.ShortTag() == "!!binary" {
			v := &value{shape: scalar, line: n.Line}
			err := n.Decode(&v.text)
			v.scalar = v.text
			return v, err
		}
		return convertScalar(n)
	default:
		return nil, &lineError{n.Line, "unexpected YAML node"}
	}
}

func (c *converter) convertList(n *yaml.Node, depth int) (*value, error) {
	if err := checkTag(n, "!!seq"); err != nil {
		return nil, err
	}
	if len(n.Content) > MaxEntries {
		return nil, &lineError{n.Line, fmt.Sprintf("%d entries in one list, more than the limit of %d", len(n.Content), MaxEntries)}
	}
	c.building[n] = true
	defer delete(c.building, n)
	v := &value{shape: list, line: n.Line, items: make([]*value, 0, len(n.Content))}
	for _, item := range n.Content {
		converted, err := c.convert(item, depth+1)
		if err != nil {
			return nil, err
		}
		v.items = append(v.items, converted)
	}
	return v, nil
}

func (c *converter) convertMapping(n *yaml.Node, depth int) (*value, error) {
	if err := checkTag(n, "!!map"); err != nil {
		return nil, err
	}
	if len(n.Content)/2 > MaxEntries {
		return nil, &lineError{n.Line, fmt.Sprintf("%d entries in one mapping, more than the limit of %d", len(n.Content)/2, MaxEntries)}
	}
	c.building[n] = true
	defer delete(c.building, n)
	v := &value{shape: mapping, line: n.Line}
	seen := make(map[string]int, len(n.Content)/2)
	var merges []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if key.Kind == yaml.ScalarNode && key.ShortTag() == "!!merge" {
			merges = append(merges, n.Content[i+1])
			continue
		}
		if key.Kind != yaml.ScalarNode || key.ShortTag() != "!!str" {
			return nil, &lineError{key.Line, "a key must be a string; quote it"}
		}
		if len(key.Value) > MaxKey {
			return nil, &lineError{key.Line, fmt.Sprintf("a key of %d bytes, more than the limit of %d", len(key.Value), MaxKey)}
		}
		if first, ok := seen[key.Value]; ok {
			return nil, &lineError{key.Line, fmt.Sprintf("key %s is already on line %d", quoted(key.Value), first)}
		}
		seen[key.Value] = key.Line
		converted, err := c.convert(n.Content[i+1], depth+1)
		if err != nil {
			return nil, err
		}
		v.entries = append(v.entries, entry{key.Value, key.Line, converted})
	}
	for _, merge := range merges {
		if err := c.merge(v, seen, merge, depth+1); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// merge adds the entries of a "<<" value to a mapping. The mapping's own keys take precedence over
// merged keys, and earlier merges over later merges.
func (c *converter) merge(into *value, seen map[string]int, n *yaml.Node, depth int) error {
	source, err := c.convert(n, depth)
	if err != nil {
		return err
	}
	sources := []*value{source}
	if source.shape == list {
		sources = source.items
	}
	for _, s := range sources {
		if s.shape != mapping {
			return &lineError{n.Line, "<< needs a mapping or a list of mappings"}
		}
		for _, e := range s.entries {
			if _, ok := seen[e.key]; ok {
				continue
			}
			seen[e.key] = e.line
			into.entries = append(into.entries, e)
		}
	}
	if len(into.entries) > MaxEntries {
		return &lineError{n.Line, fmt.Sprintf("%d entries in one mapping, more than the limit of %d", len(into.entries), MaxEntries)}
	}
	return nil
}

// checkTag returns an error unless the node has the wanted tag. This also refuses !reset and
// !override outside compose files.
func checkTag(n *yaml.Node, want string) error {
	if tag := n.ShortTag(); tag != want {
		return &lineError{n.Line, fmt.Sprintf("YAML tag %s: refused, not planned: write the value itself", quoted(tag))}
	}
	return nil
}

func convertScalar(n *yaml.Node) (*value, error) {
	v := &value{shape: scalar, line: n.Line, text: n.Value}
	tag := n.ShortTag()
	switch tag {
	case "!!str", "!!timestamp", "!!merge":
		// Timestamps are kept as written.
		v.scalar = n.Value
		return v, nil
	case "!!null":
		return v, nil
	case "!!bool", "!!int", "!!float":
	default:
		return nil, checkTag(n, "!!str")
	}
	if len(n.Value) > maxNumber {
		return nil, &lineError{n.Line, "number too long; quote it if it is text"}
	}
	if err := n.Decode(&v.scalar); err != nil {
		return nil, &lineError{n.Line, fmt.Sprintf("not a %s", strings.TrimPrefix(tag, "!!"))}
	}
	if f, ok := v.scalar.(float64); ok && (math.IsNaN(f) || math.IsInf(f, 0)) {
		return nil, &lineError{n.Line, "not a finite number; quote it if it is text"}
	}
	return v, nil
}
