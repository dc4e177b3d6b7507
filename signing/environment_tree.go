package signing

import (
	"fmt"
	"slices"
	"strconv"
)

// Objects is a set of git objects in memory, by id.
type Objects map[Hash]Object

// Over returns a Source that reads from o first, and then from src.
func (o Objects) Over(src Source) Source { return layeredSource{o, src} }

type layeredSource struct {
	top    Objects
	bottom Source
}

// Object implements Source.
func (l layeredSource) Object(id Hash) (Object, error) {
	if object, found := l.top[id]; found {
		return object, nil
	}
	return l.bottom.Object(id)
}

// EnvironmentTree returns the content of a deployment in one environment: the tree "folder" without
// the other folders in env/. The repository does not contain that tree, so EnvironmentTree adds the
// objects that it computes to "computed". The result is zero if the folder has no env/ENVIRONMENT/.
func EnvironmentTree(src Source, folder Hash, environment string, computed Objects) (Hash, error) {
	read := func(id Hash) ([]TreeEntry, error) { return ReadTree(src, id) }
	names, err := environmentFolders(read, folder)
	if err != nil || !slices.Contains(names, environment) {
		return Hash{}, err
	}
	return withoutEnvironments(read, folder, func(name string) bool { return name != environment }, computed)
}

// EnvironmentsOf returns the declared environments for which the tree of a deployment's folder has
// env/NAME/, in the order of trust.yaml. If the result is empty, the folder has no environments.
func (t *Trust) EnvironmentsOf(src Source, folder Hash) ([]string, error) {
	if len(t.Environments) == 0 {
		return nil, nil
	}
	names, err := environmentFolders(func(id Hash) ([]TreeEntry, error) { return ReadTree(src, id) }, folder)
	return slices.DeleteFunc(slices.Clone(t.Environments), func(name string) bool { return !slices.Contains(names, name) }), err
}

// treeReader loads a tree. Callers must not modify the result.
type treeReader func(Hash) ([]TreeEntry, error)

func isEnvironmentsDir(e TreeEntry) bool { return e.Name == EnvironmentsDir && e.Mode == ModeTree }

// environmentFolders returns the names of the folders in a deployment's env/.
func environmentFolders(read treeReader, folder Hash) ([]string, error) {
	entries, err := read(folder)
	at := slices.IndexFunc(entries, isEnvironmentsDir)
	if err != nil || at < 0 {
		return nil, err
	}
	inside, err := read(entries[at].ID)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", EnvironmentsDir, err)
	}
	var names []string
	for _, e := range inside {
		if e.Mode == ModeTree {
			names = append(names, e.Name)
		}
	}
	return names, nil
}

// withoutEnvironments returns a deployment's tree without the folders of env/ for which drop
// returns true. Like git, it omits env/ if that becomes empty. New trees are added to "computed".
func withoutEnvironments(read treeReader, folder Hash, drop func(name string) bool, computed Objects) (Hash, error) {
	entries, err := read(folder)
	at := slices.IndexFunc(entries, isEnvironmentsDir)
	if err != nil || at < 0 {
		return folder, err
	}
	inside, err := read(entries[at].ID)
	if err != nil {
		return Hash{}, fmt.Errorf("%s: %w", EnvironmentsDir, err)
	}
	kept := slices.DeleteFunc(slices.Clone(inside), func(e TreeEntry) bool { return e.Mode == ModeTree && drop(e.Name) })
	if len(kept) == len(inside) {
		return folder, nil
	}
	entries = slices.Clone(entries)
	if len(kept) == 0 {
		return computed.addTree(slices.Delete(entries, at, at+1))
	}
	if entries[at].ID, err = computed.addTree(kept); err != nil {
		return Hash{}, err
	}
	return computed.addTree(entries)
}

// addTree encodes entries that are in git's order, stores the tree and returns its id.
func (o Objects) addTree(entries []TreeEntry) (Hash, error) {
	object := Object{Type: TreeObject}
	for _, e := range entries {
		object.Data = strconv.AppendUint(object.Data, uint64(e.Mode), 8)
		object.Data = append(object.Data, " "+e.Name+"\x00"...)
		object.Data = append(object.Data, e.ID[:]...)
	}
	id, err := HashObject(object)
	if err == nil {
		o[id] = object
	}
	return id, err
}
