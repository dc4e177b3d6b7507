package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// confirm asks whether to sign a group.
func (s *reviewSession) confirm(g reviewGroup) bool {
	return s.ask(strings.Replace(g.question, "%s", scopesOf(g.tags), 1))
}

// ask prints a question, and reports whether the answer is yes.
func (s *reviewSession) ask(question string) bool {
	fmt.Fprintf(s.out, "%s [y/N] ", question)
	if s.yes {
		fmt.Fprintln(s.out, "yes")
		return true
	}
	answer, err := s.readLine()
	if errors.Is(err, context.Canceled) { // the unfinished read still owns the input
		s.readLine = func() (string, error) { return "", err }
	}
	if err != nil { // the terminal has echoed no line break
		fmt.Fprintln(s.out)
	}
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(answer))
}
