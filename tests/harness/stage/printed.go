package stage

import (
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

var (
	signCommand   = regexp.MustCompile(`jaco audit review \. --sign.*`)
	signFlag      = regexp.MustCompile(`( --sign)([\s;)]|$)`)
	stepCommand   = regexp.MustCompile(`(?m)^ {5}((?:git|jaco|ssh-keygen) .*)`)
	secretCommand = regexp.MustCompile(`jaco bootstrap secret .*`)
)

// SignCommand returns the first command in jaco's output that signs and pushes the edits of a clone.
func SignCommand(t rig.TB, out string) string {
	t.Helper()
	command := signCommand.FindString(out)
	if command == "" {
		t.Fatal("no printed command signs the edits:\n" + out)
	}
	return command
}

// WithYes adds --yes to each --sign in a command line, so that the line needs no terminal.
func WithYes(line string) string { return signFlag.ReplaceAllString(line, "$1 --yes$2") }

// StepCommands returns the commands of the numbered steps in jaco's output.
func StepCommands(out string) (commands []string) {
	for _, match := range stepCommand.FindAllStringSubmatch(strings.ReplaceAll(out, "\\\n", ""), -1) {
		commands = append(commands, match[1])
	}
	return commands
}

// MissingSecrets returns the commands that set the secrets for which a review has refused the edits.
func MissingSecrets(out string) []string {
	_, advice, _ := strings.Cut(out, "because they lack secrets")
	return secretCommand.FindAllString(advice, -1)
}

// Sign runs a command line that has --sign, and confirms its questions. If the command reports missing secrets, Sign
// sets them with the printed commands, and runs the review again. It returns all output, and the number of command
// lines.
func (s *Shell) Sign(line string) (out string, lines int) {
	t := s.cluster.T
	t.Helper()
	out, code := s.Try(line + " --yes")
	if code == 0 {
		return out, 1
	}
	secrets := MissingSecrets(out)
	if len(secrets) == 0 {
		s.fail(line, out, code)
	}
	for _, command := range secrets {
		s.Run("echo a-test-value | " + command)
	}
	return out + "\n" + s.Run(status.SignEditsCommand("")+" --yes"), len(secrets) + 2
}
