package gotest

import (
	"fmt"
	"strings"
)

const (
	// maxLastMessages is the number of messages at the end of a test's output that usually explain its failure.
	// The output of go test does not distinguish errors from other messages.
	maxLastMessages = 3
	// maxReasonLength limits the last message in FailureReason, and maxContextLength each earlier message. CI keeps
	// only about 6,000 characters after the first "--- FAIL" line.
	maxReasonLength  = 3500
	maxContextLength = 700
)

// LastWords returns the first line of each of the last few messages in a test's output.
func LastWords(lines []string) []string {
	var words []string
	for _, message := range lastMessages(lines) {
		first, _, _ := strings.Cut(message, "\n")
		words = append(words, strings.TrimSpace(first))
	}
	return words
}

// FailureReason returns the beginning of each of the last few messages in a test's output.
func FailureReason(lines []string) string {
	var reason strings.Builder
	messages := lastMessages(lines)
	for i, message := range messages {
		limit := maxContextLength
		if i == len(messages)-1 {
			limit = maxReasonLength
		}
		fmt.Fprintf(&reason, "%.*s\n", limit, strings.TrimRight(message, " \n"))
	}
	return reason.String()
}

// lastMessages returns the last few messages in a test's output. Each message ends before its first log excerpt,
// which starts with a "--- path" heading.
func lastMessages(lines []string) []string {
	var messages [][]string
	isInMessage := false
	for line := range strings.Lines(strings.Join(lines, "")) { // go test splits a long line into several events
		if found := logLine.FindStringSubmatch(line); found != nil {
			if isInMessage = !strings.HasPrefix(found[1], "--- "); isInMessage {
				messages = append(messages, []string{line})
			}
			continue
		}
		text, isContinuation := strings.CutPrefix(line, "        ")
		if isInMessage = isInMessage && isContinuation && !strings.HasPrefix(text, "--- /"); isInMessage {
			messages[len(messages)-1] = append(messages[len(messages)-1], line)
		}
	}
	var last []string
	for _, message := range messages[max(0, len(messages)-maxLastMessages):] {
		last = append(last, strings.Join(message, ""))
	}
	return last
}
