package gitobject

import (
	"fmt"
	"io/fs"
	"testing"
)

// readCounter counts the reads of each object.
type readCounter struct {
	Source
	reads map[Hash]int
}

func (c readCounter) Object(id Hash) (Object, error) {
	c.reads[id]++
	return c.Source.Object(id)
}

func TestTreeFSStatReadsEachObjectOnce(t *testing.T) {
	src := fixtureSource{}
	file := src.store(t, BlobObject, []byte("content\n"))
	var entries []TreeEntry
	for i := range 100 {
		entries = append(entries, TreeEntry{ModeFile, fmt.Sprintf("%03d", i), file})
	}
	root, counter := src.store(t, TreeObject, encodeTree(entries)), readCounter{src, map[Hash]int{}}
	files := NewTreeFS(counter, root)
	for _, entry := range entries {
		if _, err := fs.Stat(files, entry.Name); err != nil {
			t.Fatal(err)
		}
	}
	if counter.reads[root] != 1 || counter.reads[file] != 1 {
		t.Errorf("the directory was read %d times, and the file %d times", counter.reads[root], counter.reads[file])
	}
}
