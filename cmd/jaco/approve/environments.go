package approve

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/signing"
)

// sectionSet holds the sections of one kind for the environments of one deployment. They are printed together.
type sectionSet []reviewSection

// setsOf returns the sets of the sections, in the order of their first sections.
func setsOf(sections []reviewSection) (sets []sectionSet) {
	for _, s := range sections {
		folder, environment := signing.SplitQualifiedName(s.Name)
		at := slices.IndexFunc(sets, func(set sectionSet) bool {
			return set[0].kind == s.kind && strings.HasPrefix(set[0].Name, folder+"@")
		})
		if at < 0 || environment == "" {
			sets = append(sets, sectionSet{s})
		} else {
			sets[at] = append(sets[at], s)
		}
	}
	return sets
}

// title returns a heading such as "Change of shop@prod, shop@staging from A to B". It omits commits that differ.
func (set sectionSet) title() string {
	commits := set[0].commits
	if slices.ContainsFunc(set, func(s reviewSection) bool { return s.commits != commits }) {
		commits = ""
	}
	return set[0].kind + " " + set.names() + commits
}

func (set sectionSet) names() string {
	var names []string
	for _, s := range set {
		names = append(names, s.Name)
	}
	return strings.Join(names, ", ")
}

func (set sectionSet) environments() string {
	folder, _ := signing.SplitQualifiedName(set[0].Name)
	return strings.ReplaceAll(set.names(), folder+"@", "")
}

// sharedItem is a line or a file, with the sections that have it.
type sharedItem[T comparable] struct {
	item T
	in   sectionSet
}

// share returns each item of the sections once. Items are equal if generalize makes them equal, and an item that several
// sections have is returned in that form. An item that one section repeats is repeated.
func share[T comparable](set sectionSet, itemsOf func(reviewSection) []T, generalize func(reviewSection, T) T) (all []sharedItem[T]) {
	positions := map[T][]int{}
	for _, s := range set {
		seen := map[T]int{}
		for _, item := range itemsOf(s) {
			key := generalize(s, item)
			if n := seen[key]; n < len(positions[key]) {
				earlier := &all[positions[key][n]]
				earlier.item, earlier.in = key, append(earlier.in, s)
			} else {
				positions[key] = append(positions[key], len(all))
				all = append(all, sharedItem[T]{item, sectionSet{s}})
			}
			seen[key]++
		}
	}
	return all
}

// lines returns each line of the sections once, grouped by their environments. The lines of all environments come first.
func (set sectionSet) lines(linesOf func(reviewSection) []string) []sharedItem[string] {
	lines := share(set, linesOf, reviewSection.anyEnvironment)
	order := map[string]int{set.names(): 0}
	for _, line := range lines {
		if _, found := order[line.in.names()]; !found {
			order[line.in.names()] = len(order)
		}
	}
	slices.SortStableFunc(lines, func(a, b sharedItem[string]) int { return order[a.in.names()] - order[b.in.names()] })
	return lines
}

// shownFile is a changed file as the terminal shows it.
type shownFile struct {
	path, note, diff string
	summary          string // replaces the diff
}

// files returns each diff of the sections once. The environments' own files count as equal if they differ only in the
// environment's name. A placeholder then replaces that name.
func (set sectionSet) files(isWide bool) []sharedItem[shownFile] {
	const mark = "\x00" // no printable text has it
	filesOf := func(s reviewSection) []shownFile { return shownFiles(s, isWide) }
	files := share(set, filesOf, func(s reviewSection, f shownFile) shownFile {
		general := s.anyEnvironment(f.path)
		if _, environment := signing.SplitQualifiedName(s.Name); general != f.path {
			f.path = general
			f.diff = strings.ReplaceAll(f.diff, environment, mark)
			f.summary = strings.ReplaceAll(f.summary, s.Name, strings.TrimSuffix(s.Name, environment)+mark)
		}
		return f
	})
	for i := range files {
		f := &files[i].item
		f.diff = strings.ReplaceAll(f.diff, mark, environmentPlaceholder)
		f.summary = strings.ReplaceAll(f.summary, mark, environmentPlaceholder)
	}
	return files
}

const environmentPlaceholder = "‹environment›"

func shownFiles(s reviewSection, isWide bool) (files []shownFile) {
	for _, f := range s.Files {
		shown := shownFile{path: f.Path, note: review.Printable(f.Note), diff: f.ShortDiff, summary: f.Summary}
		switch {
		case f.Summary != "", s.RemovesDeployment && !isWide:
			shown.diff = ""
		case isWide:
			shown.diff = f.WideDiff
		}
		files = append(files, shown)
	}
	return files
}

// anyEnvironment replaces the folder of the section's environment in a text with env/*/.
func (s reviewSection) anyEnvironment(text string) string {
	folder, environment := signing.SplitQualifiedName(s.Name)
	parent := "deployments/" + folder + "/" + signing.EnvironmentsDir + "/"
	return strings.ReplaceAll(text, parent+environment+"/", parent+"*/")
}
