package gitobject

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The fixtures in ../testdata/fixtures are shared with package signing.

// fixtureSource is an in-memory Source. It does not check ids, so it can simulate a hostile source.
type fixtureSource map[Hash]Object

func (m fixtureSource) Object(id Hash) (Object, error) {
	object, ok := m[id]
	if !ok {
		return Object{}, ErrNotFound
	}
	return object, nil
}

// loadObjects loads ../testdata/fixtures/objects, taking each id from the file name.
func loadObjects(t testing.TB) fixtureSource {
	t.Helper()
	src := fixtureSource{}
	for _, name := range fixtureNames(t, "objects") {
		digits, kind, _ := strings.Cut(name, ".")
		id, err := ParseHash(digits)
		if err != nil {
			t.Fatal(err)
		}
		object := Object{Type: BlobObject, Data: readFixture(t, "objects/"+name)}
		if kind == "tree" {
			object.Type = TreeObject
		}
		src[id] = object
	}
	return src
}

func readFixture(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "testdata", "fixtures", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// fixtureNames lists the files in a folder of the fixtures.
func fixtureNames(t testing.TB, folder string) []string {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join("..", "testdata", "fixtures", folder))
	if err != nil {
		t.Fatal(err)
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names
}
