package archive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/format"
)

// Folder describes a repository in a folder of a target.
type Folder struct {
	Path    string    // relative to the target
	Changed time.Time // when a file of the repository was last written
}

// folderNameLength is the length of the last element of Place.Folder.
const folderNameLength = 16

// Folders lists the repositories directly below a folder of a target, sorted by path. It needs no
// password, and ignores the place's folder. It returns ErrNoRepository if the target has never been used.
func (c *Client) Folders(ctx context.Context, place Place, parent string) ([]Folder, error) {
	place.Folder, place.Password = "", "unused"
	a, err := c.run(ctx, request{Task: listFolders, Place: place, Directory: parent}, nil, nil)
	return a.Folders, err
}

func (t *target) folders(ctx context.Context, parent string) ([]Folder, error) {
	if dir := t.place.Path; dir != "" && !t.place.mustExist() && exists(filepath.Dir(dir)) && !exists(dir) {
		return nil, ErrNoRepository // the first backup creates the directory
	}
	info, err := t.probe(ctx, false)
	if err != nil || info.Identity == "" {
		return nil, cmp.Or(err, ErrNoRepository)
	}
	prefix, slash := parent+"/", "/"
	if t.place.S3 == nil { // in a listing of directories, a blob's ID is its path without the slashes
		prefix, slash = strings.ReplaceAll(parent, "/", ""), ""
	}
	changed, complete := map[string]time.Time{}, map[string]bool{}
	var visit func(blob.Metadata) error
	visit = func(m blob.Metadata) error {
		rest := strings.TrimPrefix(string(m.BlobID), prefix)
		if len(rest) <= folderNameLength {
			return nil
		}
		name := rest[:folderNameLength]
		if rest == name+"/" { // S3 lists one level at a time
			return t.ListBlobs(ctx, m.BlobID, func(file blob.Metadata) error {
				if file.BlobID == m.BlobID {
					return nil
				}
				return visit(file)
			})
		}
		complete[name] = complete[name] || rest == name+slash+format.KopiaRepositoryBlobID
		if m.Timestamp.After(changed[name]) {
			changed[name] = m.Timestamp
		}
		return nil
	}
	err = t.ListBlobs(ctx, blob.ID(prefix), visit)
	var folders []Folder
	for _, name := range slices.Sorted(maps.Keys(complete)) {
		if complete[name] {
			folders = append(folders, Folder{path.Join(parent, name), changed[name]})
		}
	}
	return folders, err
}

// FolderNames returns the sorted names of the folders directly below a folder of a target, such as the deployments
// that have repositories. It needs no password, and ignores the place's folder.
func (c *Client) FolderNames(ctx context.Context, place Place, parent string) ([]string, error) {
	place.Folder, place.Password = "", "unused"
	a, err := c.run(ctx, request{Task: listFolderNames, Place: place, Directory: parent}, nil, nil)
	return a.Names, err
}

func (t *target) folderNames(ctx context.Context, parent string) ([]string, error) {
	info, err := t.probe(ctx, false)
	if err != nil || info.Identity == "" {
		return nil, cmp.Or(err, ErrNoRepository)
	}
	prefix := parent + "/"
	if t.place.S3 == nil { // see folders for the form of the IDs
		prefix = strings.ReplaceAll(parent, "/", "")
	}
	names := map[string]bool{}
	err = t.ListBlobs(ctx, blob.ID(prefix), func(m blob.Metadata) error {
		rest := strings.TrimPrefix(string(m.BlobID), prefix)
		if name, _, isFolder := strings.Cut(rest, "/"); isFolder {
			names[name] = true
		} else if folder, found := strings.CutSuffix(rest, format.KopiaRepositoryBlobID); found && len(folder) > folderNameLength {
			names[folder[:len(folder)-folderNameLength]] = true
		}
		return nil
	})
	return slices.Sorted(maps.Keys(names)), err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}
