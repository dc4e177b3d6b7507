package dryrun

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Mode is the type of a File.
type Mode string

// The file modes that git supports.
const (
	Plain      Mode = "file"
	Executable Mode = "executable"
	Symlink    Mode = "symlink" // File.Data is the link's target
)

// File is one file of a working tree.
type File struct {
	Path string // slash-separated and relative to the root of the tree
	Mode Mode
	Data []byte
}

// git returns the mode as git encodes it.
func (m Mode) git() uint32 {
	switch m {
	case Executable:
		return signing.ModeExecutable
	case Symlink:
		return signing.ModeSymlink
	case Plain:
	}
	return signing.ModeFile
}

// Relevant reports whether the file at path, or a file below it, can affect a cluster, or was
// probably meant to.
func Relevant(path string) bool {
	top, _, _ := strings.Cut(path, "/")
	switch top {
	case "trust.yaml", "cluster.yaml", misnamedClusterFile:
		return path == top
	case clustersFolder:
		return strings.Count(path, "/") == 1 && (strings.HasSuffix(path, ".yaml") || strings.HasSuffix(path, ".yml"))
	case "keys", "deployments":
		return true
	}
	return false
}

// Tree holds a working tree as git objects, so unchanged files and directories have the same IDs as
// in the repository.
type Tree struct {
	// Root is the ID of the root tree object.
	Root    signing.Hash
	objects map[signing.Hash]signing.Object
}

// The limits for the whole tree. They add some headroom to the limits that package desired sets for
// deployments.
const (
	maxFiles = desired.MaxFleetFiles + desired.MaxFiles
	maxBytes = desired.MaxFleetBytes + desired.MaxTotalBytes
)

// Limits enforces the size limits of a tree while its files are collected. The zero value is ready
// to use.
type Limits struct {
	files int
	bytes int64
}

// Add counts one file, and returns an error if a limit is exceeded.
func (l *Limits) Add(path string, size int64) error {
	l.files++
	l.bytes += size
	switch {
	case size > signing.MaxBlobSize: // for a smaller file over the limit, the plan refuses only its unit
		return fmt.Errorf("%s has %d bytes, more than the limit of %d per file", path, size, desired.MaxFileBytes)
	case l.files > maxFiles:
		return fmt.Errorf("more than %d files in trust.yaml, keys/, cluster.yaml and deployments/", maxFiles)
	case l.bytes > maxBytes:
		return fmt.Errorf("more than %d bytes in trust.yaml, keys/, cluster.yaml and deployments/", maxBytes)
	}
	return nil
}

// NewTree builds a Tree from files. It skips files that are not Relevant.
func NewTree(files []File) (*Tree, error) {
	t := &Tree{objects: map[signing.Hash]signing.Object{}}
	root := folder{}
	var limits Limits
	for _, f := range files {
		if !Relevant(f.Path) {
			continue
		}
		if err := limits.Add(f.Path, int64(len(f.Data))); err != nil {
			return nil, err
		}
		id, err := t.put(signing.BlobObject, f.Data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Path, err)
		}
		if err := root.add(strings.Split(f.Path, "/"), node{mode: f.Mode.git(), id: id}); err != nil {
			return nil, fmt.Errorf("%q: %w", f.Path, err)
		}
	}
	var err error
	t.Root, err = t.write(root)
	return t, err
}

// Object implements signing.Source.
func (t *Tree) Object(id signing.Hash) (signing.Object, error) {
	if o, ok := t.objects[id]; ok {
		return o, nil
	}
	return signing.Object{}, fmt.Errorf("%s: %w", id, signing.ErrNotFound)
}

func (t *Tree) put(kind signing.ObjectType, data []byte) (signing.Hash, error) {
	object := signing.Object{Type: kind, Data: data}
	id, err := signing.HashObject(object)
	if err == nil {
		t.objects[id] = object
	}
	return id, err
}

// folder is a directory that has not been written as a tree object yet.
type folder map[string]*node

type node struct {
	mode     uint32
	id       signing.Hash
	children folder
}

var errDuplicatePath = errors.New("duplicate path: another file or folder has the same name")

// maxDepth is the maximum nesting depth of directories.
const maxDepth = 64

func (f folder) add(path []string, n node) error {
	if len(path) > maxDepth {
		return fmt.Errorf("folders are nested more than %d levels deep", maxDepth)
	}
	at := f[path[0]]
	if len(path) == 1 {
		if at != nil {
			return errDuplicatePath
		}
		f[path[0]] = &n
		return nil
	}
	if at == nil {
		at = &node{mode: signing.ModeTree, children: folder{}}
		f[path[0]] = at
	}
	if at.children == nil {
		return errDuplicatePath
	}
	return at.children.add(path[1:], n)
}

// write stores a directory and its subdirectories as tree objects, and returns the directory's ID.
func (t *Tree) write(f folder) (signing.Hash, error) {
	names := make([]string, 0, len(f))
	for name := range f {
		names = append(names, name)
	}
	// Git sorts a folder as if its name ended with a slash.
	key := func(name string) string {
		if f[name].children != nil {
			return name + "/"
		}
		return name
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(key(a), key(b)) })
	var data []byte
	for _, name := range names {
		n := f[name]
		if n.children != nil {
			id, err := t.write(n.children)
			if err != nil {
				return signing.Hash{}, err
			}
			n.id = id
		}
		data = strconv.AppendUint(data, uint64(n.mode), 8)
		data = append(data, ' ')
		data = append(data, name...)
		data = append(data, 0)
		data = append(data, n.id[:]...)
	}
	return t.put(signing.TreeObject, data)
}

// layers is a signing.Source that tries several sources in order.
type layers []signing.Source

// Object implements signing.Source.
func (l layers) Object(id signing.Hash) (signing.Object, error) {
	err := fmt.Errorf("%s: %w", id, signing.ErrNotFound)
	for _, source := range l {
		var object signing.Object
		if object, err = source.Object(id); err == nil || !errors.Is(err, signing.ErrNotFound) {
			return object, err
		}
	}
	return signing.Object{}, err
}
