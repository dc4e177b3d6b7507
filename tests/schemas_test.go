package tests

import (
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// fleetFile is a kind of file that has a JSON Schema in docs/schemas.
type fleetFile struct {
	name   string // such as cluster.yaml
	parser string // the directory of the parser's package
	parse  func(data []byte) error
	schema *jsonschema.Schema
}

func fleetFiles(t *testing.T) []fleetFile {
	t.Helper()
	files := []fleetFile{
		{name: "cluster.yaml", parser: "desired", parse: func(data []byte) error { _, err := desired.ParseCluster(data); return err }},
		{name: "jaco.yaml", parser: "desired", parse: parseOverlay},
		{name: "trust.yaml", parser: "signing", parse: parseTrust},
	}
	for i, f := range files {
		var err error
		if files[i].schema, err = jsonschema.NewCompiler().Compile("../docs/schemas/" + strings.TrimSuffix(f.name, ".yaml") + ".schema.json"); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// parseOverlay returns the problems that a jaco.yaml has regardless of the compose files.
func parseOverlay(data []byte) error {
	_, err := desired.Compile(fstest.MapFS{"jaco.yaml": {Data: data}}, "shop", "shop")
	problems, _ := errors.AsType[desired.Problems](err)
	problems = slices.DeleteFunc(problems, func(p desired.Problem) bool {
		missingFile := (strings.HasPrefix(p.Field, "files[") || p.Field == "environment") && strings.HasPrefix(p.Message, `"`)
		needsEnvironment := p.Field == "preview" && strings.Contains(p.Message, "all environments share this file")
		return p.File != "shop/jaco.yaml" || missingFile || needsEnvironment
	})
	if len(problems) == 0 {
		return nil
	}
	return problems
}

// parseTrust parses a trust.yaml that has no key files.
func parseTrust(data []byte) error {
	_, err := signing.ParseTrust(data, func(string) ([]byte, error) { return nil, fs.ErrNotExist })
	return err
}

// completed returns a document with the required top-level fields that an excerpt of trust.yaml omits.
func (f fleetFile) completed(excerpt *yaml.Node) any {
	document, _ := jsonValue(excerpt).(map[string]any)
	whole := map[string]any{}
	if f.name == "trust.yaml" {
		whole = map[string]any{"version": 1, "root": map[string]any{"signers": []any{"alice"}}, "signers": map[string]any{}}
	}
	maps.Copy(whole, document)
	return whole
}

// validate checks a document against the schema.
func (f fleetFile) validate(document *yaml.Node) error { return f.schema.Validate(jsonValue(document)) }

// parseNode passes a document to the parser.
func (f fleetFile) parseNode(document *yaml.Node) error {
	data, err := yaml.Marshal(document)
	if err != nil {
		return err
	}
	return f.parse(data)
}

// jsonValue converts YAML as an editor does, which follows YAML 1.2: a date is a string.
func jsonValue(n *yaml.Node) any {
	var convert func(v any) any
	convert = func(v any) any {
		switch v := v.(type) {
		case map[string]any:
			for key := range v {
				v[key] = convert(v[key])
			}
		case []any:
			for i := range v {
				v[i] = convert(v[i])
			}
		case fmt.Stringer:
			return v.String()
		}
		return v
	}
	var v any
	if err := n.Decode(&v); err != nil {
		return err // no schema accepts this value
	}
	return convert(v)
}

// example is a YAML mapping somewhere in the repository.
type example struct {
	origin string
	text   string
	root   *yaml.Node
	manual bool // from a Markdown file, so it may have placeholders
}

var (
	yamlBlock = regexp.MustCompile("(?ms)^ *```ya?ml\n(.*?)^ *```")
	// fileComment matches a first line that names the example's file.
	fileComment = regexp.MustCompile(`^\s*# (\S+\.ya?ml)`)
	hereFile    = regexp.MustCompile(`(?ms)\.yaml"? <<'?EOF'?\n(.*?)^EOF$`)
)

// yamlExamples returns the mappings in YAML files, Markdown files, test scripts and the string
// literals of tests.
func yamlExamples(t *testing.T) (all []example) {
	t.Helper()
	add := func(origin, text string) {
		var document yaml.Node
		if yaml.Unmarshal([]byte(text), &document) == nil && len(document.Content) == 1 && len(document.Content[0].Content) > 0 && document.Content[0].Kind == yaml.MappingNode {
			all = append(all, example{origin, text, document.Content[0], strings.HasSuffix(origin, ".md")})
		}
	}
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		kind := filepath.Ext(path)
		if err != nil || !entry.Type().IsRegular() || !slices.Contains([]string{".yaml", ".yml", ".md", ".txtar"}, kind) {
			return err
		}
		data, err := os.ReadFile(path)
		switch kind {
		case ".md":
			for _, match := range append(yamlBlock.FindAllSubmatch(data, -1), hereFile.FindAllSubmatch(data, -1)...) {
				add(path, string(match[1]))
			}
		case ".txtar":
			for _, file := range txtar.Parse(data).Files {
				add(path+":"+file.Name, string(file.Data))
			}
		default:
			add(path, string(data))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	_, sources := parseModule(t)
	for _, s := range sources {
		if s.test {
			for _, text := range stringLiterals(s) {
				if strings.Contains(text, ":") {
					add(s.path, text)
				}
			}
		}
	}
	return all
}

func stringLiterals(s source) (texts []string) {
	for n := range ast.Preorder(s.file) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the file has compiled
			texts = append(texts, text)
		}
	}
	return texts
}

// resembles reports whether the schema has all top-level fields of an example, and the example does
// not look like another kind of file.
func (f fleetFile) resembles(e example) bool {
	for i := 0; i < len(e.root.Content); i += 2 {
		key, value := e.root.Content[i].Value, e.root.Content[i+1]
		if f.schema.Properties[key] == nil || key == "services" && value.Kind == yaml.MappingNode {
			return false
		}
	}
	named := fileComment.FindStringSubmatch(e.text)
	return named == nil || filepath.Base(named[1]) == f.name
}

// schemaPlace is a value in an example, together with its schema.
type schemaPlace struct {
	path   string
	schema *jsonschema.Schema
	node   *yaml.Node
}

// places lists n and the values in it. The schema must accept n.
func places(path string, schema *jsonschema.Schema, n *yaml.Node) []schemaPlace {
	all := []schemaPlace{{path, schema, n}}
	for i, child := range n.Content {
		if items, ok := schema.Items.(*jsonschema.Schema); ok && n.Kind == yaml.SequenceNode {
			all = append(all, places(path+"[]", items, child)...)
		} else if values, ok := schema.AdditionalProperties.(*jsonschema.Schema); ok && i%2 == 1 {
			all = append(all, places(path+".NAME", values, child)...)
		} else if i%2 == 1 && schema.Properties[n.Content[i-1].Value] != nil {
			key := n.Content[i-1].Value
			all = append(all, places(path+"."+key, schema.Properties[key], child)...)
		}
	}
	return all
}

// schemaPaths lists the paths of all values that a schema describes.
func schemaPaths(path string, schema *jsonschema.Schema) []string {
	all := []string{path}
	if items, ok := schema.Items.(*jsonschema.Schema); ok {
		all = append(all, schemaPaths(path+"[]", items)...)
	}
	if values, ok := schema.AdditionalProperties.(*jsonschema.Schema); ok {
		all = append(all, schemaPaths(path+".NAME", values)...)
	}
	for key, field := range schema.Properties {
		all = append(all, schemaPaths(path+"."+key, field)...)
	}
	return all
}

// TestSchemasAgreeWithParsers compares the committed schemas with the parsers, without using the
// code that generates the schemas.
func TestSchemasAgreeWithParsers(t *testing.T) {
	examples := yamlExamples(t)
	_, sources := parseModule(t)
	for _, f := range fleetFiles(t) {
		t.Run(f.name, func(t *testing.T) {
			words := parserWords(sources, f.parser)
			checked, valid := map[string]bool{}, 0
			for _, e := range examples {
				accepted := f.parse([]byte(e.text)) == nil
				if !accepted && (!e.manual || !f.resembles(e)) {
					continue
				}
				valid++
				if err := f.schema.Validate(f.completed(e.root)); err != nil {
					t.Errorf("%s: the schema refuses this example: %v\n%s", e.origin, err, e.text)
					continue
				}
				for _, p := range places("", f.schema, e.root) {
					// A value with two forms has fields only as a mapping.
					if accepted && !checked[p.path] && (p.schema.Properties == nil || p.node.Kind == yaml.MappingNode) {
						checked[p.path] = true
						f.checkFields(t, e.root, p, words)
						f.checkValues(t, e.root, p, words)
					}
				}
			}
			t.Logf("%d examples, %d paths", valid, len(checked))
			for _, path := range schemaPaths("", f.schema) {
				if !checked[path] {
					t.Errorf("no valid example uses %s: add it to testdata/schemas/%s", path, f.name)
				}
			}
		})
	}
}

// parserWords returns the string literals in a package that could be a field or a keyword.
func parserWords(sources []source, directory string) []string {
	word, found := regexp.MustCompile(`^[a-z][a-z0-9_-]*$`), map[string]bool{"no_such_field": true}
	for _, s := range sources {
		if s.directory == directory && !s.test {
			for _, text := range stringLiterals(s) {
				if word.MatchString(text) {
					found[text] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func stringNode(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

// checkFields checks that the schema and the parser know the same fields of one mapping, and that
// the schema requires only fields that the parser requires.
func (f fleetFile) checkFields(t *testing.T, root *yaml.Node, p schemaPlace, words []string) {
	t.Helper()
	if p.schema.Properties == nil {
		return
	}
	original := p.node.Content
	defer func() { p.node.Content = original }()
	for _, word := range words {
		p.node.Content = []*yaml.Node{stringNode(word), stringNode("x")}
		message := fmt.Sprint(f.parseNode(root))
		unknown := strings.Contains(message, "unknown field") || strings.Contains(message, "not supported yet")
		if inSchema := p.schema.Properties[word] != nil; inSchema == unknown {
			t.Errorf("%s.%s: in the schema: %t, but the parser returns: %s", p.path, word, inSchema, message)
		}
	}
	p.node.Content = append(slices.Clone(original), stringNode("no_such_field"), stringNode("x"))
	if f.validate(root) == nil {
		t.Errorf("%s: the schema accepts an unknown field", p.path)
	}
	for i := 0; i < len(original); i += 2 {
		p.node.Content = slices.Delete(slices.Clone(original), i, i+2)
		if err := f.validate(root); err != nil && f.parseNode(root) == nil {
			t.Errorf("%s: only the schema requires %s: %v", p.path, original[i].Value, err)
		}
	}
}

// checkValues checks that the schema accepts each sample value that the parser accepts.
func (f fleetFile) checkValues(t *testing.T, root *yaml.Node, p schemaPlace, words []string) {
	t.Helper()
	original := *p.node
	defer func() { *p.node = original }()
	samples := []string{"null", "true", "-1", "0", "1", "70000", "1.5", "x", "1h", "[]", "[x]", "{}"}
	if p.schema.Enum != nil {
		samples = append(samples, words...)
	}
	for _, sample := range samples {
		var document yaml.Node
		if err := yaml.Unmarshal([]byte(sample), &document); err != nil {
			t.Fatal(err)
		}
		*p.node = *document.Content[0]
		if err := f.validate(root); err != nil && f.parseNode(root) == nil {
			t.Errorf("%s: only the parser accepts %s: %v", p.path, sample, err)
		}
	}
}
