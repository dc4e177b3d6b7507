package main

import (
	"bytes"
	"encoding"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// TestStatusJSON pins the field names of the JSON status. For compatibility, the golden file may
// gain fields but must never lose any.
func TestStatusJSON(t *testing.T) {
	status := fullStatus()
	states["refused"](status)
	states["awaiting"](status)
	states["invalid-cluster"](status)
	states["fragile"](status)
	states["ignoring"](status)
	var out bytes.Buffer
	if _, err := cli.EncodeOutput(&out, "json", status); err != nil {
		t.Fatal(err)
	}
	golden(t, "status.json", out.Bytes())
}

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		check(t, os.WriteFile(path, got, 0o644))
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got), -update rewrites it:\n%s", path, diff)
	}
}

// TestStatusFieldsAreDocumented compares the field list in docs/reference/json.md with the type.
func TestStatusFieldsAreDocumented(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "json.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## jaco status\n")
	_, block, _ := strings.Cut(section, "```\n")
	block, _, found := strings.Cut(block, "```")
	if !found {
		t.Fatal("docs/reference/json.md has no list of fields below ## jaco status")
	}
	documented := fieldsOfText(t, block)
	if len(documented) < 60 {
		t.Fatalf("only %d fields were found in docs/reference/json.md: %q", len(documented), documented)
	}
	declared := fieldsOfType(reflect.TypeFor[status.Status](), "")
	slices.Sort(documented)
	slices.Sort(declared)
	if diff := cmp.Diff(declared, documented); diff != "" {
		t.Errorf("cluster.Status and docs/reference/json.md differ (-type +docs):\n%s", diff)
	}
}

// fieldsOfType returns the JSON paths of a struct's fields. The path of a slice ends in "[]".
func fieldsOfType(kind reflect.Type, prefix string) []string {
	var fields []string
	for field := range kind.Fields() {
		if field.Anonymous {
			fields = append(fields, fieldsOfType(field.Type, prefix)...)
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "-" {
			continue
		}
		path, inner := prefix+name, field.Type
		if inner.Kind() == reflect.Slice {
			path, inner = path+"[]", inner.Elem()
		}
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		fields = append(fields, path)
		if inner.Kind() == reflect.Struct && !inner.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
			fields = append(fields, fieldsOfType(inner, path+".")...)
		}
	}
	return fields
}

// fieldsOfText parses the field notation of docs/reference/json.md into JSON paths. "name{…}" is an object,
// "name[]" is a list, and "name[{…}]" is a list of objects.
func fieldsOfText(t *testing.T, text string) []string {
	t.Helper()
	text = strings.NewReplacer(" ", "", "\n", "", ":", "").Replace(text)
	var fields, within []string
	name := ""
	flush := func(suffix string) {
		if name != "" {
			fields = append(fields, strings.Join(append(slices.Clone(within), name+suffix), "."))
		}
	}
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '{':
			flush("")
			within, name = append(within, name), ""
		case '[':
			flush("[]")
			if i++; text[i] == '{' {
				within, name = append(within, name+"[]"), ""
			} else {
				name = ""
			}
		case '}':
			flush("")
			if len(within) == 0 {
				t.Fatalf("docs/reference/json.md: unbalanced brace before %q", text[i:])
			}
			within, name = within[:len(within)-1], ""
			if i+1 < len(text) && text[i+1] == ']' {
				i++
			}
		case ',':
			flush("")
			name = ""
		default:
			name += text[i : i+1]
		}
	}
	for i := range fields { // the root object has no name
		fields[i] = strings.TrimPrefix(fields[i], ".")
	}
	return fields
}
