package approvals

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const clusterFile = "cluster.yaml"

// sections names the sections of every file. Each starts with a heading that never changes, like a
// service in a compose file.
const sections = "abc"

// slots is the number of positions in a section at which a new line can be inserted.
const slots = 10

// line is one line at its place in a file. The number is the line's text. It is unique, and stays the
// same when the line or its file is moved. The same text in another section is a different line.
type line struct {
	path    string
	section int
	number  int
}

// slot orders the lines of a section.
func (l line) slot() int { return l.number % slots }

func (l line) String() string {
	return fmt.Sprintf("%s:%c%d", strings.TrimPrefix(l.path, "deployments/"), sections[l.section], l.number)
}

// guarded reports whether the line is in a guarded section of cluster.yaml.
func (l line) guarded() bool { return l.path == clusterFile && l.number%3 == 0 }

// unguarded returns a line of the same file that is not guarded.
func (l line) unguarded() line { return line{path: l.path, number: 1} }

func compareLines(a, b line) int {
	return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.section, b.section), cmp.Compare(a.slot(), b.slot()), cmp.Compare(a.number, b.number))
}

// content is a set of lines. A file exists if it has a line.
type content map[line]bool

func (c content) sorted() []line { return slices.SortedFunc(maps.Keys(c), compareLines) }

func (c content) filter(keep func(line) bool) content {
	kept := content{}
	for l := range c {
		if keep(l) {
			kept[l] = true
		}
	}
	return kept
}

// hasPrefix reports whether the path of any line starts with the prefix.
func (c content) hasPrefix(prefix string) bool {
	for l := range c {
		if strings.HasPrefix(l.path, prefix) {
			return true
		}
	}
	return false
}

// replace returns a copy in which the files that start with the prefix are taken from other.
func (c content) replace(prefix string, other content) content {
	result := c.filter(func(l line) bool { return !strings.HasPrefix(l.path, prefix) })
	maps.Copy(result, other.filter(func(l line) bool { return strings.HasPrefix(l.path, prefix) }))
	return result
}

// apply returns a copy with the edits applied.
func (c content) apply(edits ...edit) content {
	result := maps.Clone(c)
	for _, e := range edits {
		if e.added {
			result[e.line] = true
		} else {
			delete(result, e.line)
		}
	}
	return result
}

// linesOf returns the lines of a file, in order.
func (c content) linesOf(path string) []line {
	return c.filter(func(l line) bool { return l.path == path }).sorted()
}

// hasText reports whether any section of the line's file has the line's text.
func (c content) hasText(l line) bool {
	for l.section = range len(sections) {
		if c[l] {
			return true
		}
	}
	return false
}

// heading returns the first line of a section. Contents do not store headings.
func heading(path string, section int) line { return line{path: path, section: section} }

func (l line) isHeading() bool { return l.number == 0 }

// withHeadings returns all lines of all files, in order.
func (c content) withHeadings() []line {
	lines := slices.Collect(maps.Keys(c))
	paths := map[string]bool{}
	for l := range c {
		paths[l.path] = true
	}
	for path := range paths {
		for section := range len(sections) {
			lines = append(lines, heading(path, section))
		}
	}
	slices.SortFunc(lines, compareLines)
	return lines
}

const headingPrefix = "nodes: section "

func (l line) text() string {
	switch {
	case l.isHeading():
		return headingPrefix + sections[l.section:l.section+1]
	case l.guarded():
		return "backup: " + strconv.Itoa(l.number)
	}
	return "nodes: " + strconv.Itoa(l.number)
}

// render returns the texts of the files by path.
func (c content) render() map[string]string {
	files := map[string]string{}
	for _, l := range c.withHeadings() {
		files[l.path] += l.text() + "\n"
	}
	return files
}

// parseContent is the inverse of render.
func parseContent(files map[string]string) content {
	c := content{}
	for path, text := range files {
		section := 0
		for row := range strings.SplitSeq(text, "\n") {
			_, value, _ := strings.Cut(row, ": ")
			if name, found := strings.CutPrefix(row, headingPrefix); found {
				section = strings.Index(sections, name)
			} else if number, err := strconv.Atoi(value); err == nil {
				c[line{path, section, number}] = true
			}
		}
	}
	return c
}

// readSections is the signing.SectionReader for a rendered cluster.yaml.
func readSections(data []byte) (map[string][sha256.Size]byte, error) {
	digests := map[string][sha256.Size]byte{}
	for text := range strings.Lines(string(data)) {
		section, _, _ := strings.Cut(text, ":")
		previous := digests[section]
		digests[section] = sha256.Sum256(append(previous[:], text...))
	}
	return digests, nil
}

// edit is the addition or removal of a line.
type edit struct {
	line
	added bool
}

func (e edit) inverse() edit { return edit{e.line, !e.added} }

func (e edit) holdsIn(c content) bool { return c[e.line] == e.added }

func (e edit) String() string {
	sign := "-"
	if e.added {
		sign = "+"
	}
	return sign + e.line.String()
}

// allHoldIn reports whether the content has all of the edits.
func allHoldIn(edits []edit, c content) bool {
	return !slices.ContainsFunc(edits, func(e edit) bool { return !e.holdsIn(c) })
}

// inverses returns the edits that undo the given edits.
func inverses(edits []edit) []edit {
	var undo []edit
	for _, e := range slices.Backward(edits) {
		undo = append(undo, e.inverse())
	}
	return undo
}

// diff returns the edits that lead from one content to another, sorted.
func diff(from, to content) []edit {
	var edits []edit
	for l := range from {
		if !to[l] {
			edits = append(edits, edit{l, false})
		}
	}
	for l := range to {
		if !from[l] {
			edits = append(edits, edit{l, true})
		}
	}
	slices.SortFunc(edits, func(a, b edit) int { return compareLines(a.line, b.line) })
	return edits
}

// unit is cluster.yaml, a deployment, or one environment of a deployment.
type unit struct {
	name        string // the key in Position.Units
	folder      string // "" for cluster.yaml
	environment string // the environment whose rules apply
	overlay     bool   // the folder has environments
}

// scope returns the unit's name in approval tags.
func (u unit) scope() string {
	if u.overlay {
		return u.folder + "@" + u.environment
	}
	return u.name
}

// root returns the path of the unit's folder or file.
func (u unit) root() string {
	if u.folder == "" {
		return clusterFile
	}
	return "deployments/" + u.folder
}

// owns reports whether the line applies to the unit while the unit exists.
func (u unit) owns(l line) bool {
	rest, inside := strings.CutPrefix(l.path, u.root())
	return inside && (!strings.HasPrefix(rest, "/env/") || strings.HasPrefix(rest, "/env/"+u.environment+"/"))
}

// contentOf returns the unit's part of a repository's files.
func (u unit) contentOf(files content) content {
	if u.overlay && !files.hasPrefix(u.root()+"/env/"+u.environment+"/") {
		return content{}
	}
	return files.filter(u.owns)
}

// editsOf returns the edits of the lines that the unit owns.
func (u unit) editsOf(edits []edit) []edit {
	return slices.DeleteFunc(slices.Clone(edits), func(e edit) bool { return !u.owns(e.line) })
}

// renames maps each folder to the name that a rename gives it.
var renames = map[string]string{"shop": "store", "store": "shop", "blog": "news", "news": "blog"}

// renamed returns the line as it is after a rename of its folder.
func (l line) renamed() line {
	parts := strings.SplitN(l.path, "/", 3)
	if len(parts) == 3 {
		l.path = parts[0] + "/" + renames[parts[1]] + "/" + parts[2]
	}
	return l
}
