package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// JoinReasons joins the non-empty reasons with semicolons.
func JoinReasons(reasons ...string) string {
	return strings.Join(slices.DeleteFunc(reasons, func(r string) bool { return r == "" }), "; ")
}

// JoinLines joins the lines that are not empty.
func JoinLines(lines ...string) string {
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}

// OneOrMany chooses between a singular and a plural form. It returns the first string if n is 1,
// and the second otherwise.
func OneOrMany(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// ListNames joins the first few names and appends a count of the rest.
func ListNames(names []string) string {
	const most = 4
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

// NameSet is a small set of non-empty strings.
type NameSet []string

// Add adds a name, unless it is empty or already in the set.
func (s *NameSet) Add(v string) {
	if v != "" && !slices.Contains(*s, v) {
		*s = append(*s, v)
	}
}

// Join returns the sorted names as one string.
func (s NameSet) Join() string {
	slices.Sort(s)
	return strings.Join(s, listSeparator)
}

// RevisionText returns the full hash, or "" for the zero hash.
// revisionText returns a revision in full, or "" if it is zero.
func RevisionText(h signing.Hash) string {
	if h.IsZero() {
		return ""
	}
	return h.String()
}

// WithReason appends a colon and the reason to a text, unless the reason is empty.
func WithReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}
