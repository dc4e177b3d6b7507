package clitest

import (
	"context"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
)

// Person answers the questions of a command at a terminal.
type Person struct {
	// Confirm returns the answer to a question that ends with [y/N]. If it is nil, the answer is yes.
	Confirm func(question string) string
	// Secret returns the answer to a hidden prompt. If it is nil, a missing secret gets "test", and others are kept.
	Secret func(prompt string) string
}

// screen collects the output of a command, and types the answer to each prompt.
type screen struct {
	person   Person
	keyboard *os.File
	mu       sync.Mutex
	text     strings.Builder
}

func (s *screen) Write(data []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	prompt := string(data)
	s.text.WriteString(prompt)
	answer := ""
	switch isSecret := strings.HasSuffix(prompt, "): "); {
	case strings.HasSuffix(prompt, "[y/N] ") && s.person.Confirm != nil:
		answer = s.person.Confirm(prompt)
	case strings.HasSuffix(prompt, "[y/N] "):
		answer = "y"
	case !isSecret:
		return len(data), nil
	case s.person.Secret != nil:
		answer = s.person.Secret(prompt)
	case strings.HasPrefix(prompt, "Value of"):
		answer = "test"
	}
	_, err := io.WriteString(s.keyboard, answer+"\n")
	return len(data), err
}

// AtTerminal runs jaco for a person, and returns its output followed by its error. Meanwhile, the node verifies origin
// whenever the command asks, and reports each approved revision as deployed.
func (m *Team) AtTerminal(ctx context.Context, p Person, args ...string) string {
	m.T.Helper()
	keyboard, input := OpenTerminal(m.T)
	defer m.Deploy()()
	out := &screen{person: p, keyboard: keyboard}
	if err := m.ExecuteContext(ctx, m.T, input, out, args); err != nil {
		out.text.WriteString("\nerror: " + err.Error())
	}
	m.Sync()
	return out.text.String()
}

// Type is like AtTerminal, for a person who agrees to everything. A shell splits the command line, which lacks "jaco".
func (m *Team) Type(line string) string {
	m.T.Helper()
	args := strings.Split(strings.TrimSpace(m.Sh(`printf '%s\n' `+line)), "\n")
	return m.AtTerminal(m.T.Context(), Person{}, args...)
}

var signCommand = regexp.MustCompile(`jaco (audit review \. --sign.*)`)

// SignPrinted runs the first printed command that signs the clone's edits, and returns its output. It fails the test
// on an error.
func (m *Team) SignPrinted(output string) string {
	m.T.Helper()
	found := signCommand.FindStringSubmatch(output)
	if found == nil {
		m.T.Fatalf("no command signs the edits in:\n%s", output)
	}
	out := m.Type(found[1])
	if strings.Contains(out, "\nerror: ") {
		m.T.Fatalf("jaco %s:\n%s", found[1], out)
	}
	return out
}
