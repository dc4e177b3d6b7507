package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// confirm asks whether to sign a group. It repeats the dangerous changes, which a long diff has moved off the screen.
func (s *reviewSession) confirm(g reviewGroup) bool {
	for _, set := range setsOf(g.sections) {
		for _, line := range set.lines(warningsOf) {
			fmt.Fprintln(s.out, wrapLine(s.out, "", "! "+line.in.names()+": "+line.item))
		}
	}
	for _, tag := range g.tags {
		for _, r := range tag.outcome.releases {
			for _, danger := range append([]string{"this also releases the change at " + r.Head.Short()}, r.Dangers...) {
				fmt.Fprintln(s.out, wrapLine(s.out, "", "! "+r.Name+": "+danger))
			}
		}
	}
	return s.ask(strings.Replace(g.question, "%s", scopesOf(g.tags), 1))
}

// ask prints a question, and reports whether the answer is yes.
func (s *reviewSession) ask(question string) bool {
	fmt.Fprintf(s.out, "%s [y/N] ", question)
	if s.yes {
		fmt.Fprintln(s.out, "yes")
		return true
	}
	answer := s.readAnswer()
	fmt.Fprintln(s.out)
	return isYes(answer)
}

func isYes(answer string) bool {
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer)))
}

// readAnswer returns the next line of the input, or "" at its end.
func (s *reviewSession) readAnswer() string {
	answer, err := s.readLine()
	if errors.Is(err, context.Canceled) { // the unfinished read still owns the input
		s.readLine = func() (string, error) { return "", err }
		return ""
	}
	if answer != "" || err == nil {
		s.answers = append(s.answers, answer)
	} else if s.repeatAnswer && len(s.answers) == 1 {
		return s.answers[0]
	}
	return answer
}

// confirmTags asks whether to sign a group, and returns the confirmed tags. If a script pipes several answers, each
// answer is for one part of the group.
func (s *reviewSession) confirmTags(g reviewGroup) []reviewTag {
	if last := g.tags[len(g.tags)-1]; len(g.tags) > 1 && !s.yes {
		fmt.Fprintf(s.out, "To approve only a part, repeat the command with its name, such as %s.\n", last.scope)
	}
	first := s.confirm(g)
	hasMoreAnswers := s.unattended && s.in.Buffered() > 0
	answers := map[string]bool{g.tags[0].part: first}
	var confirmed []reviewTag
	for _, tag := range g.tags {
		answer, known := answers[tag.part]
		switch {
		case !hasMoreAnswers:
			answer = first
		case !known:
			answer = isYes(s.readAnswer())
			answers[tag.part] = answer
		}
		if answer {
			confirmed = append(confirmed, tag)
		}
	}
	if 0 < len(confirmed) && len(confirmed) < len(g.tags) {
		fmt.Fprintf(s.out, "The input has several answers, which approve only %s.\n", scopesOf(confirmed))
	}
	return confirmed
}

// warningsOf returns the lines of a section that the question repeats.
func warningsOf(s reviewSection) []string {
	if s.Invalid != "" {
		return append([]string{"the new files are invalid, and will not run"}, s.Dangers...)
	}
	return s.Dangers
}
