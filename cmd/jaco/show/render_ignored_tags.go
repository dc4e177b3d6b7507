package show

import (
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// maxTagsShown is how many ignored tags are listed for one waiting change, except in wide output.
const maxTagsShown = 5

// ignoredTagLines returns one line for each tag. Each line starts with a newline, so that the result can
// be appended to a reason.
func ignoredTagLines(tags []status.IgnoredTag, wide bool) string {
	var b strings.Builder
	for i, tag := range tags {
		if i == maxTagsShown && !wide {
			fmt.Fprintf(&b, "\nIgnored: %d more; list them with -o wide", len(tags)-i)
			break
		}
		b.WriteString("\nIgnored: " + terminal.Sanitize(tag.String()))
	}
	return b.String()
}

// renderIgnoredTags prints the ignored tags of a waiting change on indented lines.
func renderIgnoredTags(out io.Writer, tags []status.IgnoredTag, wide bool) {
	if len(tags) > 0 {
		fmt.Fprintln(out, terminal.Indent(strings.TrimSpace(ignoredTagLines(tags, wide))))
	}
}

// renderOtherIgnoredTags prints the ignored tags that concern no waiting change.
func renderOtherIgnoredTags(out io.Writer, s *status.Sync) {
	prefix := "\n"
	for _, tag := range s.IgnoredTagsOf("") {
		fmt.Fprintf(out, "%sIgnored  %s\n", prefix, terminal.Sanitize(tag.String()))
		prefix = ""
	}
	if s.OmittedIgnoredTags > 0 {
		fmt.Fprintf(out, "%sIgnored  %d more, which are not listed\n", prefix, s.OmittedIgnoredTags)
	}
}
