package desired

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// maxProblems bounds the problems in one error. Problems are copied into the status and the audit
// log, so their number must not grow with the input.
const maxProblems = 100

// maxNotes limits the notes of a deployment, so that the size of the status does not grow with the
// input.
const maxNotes = 1_000

// The maximum length in bytes of a message, and of a user's value quoted in a message.
const (
	maxMessage = 512
	maxQuoted  = 80
)

// Problem is one reason why a file was refused.
type Problem struct {
	File    string // path inside the repository
	Line    int    // 1-based; 0 if the problem concerns the whole file
	Field   string // "services.web.privileged"; "" for the whole file
	Message string
	// Grantable is set if the problem is only a privilege that an `allow` entry in trust.yaml can grant.
	Grantable bool `json:"-"`
	// Privilege names that privilege.
	Privilege string `json:"-"`
	// IsRisk is set if the problem is a Risk that the revision adds.
	IsRisk bool `json:"-"`
	// MissingSecret is set if the problem is an encrypted file that does not exist. It is the path in the repository at
	// which to create the file.
	MissingSecret string `json:"-"`
}

// String formats the problem as "file:line: field: message".
func (p Problem) String() string {
	var b strings.Builder
	b.WriteString(p.File)
	if p.Line > 0 {
		fmt.Fprintf(&b, ":%d", p.Line)
	}
	b.WriteString(": ")
	if p.Field != "" {
		b.WriteString(p.Field)
		b.WriteString(": ")
	}
	b.WriteString(p.Message)
	return b.String()
}

// Problems is a list of problems, sorted by file, line and field. Compile and ParseCluster return
// it as their error.
type Problems []Problem //nolint:errname // the list is also used as a plain value

