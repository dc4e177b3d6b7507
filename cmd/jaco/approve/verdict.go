package approve

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// show prints a group whose outcomes are predicted: first its commits and diffs, and then the verdict. The heading
// names the signature that the outcomes assume.
func (s *reviewSession) show(g reviewGroup, heading string) {
	renderReview(s.out, s.isWide(), g.sections...)
	for _, tag := range g.tags {
		renderReleases(s.out, s.isWide(), tag)
	}
	s.showOutcomes(g.tags, heading)
	colours := terminal.NewTable(s.out).Colours
	for _, line := range g.restarts() {
		fmt.Fprintln(s.out, wrapLine(s.out, "  ", line))
	}
	for _, line := range g.dangers() {
		fmt.Fprintln(s.out, terminal.Paint(wrapLine(s.out, "", "! "+line), terminal.Red, colours))
	}
}

// showOutcomes prints the outcomes of some tags, unless they have none.
func (s *reviewSession) showOutcomes(tags []reviewTag, heading string) {
	var outcomes []review.Outcome
	for _, tag := range tags {
		outcomes = append(outcomes, tag.outcome.outcomes...)
	}
	if len(outcomes) > 0 {
		fmt.Fprintln(s.out, terminal.Paint(heading+":", terminal.Bold, terminal.NewTable(s.out).Colours))
		RenderOutcomes(s.out, outcomes, "Your tag would not count: ", s.isWide())
	}
}

// restarts returns the sentences about the services that stop or restart, each with its deployments.
func (g *reviewGroup) restarts() (lines []string) {
	var sentences []string
	scopes := map[string][]string{}
	for _, tag := range g.tags {
		for _, sentence := range tag.plan.restarts {
			if scopes[sentence] == nil {
				sentences = append(sentences, sentence)
			}
			scopes[sentence] = append(scopes[sentence], tag.scope)
		}
	}
	for _, sentence := range sentences {
		names := strings.Join(scopes[sentence], ", ")
		if others, last, isList := strings.CutLast(names, ", "); isList { // a list of services follows
			names = others + " and " + last
		}
		lines = append(lines, "In "+names+", "+sentence+".")
	}
	return lines
}

// dangers returns the dangerous changes of a group and of the changes that it releases, and the plan's warnings.
func (g *reviewGroup) dangers() (lines []string) {
	for _, set := range setsOf(g.sections) {
		for _, line := range set.lines(dangersOf) {
			lines = append(lines, line.in.names()+": "+line.item)
		}
	}
	for _, tag := range g.tags {
		for _, r := range tag.outcome.releases {
			for _, danger := range append([]string{"this also releases the change at " + r.Head.Short()},
				r.Dangers...) {
				lines = append(lines, r.Name+": "+danger)
			}
		}
	}
	for _, warning := range g.warnings {
		lines = slices.AppendSeq(lines, strings.SplitSeq(warning, "\n"))
	}
	return lines
}

func dangersOf(s reviewSection) []string {
	if s.Invalid != "" {
		return append([]string{"the new files are invalid, and will not run"}, s.Dangers...)
	}
	return s.Dangers
}
