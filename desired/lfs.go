package desired

import (
	"errors"
	"regexp"
)

// errLFSPointer is the reason why a file that is stored in Git LFS cannot be used.
var errLFSPointer = errors.New("a Git LFS pointer, and JACO does not download LFS objects; " +
	"run `git lfs untrack` for its pattern and `git add --renormalize` for the file, or put the file into the image")

// maxLFSPointerBytes is the size from which Git LFS treats a file as content.
const maxLFSPointerBytes = 1024

// lfsPointer matches the text that git stores in place of a file that Git LFS tracks. The second
// address is from the first releases of Git LFS.
var lfsPointer = regexp.MustCompile(`^version https://(git-lfs|hawser)\.github\.com/spec/v1\r?\n(ext-.*\n)*oid sha256:[0-9a-f]{64}\r?\nsize [0-9]+\s*$`)

func isLFSPointer(data []byte) bool {
	return len(data) < maxLFSPointerBytes && lfsPointer.Match(data)
}

// refuseLFSPointer refuses a mounted file that is a Git LFS pointer. The refusal is not a compile
// error, because revisions that earlier versions accepted must keep running.
func (b *builder) refuseLFSPointer(name string) {
	b.needs = append(b.needs, Need{Privilege: forbidden, File: sanitize(b.repositoryPath(name)), Why: "this file is " + errLFSPointer.Error()})
}
