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
	isEncrypted      bool
}

// files returns each diff of the sections once. The diff of an encrypted file may refer to another environment's diff.
func (set sectionSet) files() []sharedItem[shownFile] {
	files := share(set, shownFiles, func(s reviewSection, f shownFile) shownFile {
		f.path = s.anyEnvironment(f.path)
		return f
	})
	first := map[string]shownFile{}
	for i := range files {
		f := &files[i].item
		name := files[i].in[0].anyEnvironment(f.path)
		if isAbridged := f.isEncrypted && f.abridge(first[name]); !isAbridged {
			first[name] = *f
		}
	}
	return files
}

func shownFiles(s reviewSection) (files []shownFile) {
	for _, f := range s.Files {
		shown := shownFile{path: f.Path, note: review.Printable(f.Note), diff: f.Diff}
		if f.Summary != "" {
			shown.diff = ""
			shown.summary = f.Summary
		} else if f.ShortDiff != "" {
			shown.diff, shown.isEncrypted = f.ShortDiff, true
		}
		files = append(files, shown)
	}
	return files
}

// maxAbridgedLines limits the lines in which an abridged diff differs. The environments' versions of an encrypted file
// usually differ only in their deployment's recipient and in a date.
const maxAbridgedLines = 4

// abridge reduces the diff to the lines that differ from a diff of the same length, and reports whether it did.
func (f *shownFile) abridge(model shownFile) bool {
	own, other := slices.Collect(strings.Lines(f.diff)), slices.Collect(strings.Lines(model.diff))
	if len(own) != len(other) {
		return false
	}
	var differing []string
	for i, line := range own {
		if line != other[i] {
			differing = append(differing, line)
		}
	}
	if len(differing) == 0 || len(differing) > maxAbridgedLines {
		return false
	}
	f.diff = strings.Join(differing, "")
	f.note = strings.TrimPrefix(f.note+"; like "+model.path+", apart from these lines", "; ")
	return true
}

// anyEnvironment replaces the folder of the section's environment in a text with env/*/.
func (s reviewSection) anyEnvironment(text string) string {
	folder, environment := signing.SplitQualifiedName(s.Name)
	parent := "deployments/" + folder + "/" + signing.EnvironmentsDir + "/"
	return strings.ReplaceAll(text, parent+environment+"/", parent+"*/")
}