// Error returns one problem per line.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// MissingSecrets returns the sorted paths of the encrypted files that do not exist.
func (ps Problems) MissingSecrets() (paths []string) {
	for _, p := range ps {
		if p.MissingSecret != "" {
			paths = append(paths, p.MissingSecret)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Grantable reports whether `allow` entries in trust.yaml can solve all problems.
func (ps Problems) Grantable() bool {
	return len(ps) > 0 && !slices.ContainsFunc(ps, func(p Problem) bool { return !p.Grantable })
}

// AreRisks reports whether all problems are risks, which a patch can answer.
func (ps Problems) AreRisks() bool {
	return len(ps) > 0 && !slices.ContainsFunc(ps, func(p Problem) bool { return !p.IsRisk })
}

// report collects the problems and notes for one file.
type report struct {
	file             string // path inside the repository
	problems         *Problems
	notes            *[]Note
	nearLimits       *limit.Warnings
	sources          *[]source          // the compose files, indexed by the upper bits of a line number
	jobs             map[string]bool    // names of the services that were written as jobs
	hints            map[string]Problem // by file; added to the problems if the file has any
	unset            map[int][]string   // see compilation.unset
	plaintextSecrets bool               // expect plaintext secrets, because the file is not from a repository
	budget           *budget            // nil if the work is not counted
	strict           bool               // see Options.Strict
	legacy           bool               // see Options.Legacy
	// trace is used only in the report of a whole folder.
	trace overrideTrace
	// onExpect receives the arguments of expect. Only the generator of the JSON Schemas sets it.
	onExpect func(name string, s yamlschema.Schema)
}

// refuseIfLegacy reports a setting that the releases before 0.4 refused, if Options.Legacy is set.
func (r *report) refuseIfLegacy(line int, name string) {
	if r.legacy {
		r.addf(line, name, "%s", needsUpgrade)
	}
}

func newReport(file string) *report {
	return &report{
		file: file, problems: &Problems{}, notes: &[]Note{}, nearLimits: new(limit.Warnings),
		sources: &[]source{}, jobs: map[string]bool{}, hints: map[string]Problem{},
		unset: map[int][]string{},
	}
}

// forFile returns a report for another file that shares r's lists.
func (r *report) forFile(file string) *report {
	return &report{
		file: file, problems: r.problems, notes: r.notes, nearLimits: r.nearLimits,
		sources: r.sources, jobs: r.jobs, hints: r.hints, budget: r.budget, strict: r.strict, legacy: r.legacy,
		unset: r.unset,
	}
}

// withLists returns a report for the same file that collects into the given lists.
func (r *report) withLists(problems *Problems, notes *[]Note) *report {
	other := r.forFile(r.file)
	other.problems, other.notes = problems, notes
	return other
}

func (r *report) addf(line int, field, format string, args ...any) {
	message := r.withUnsetVariable(fmt.Sprintf(format, args...), line)
	file, line := r.splitLine(line)
	*r.problems = append(*r.problems, Problem{
		File: sanitize(file), Line: line, Field: sanitize(r.originalField(field)), Message: sanitize(message),
	})
}

// withUnsetVariable adds the first unset variable of a line to a message, because it is the likely cause.
func (r *report) withUnsetVariable(message string, line int) string {
	names := r.unset[line]
	if len(names) == 0 || strings.Contains(message, " is not set") {
		return message
	}
	return message + "; variable " + display.Shorten(names[0], maxQuoted) + " is not set, so set it in a committed .env"
}

func (r *report) notef(line int, field, format string, args ...any) {
	file, line := r.splitLine(line)
	*r.notes = append(*r.notes, Note{File: sanitize(file), Line: line, Field: sanitize(r.originalField(field)), Message: sanitize(fmt.Sprintf(format, args...))})
}

// warnf adds a note with Note.Warning set.
func (r *report) warnf(line int, field, format string, args ...any) {
	r.notef(line, field, format, args...)
	(*r.notes)[len(*r.notes)-1].Warning = true
}

// markGrantable sets Problem.Grantable in the last problem.
func (r *report) markGrantable(privilege string) {
	last := &(*r.problems)[len(*r.problems)-1]
	last.Grantable = true
	last.Privilege = privilege
}

func (r *report) failed() bool { return len(*r.problems) > 0 }

// err returns the problems, sorted and truncated to maxProblems, or nil if there are none.
func (r *report) err() error {
	if !r.failed() {
		return nil
	}
	ps := slices.Clone(*r.problems)
	for file, hint := range r.hints {
		if slices.ContainsFunc(*r.problems, func(p Problem) bool { return p.File == file }) {
			ps = append(ps, hint)
		}
	}
	slices.SortFunc(ps, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line),
			cmp.Compare(a.Field, b.Field), cmp.Compare(a.Message, b.Message))
	})
	ps = slices.Compact(ps)
	if more := len(ps) - maxProblems; more > 0 {
		ps = append(ps[:maxProblems:maxProblems], Problem{File: r.file, Message: fmt.Sprintf("and %d more problems", more)})
	}
	return ps
}

// sortedNotes returns the notes sorted by file, line and field, and truncated to maxNotes.
// A truncated list starts with the warnings.
func (r *report) sortedNotes() []Note {
	if len(*r.notes) == 0 {
		return nil
	}
	notes := slices.Clone(*r.notes)
	slices.SortFunc(notes, func(a, b Note) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line),
			cmp.Compare(a.Field, b.Field), cmp.Compare(a.Message, b.Message))
	})
	notes = slices.Compact(notes)
	if more := len(notes) - maxNotes; more > 0 {
		isPlain := func(n Note) bool { return !n.Warning }
		notes = append(slices.DeleteFunc(slices.Clone(notes), isPlain), slices.DeleteFunc(notes, func(n Note) bool { return n.Warning })...)
		notes = append(notes[:maxNotes:maxNotes], Note{File: r.file, Message: fmt.Sprintf("and %d more notes", more)})
	}
	return notes
}

// sanitize truncates s and replaces its control characters, so that it is safe to print as one line
// in logs and terminals.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '\uFFFD'
		}
		return r
	}, display.Shorten(s, maxMessage))
}

// quoted truncates and quotes a user's value for use in a message.
func quoted(s string) string {
	return fmt.Sprintf("%q", display.Shorten(s, maxQuoted))
}
