package signing

import "errors"

// Limits for the commits that are read to relate one tagged commit to the branch. They apply to each
// tag separately, so that the result for a tag does not depend on the other tags.
const (
	maxHeadCommits = 2 * approvalReach
	maxHeadBytes   = 8 << 20
)

var errHeadTooLarge = errors.New("the tagged commit has too much history")

// limitedSource is a Source that fails with errHeadTooLarge after a number of objects or bytes.
type limitedSource struct {
	src            Source
	objects, bytes int // how many may still be read
}

// Object implements Source.
func (l *limitedSource) Object(id Hash) (Object, error) {
	if l.objects--; l.objects < 0 || l.bytes < 0 {
		return Object{}, errHeadTooLarge
	}
	object, err := l.src.Object(id)
	l.bytes -= len(object.Data)
	return object, err
}
