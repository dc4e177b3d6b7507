package archive

import (
	"context"
	"maps"
	"path"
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
// password, and ignores the place's folder.
func (c *Client) Folders(ctx context.Context, place Place, parent string) ([]Folder, error) {
	place.Folder, place.Password = "", "unused"
	a, err := c.run(ctx, request{Task: listFolders, Place: place, Directory: parent}, nil, nil)
	return a.Folders, err
}

func (t *target) folders(ctx context.Context, parent string) ([]Folder, error) {
	info, err := t.probe(ctx, false)
	if err != nil || info.Identity == "" {
		return nil, err
	}
	prefix, slash := parent+"/", "/"
	if t.place.S3 == nil { // in a listing of directories, a blob's ID is its path without the slashes
		prefix, slash = strings.ReplaceAll(parent, "/", ""), ""
	}
	changed, exists := map[string]time.Time{}, map[string]bool{}
	err = t.ListBlobs(ctx, blob.ID(prefix), func(m blob.Metadata) error {
		if rest := strings.TrimPrefix(string(m.BlobID), prefix); len(rest) > folderNameLength {
			name := rest[:folderNameLength]
			exists[name] = exists[name] || rest == name+slash+format.KopiaRepositoryBlobID
			if m.Timestamp.After(changed[name]) {
				changed[name] = m.Timestamp
			}
		}
		return nil
	})
	var folders []Folder
	for _, name := range slices.Sorted(maps.Keys(exists)) {
		if exists[name] {
			folders = append(folders, Folder{path.Join(parent, name), changed[name]})
		}
	}
	return folders, err
}
