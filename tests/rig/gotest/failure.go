package gotest

import "strings"

// lastWords is how many messages of a failed test are worth repeating.
const lastWords = 3

// LastWords are the first lines of the last messages in a test's output, which say why it
// failed. The ends of logs, which come after them under a heading "--- path", are left out.
func LastWords(lines []string) []string {
	var words []string
	for _, line := range lines {
		if found := logLine.FindStringSubmatch(line); found != nil && !strings.HasPrefix(found[1], "--- ") {
			words = append(words, strings.TrimSpace(line))
		}
	}
	return words[max(0, len(words)-lastWords):]
}
