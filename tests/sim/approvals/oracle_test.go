package approvals

import (
	"fmt"
	"maps"
	"slices"
)

// kind classifies a violation.
type kind string

const (
	unseenEdit     kind = "an edit runs that too few eligible signers saw"
	unseenPlace    kind = "two lines run next to each other that too few eligible signers saw together"
	partialChange  kind = "a part of a signed change runs without the rest"
	reusedApproval kind = "an approval counts again"
	unseenContext  kind = "a signature on top of an unapproved change counts"
	needlessWait   kind = "an approved change does not run"
	badCommand     kind = "the printed command does not end the wait"
	badVerdict     kind = "the verdict is inconsistent"
)

type violation struct {
	kind   kind
	detail string
	// The remaining fields are set if an edit runs that must not run.
	release release
	edit    edit
}

// revision is content that the node approved. The commit is nil if the node does not record it.
type revision struct {
	commit  *commit
	content content
}

// release is a change of a unit's running content. It leads from the last mainline commit with the
// previous content to the last mainline commit with the new content.
type release struct {
	unit     unit
	from, to *commit
}

func (r release) edits() []edit { return diff(r.from.contentOf(r.unit), r.to.contentOf(r.unit)) }

// oracle checks the node's verdicts against the model.
type oracle struct {
	*repository
	units []unit
	// mainline is the path from the anchor to the accepted commit. During a check, it continues to
	// the tip.
	mainline []*commit
	// current lists, for each unit, the mainline commits whose content was the running content.
	current map[unit][]*commit
	// known is the length of each list in current before the verdict that is being checked.
	known      map[unit]int
	releases   []release
	used       map[use]bool
	violations []violation
}

func newOracle(r *repository) *oracle {
	o := &oracle{
		repository: r, units: r.policy.units(), mainline: []*commit{r.commits[0]},
		current: map[unit][]*commit{}, known: map[unit]int{}, used: map[use]bool{},
	}
	for _, u := range o.units {
		o.current[u] = []*commit{r.commits[0]}
	}
	return o
}

func (o *oracle) report(v violation) {
	o.violations = append(o.violations, v)
	o.logf("VIOLATION: %s: %s", v.kind, v.detail)
}

func (o *oracle) reportf(k kind, format string, args ...any) {
	o.report(violation{kind: k, detail: fmt.Sprintf(format, args...)})
}

func last[T any](list []T) T { return list[len(list)-1] }

func (o *oracle) running(u unit) content { return last(o.current[u]).contentOf(u) }

func (o *oracle) onMainline(c *commit) bool { return slices.Contains(o.mainline, c) }

// span returns the mainline commits from one mainline commit to another, including both.
func (o *oracle) span(from, to *commit) []*commit {
	return o.mainline[slices.Index(o.mainline, from) : slices.Index(o.mainline, to)+1]
}

// check checks one verdict. For each unit, revisions ends with the content that now runs.
func (o *oracle) check(tip, accepted *commit, revisions map[unit][]revision, pending []string) {
	previous := last(o.mainline)
	o.mainline = append(o.mainline, tip.pathFrom(previous)...)
	if !o.onMainline(accepted) || !accepted.contains(previous) {
		o.reportf(badVerdict, "the accepted commit %s is not between %s and %s", accepted, previous, tip)
		accepted = previous
	}
	o.checkAccepted(previous, accepted)

	var releases []release
	for _, u := range o.units {
		o.known[u] = len(o.current[u])
		releases = append(releases, o.follow(u, revisions[u], accepted)...)
	}
	for _, r := range releases {
		o.checkRelease(r)
	}
	for _, u := range o.units {
		o.checkLiveness(u, accepted)
		o.checkOwnWork(u, accepted)
		if listed := slices.Contains(pending, u.name); listed == maps.Equal(o.running(u), accepted.contentOf(u)) {
			o.reportf(badVerdict, "%s is listed as pending: %t", u.scope(), listed)
		}
	}
	o.mainline = o.span(o.mainline[0], accepted)
}

// checkAccepted checks that the node accepts all signed commits, and that it accepts unsigned commits
// at the tip only together with a signer's tag.
func (o *oracle) checkAccepted(previous, accepted *commit) {
	if slices.ContainsFunc(o.span(accepted, last(o.mainline))[1:], (*commit).signed) {
		o.reportf(badVerdict, "a signed commit after %s is not accepted", accepted)
	}
	covers := func(t *tag) bool {
		return t.signer != stranger && t.signer != forge && !previous.contains(t.target) &&
			slices.ContainsFunc(o.units, func(u unit) bool { return t.names(u) && o.hasChangeOf(accepted, t.target, u) })
	}
	if accepted != previous && !accepted.signed() && !slices.ContainsFunc(o.tags, covers) {
		o.reportf(badVerdict, "the unsigned commit %s is accepted without a tag", accepted)
	}
}

// hasChangeOf reports whether a mainline commit has a unit's content of a pull request or, with
// combine_approvals, all of the pull request's edits.
func (o *oracle) hasChangeOf(c, head *commit, u unit) bool {
	return c.sameAs(head, u) || o.policy.combine && slices.ContainsFunc(o.mergeBases(head, o.before(c)), func(base *commit) bool {
		return !base.sameAs(head, u) && allHoldIn(diff(base.contentOf(u), head.contentOf(u)), c.files)
	})
}

// follow locates a unit's revisions on the mainline, updates o.current, and returns the releases.
func (o *oracle) follow(u unit, revisions []revision, accepted *commit) []release {
	var releases []release
	rest := o.span(last(o.current[u]), accepted)[1:]
	advance := func(count int) {
		for _, c := range rest[:count] {
			if c.sameAs(last(o.current[u]), u) {
				o.current[u] = append(o.current[u], c)
			}
		}
		rest = rest[count:]
	}
	for i, r := range revisions {
		if maps.Equal(r.content, o.running(u)) {
			continue
		}
		at := slices.Index(rest, r.commit)
		if r.commit == nil {
			at = o.findRemoval(u, rest, revisions[i+1:])
		}
		if at < 0 || !maps.Equal(rest[at].contentOf(u), r.content) {
			o.reportf(badVerdict, "%s runs %v of %v, which is not on the mainline after %s", u.scope(), r.content.sorted(), r.commit, last(o.current[u]))
			continue
		}
		advance(at)
		if len(releases) > 0 {
			releases[len(releases)-1].to = last(o.current[u])
		}
		releases = append(releases, release{unit: u, from: last(o.current[u])})
		o.current[u] = append(o.current[u], rest[0])
		rest = rest[1:]
	}
	advance(len(rest))
	if len(releases) > 0 {
		releases[len(releases)-1].to = last(o.current[u])
	}
	return releases
}

// findRemoval returns the index of the commit at which a unit's removal was approved, or -1. The node
// does not record that commit. It is the first removal with enough approvals that precedes the unit's
// later revisions, or else the last removal.
func (o *oracle) findRemoval(u unit, commits []*commit, later []revision) int {
	at, from := -1, last(o.current[u])
	for i, c := range commits {
		switch {
		case slices.ContainsFunc(later, func(r revision) bool { return r.commit == c }):
			return at
		case c.sameAs(from, u):
			from = c
		case len(c.contentOf(u)) == 0:
			if at = i; len(o.faultsOf(release{u, from, c})) == 0 {
				return at
			}
		}
	}
	return at
}
