package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestGuessesNameRealCommands(t *testing.T) {
	for guess, hint := range guesses {
		if err := explainGuess(clitest.NewRoot(), []string{"--context", "up", guess, "--tail", "5"}); err == nil || !strings.Contains(err.Error(), hint) {
			t.Errorf("jaco %s: %v", guess, err)
		}
		for _, command := range regexp.MustCompile("`jaco ([a-z ]+)").FindAllStringSubmatch(hint, -1) {
			if found, rest, err := clitest.NewRoot().Find(strings.Fields(command[1])); err != nil || len(rest) > 0 || !found.HasParent() {
				t.Errorf("the hint for %s names the unknown command %s", guess, command[1])
			}
		}
	}
	check(t, explainGuess(clitest.NewRoot(), []string{"status", "logs", "up"}))
}
