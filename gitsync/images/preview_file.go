package images

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// maxClosed is the number of closed pull requests that a preview environment's file records.
const maxClosed = 20

// previewFile is the content of a preview environment's images file. Comments hold the state that only the bot needs:
//
//	# closed 120 38
//	# updated 2027-01-01T09:30:00Z
//	JACO_PREVIEW=123-42
//	# order WEB_TAG 42
//	WEB_TAG=sha-1a2b3c4@sha256:…
type previewFile struct {
	closed  []build   // the builds that closed pull requests, oldest first
	updated time.Time // when the preview was last opened, updated or closed
	opened  build     // zero if the environment is free
	tags    string    // the remaining lines
}

// build identifies a run of a pull request's pipeline.
type build struct{ pullRequest, order uint64 }

func parseBuild(pullRequest, order string) (b build) {
	b.pullRequest, _ = strconv.ParseUint(pullRequest, 10, 64) // a damaged line yields zero, which is no pull request
	b.order, _ = strconv.ParseUint(order, 10, 64)
	return b
}

func parsePreviewFile(text string) (f previewFile) {
	var tags strings.Builder
	for line := range strings.Lines(text) {
		fields, id := strings.Fields(line), desired.ImageTags(line)[desired.PreviewVariable]
		switch {
		case id != "":
			pullRequest, order, _ := strings.Cut(id, "-")
			f.opened = parseBuild(pullRequest, order)
		case len(fields) == 4 && fields[0] == "#" && fields[1] == "closed":
			f.closed = append(f.closed, parseBuild(fields[2], fields[3]))
		case len(fields) == 3 && fields[0] == "#" && fields[1] == "updated":
			f.updated, _ = time.Parse(time.RFC3339, fields[2]) // a damaged time has expired
		default:
			tags.WriteString(line)
		}
	}
	f.tags = tags.String()
	return f
}

// String returns the text of the file.
func (f previewFile) String() string {
	var text strings.Builder
	for _, b := range f.closed[max(0, len(f.closed)-maxClosed):] {
		fmt.Fprintf(&text, "# closed %d %d\n", b.pullRequest, b.order)
	}
	if !f.updated.IsZero() {
		fmt.Fprintf(&text, "# updated %s\n", f.updated.UTC().Format(time.RFC3339))
	}
	if !f.isFree() {
		fmt.Fprintf(&text, "%s=%d-%d\n", desired.PreviewVariable, f.opened.pullRequest, f.opened.order)
	}
	return text.String() + f.tags
}

func (f previewFile) isFree() bool { return f.opened.pullRequest == 0 }

// freed returns the file without its preview.
func (f previewFile) freed(now time.Time) previewFile {
	return previewFile{closed: f.closed, updated: now}
}

// closes reports whether the file records that a build's pull request was closed by that build, or by a later build.
func (f previewFile) closes(b build) bool {
	return slices.ContainsFunc(f.closed, func(c build) bool { return c.pullRequest == b.pullRequest && c.order >= b.order })
}

// newestOrder returns the order number of the preview's newest build.
func (f previewFile) newestOrder() uint64 {
	newest := f.opened.order
	for _, order := range readOrders(f.tags) {
		newest = max(newest, order)
	}
	return newest
}
