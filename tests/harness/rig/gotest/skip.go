package gotest

import (
	"regexp"
	"slices"
	"strings"
)

// OnPurpose is the prefix of the reason for an intentional skip, such as a test that another run
// covers or that only runs on request. A test that is skipped because root, a program or a file
// system is missing must not use it, so that the skip fails the run if JACO_REQUIRE_RIG is set.
const OnPurpose = "on purpose: "

// MissingProgram is the reason for skipping a test whose program is not installed. The program's name follows.
const MissingProgram = "missing program: "

// condaPrograms are the programs that build/deps.sh can install only with micromamba.
var condaPrograms = []string{"act", "docker-compose", "gitea", "oauth2-proxy", "sops", "traefik"}

// MissingReason returns the reason for skipping a test whose program is not installed. The skip is on purpose only
// if build/deps.sh could not have installed the program.
func MissingReason(program string, hasMicromamba bool) string {
	if !hasMicromamba && slices.Contains(condaPrograms, program) {
		return OnPurpose + MissingProgram + program
	}
	return MissingProgram + program
}

// logLine matches the first line of a message that the testing package prints. Continuation lines
// are indented twice as far.
var logLine = regexp.MustCompile(`^    \S+\.go:\d+: (.*)`)

// SkipReason returns the last message in a skipped test's output, joined into one line. It returns
// "" if the test logged nothing.
func SkipReason(lines []string) string {
	var reason string
	for _, line := range lines {
		line = strings.TrimRight(line, "\n")
		if found := logLine.FindStringSubmatch(line); found != nil {
			reason = found[1]
		} else if rest, more := strings.CutPrefix(line, "        "); more && reason != "" {
			reason += " " + rest
		}
	}
	return reason
}
