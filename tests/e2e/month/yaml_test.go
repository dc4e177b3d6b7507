package month

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// yamlFile is a file in alice's clone. Each edit is written at once. A path such as "services.db" names a
// value, and values are YAML text.
type yamlFile struct {
	m    *month
	name string
	root *yaml.Node
}

func (m *month) openYAML(name string) *yamlFile {
	m.t.Helper()
	f := &yamlFile{m: m, name: filepath.Join(m.Repo.Dir, name)}
	f.root = f.parse(string(rig.Must[[]byte](m.t)(os.ReadFile(f.name))))
	return f
}

// set adds or replaces a value. Its parent must exist.
func (f *yamlFile) set(path, value string) {
	f.m.t.Helper()
	parent, key, i := f.find(path)
	if i < 0 {
		parent.Content = append(parent.Content, f.parse(key), f.parse(value))
	} else {
		parent.Content[i+1] = f.parse(value)
	}
	f.save()
}

// cut removes a value, and returns it.
func (f *yamlFile) cut(path string) string {
	f.m.t.Helper()
	parent, _, i := f.find(path)
	if i < 0 {
		f.m.t.Fatalf("%s has no %s:\n%s", f.name, path, f.format(f.root))
	}
	value := parent.Content[i+1]
	parent.Content = slices.Delete(parent.Content, i, i+2)
	f.save()
	return f.format(value)
}

// find returns the mapping and the key that a path names, and the key's index in the mapping or -1.
func (f *yamlFile) find(path string) (parent *yaml.Node, key string, index int) {
	f.m.t.Helper()
	parent, key = f.root, path
	if dot := strings.LastIndex(path, "."); dot >= 0 {
		above, _, i := f.find(path[:dot])
		if i < 0 || above.Content[i+1].Kind != yaml.MappingNode {
			f.m.t.Fatalf("%s has no mapping %s:\n%s", f.name, path[:dot], f.format(f.root))
		}
		parent, key = above.Content[i+1], path[dot+1:]
	}
	for i := 0; i < len(parent.Content); i += 2 {
		if parent.Content[i].Value == key {
			return parent, key, i
		}
	}
	return parent, key, -1
}

func (f *yamlFile) parse(text string) *yaml.Node {
	f.m.t.Helper()
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil || len(document.Content) == 0 {
		f.m.t.Fatalf("%q is no YAML value: %v", text, err)
	}
	return document.Content[0]
}

// format keeps the indentation of testdata, which month.edit relies on.
func (f *yamlFile) format(node *yaml.Node) string {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	f.m.Check(encoder.Encode(node))
	f.m.Check(encoder.Close())
	return text.String()
}

func (f *yamlFile) save() { f.m.Check(os.WriteFile(f.name, []byte(f.format(f.root)), 0o644)) }
