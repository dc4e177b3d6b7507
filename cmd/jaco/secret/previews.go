package secret

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// expand returns one file for each preview environment if the path has secretfile.AllPreviews, and otherwise only f.
func (f *file) expand() (files []*file, err error) {
	if f.environmentFolder() != secretfile.AllPreviews {
		return []*file{f}, nil
	}
	folder, name, _ := strings.Cut(f.path, "/"+signing.EnvironmentsDir+"/"+secretfile.AllPreviews+"/")
	dir := filepath.Join(f.root, folder)
	entries, _ := os.ReadDir(filepath.Join(dir, signing.EnvironmentsDir)) // a missing folder has no previews
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		isPreview, err := desired.IsPreviewEnvironment(os.DirFS(dir), folder, entry.Name())
		if err != nil {
			return nil, err
		}
		if !isPreview {
			continue
		}
		preview := *f
		preview.path = path.Join(folder, desired.EnvironmentPath(entry.Name(), name))
		if preview.data, err = preview.read(); err != nil {
			return nil, err
		}
		files = append(files, &preview)
	}
	if len(files) == 0 {
		return nil, cli.WithHint(fmt.Errorf("%s has no preview environment", folder), "To add previews, see `jaco bootstrap environment add --help`.")
	}
	return files, nil
}
