// Package checkout writes files from the fleet repository to the node's disk, from where the engine
// mounts them into containers.
//
// Only root can access the directory, and a container sees only the files that it mounts. Each
// replica gets a fresh copy of the files that the node verified, so one container's writes are
// never visible to another. The files live as long as their replica, and need neither backups nor
// fsync.
package checkout

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"

	"github.com/jaco-sh/jaco/agent/replicadir"
	"github.com/jaco-sh/jaco/desired"
)

// Directory stores the files of a node's replicas, in one subdirectory per replica. It may be used
// concurrently for different replicas.
type Directory struct{ replicadir.Store }

// New returns a Directory for an absolute path. The directory is created by the first Put.
func New(path string) *Directory {
	return &Directory{replicadir.Store{Path: path, Content: "repository files"}}
}

// Put implements agent.MountedFiles.
func (d *Directory) Put(replica string, mounts []desired.Mount) (paths []string, err error) {
	if err := os.MkdirAll(d.Path, 0o700); err != nil {
		return nil, fmt.Errorf("store repository files: %w", err)
	}
	err = d.Replace(replica, func(root *os.Root) error {
		for i := range mounts {
			at := strconv.Itoa(i)
			made := map[string]bool{".": true}
			for _, file := range mounts[i].Files {
				name := path.Join(at, file.Path)
				if err := makeParents(root, path.Dir(name), made, file); err != nil {
					return err
				}
				if err := replicadir.WriteFile(root, name, []byte(file.Data), file.UID, file.GID, file.Mode); err != nil {
					return err
				}
			}
			paths = append(paths, filepath.Join(root.Name(), at))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return paths, nil
}

// makeParents creates the named directory and its parents, with the same owner as the given file.
// It skips the directories in the map made, and adds the directories that it creates.
func makeParents(root *os.Root, name string, made map[string]bool, file desired.File) error {
	if made[name] {
		return nil
	}
	if err := makeParents(root, path.Dir(name), made, file); err != nil {
		return err
	}
	made[name] = true
	err := root.Mkdir(name, 0o700)
	if err == nil {
		err = root.Chown(name, int(file.UID), int(file.GID))
	}
	if err == nil {
		err = root.Chmod(name, 0o755)
	}
	return err
}
