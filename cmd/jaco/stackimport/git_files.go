package stackimport

import (
	"context"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// gitFiles maps the absolute paths of the files in a repository's HEAD commit to their object IDs. It maps the files
// and folders that git ignores to ignoredByGit.
type gitFiles map[string]string

const ignoredByGit = "ignored"

// readGit lists the files below dir. The result is empty if dir is not in a repository.
func readGit(ctx context.Context, dir string) gitFiles {
	out, err := localgit.Output(ctx, dir, "ls-tree", "-r", "-z", "HEAD")
	if err != nil {
		return nil
	}
	files := gitFiles{}
	for entry := range strings.SplitSeq(out, "\x00") {
		if header, name, ok := strings.Cut(entry, "\t"); ok {
			files[filepath.Join(dir, name)] = header[strings.LastIndexByte(header, ' ')+1:]
		}
	}
	for _, name := range localgit.IgnoredFiles(ctx, dir) {
		files[filepath.Join(dir, name)] = ignoredByGit
	}
	return files
}

// withholds reports whether a repository keeps a file's content out: it ignores the file, or has other content for it.
func (g gitFiles) withholds(file string) bool {
	for at := file; at != filepath.Dir(at); at = filepath.Dir(at) {
		if g[at] != "" {
			return !g.has(file)
		}
	}
	return false
}

// has reports whether a file's content is in a repository already, so that it may be copied to another. It compares
// the bytes, because git also calls a file unchanged if a filter such as git-crypt has decrypted it.
func (g gitFiles) has(file string) bool {
	if info, err := os.Stat(file); g[file] == "" || err != nil || info.Size() > desired.MaxFileBytes {
		return false
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return false
	}
	id, err := signing.HashObject(signing.Object{Type: signing.BlobObject, Data: data})
	return err == nil && id.String() == g[file]
}

var ignorePattern = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// Unignore returns a .gitignore for each deployment that has a file that git would ignore in the given clone.
// Without it, git add would leave out a file such as .env, and the variables would get their defaults.
func Unignore(ctx context.Context, clone string, files map[string]File) map[string]File {
	added := map[string]File{}
	for _, name := range localgit.WouldIgnore(ctx, clone, slices.Sorted(maps.Keys(files))) {
		steps := strings.Split(name, "/")
		for end := 3; end <= len(steps); end++ { // git does not look into an ignored folder
			list := path.Join(steps[0], steps[1], ".gitignore")
			added[list] = File{Data: append(added[list].Data, "!/"+ignorePattern.Replace(path.Join(steps[2:end]...))+"\n"...)}
		}
	}
	return added
}
