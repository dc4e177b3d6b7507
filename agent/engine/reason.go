package engine

import (
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
)

// MaxReasonBytes limits the length of a reason, because every node stores it.
const MaxReasonBytes = 2 << 10

// Reason sanitizes and cuts a text that the agent reports to the cluster.
func Reason(text string) string { return display.Cut(Sanitize(text), MaxReasonBytes) }

// ErrorReason returns the Reason for an error's text, or "" for nil.
func ErrorReason(err error) string {
	if err == nil {
		return ""
	}
	return Reason(err.Error())
}

// Sanitize makes container output safe to print on one terminal line. The result is valid UTF-8
// without control characters.
func Sanitize(line string) string {
	line = strings.ToValidUTF8(strings.TrimRight(line, "\r\n"), "�")
	return strings.Map(func(r rune) rune {
		if r == '\t' || r == '\n' {
			return ' '
		}
		if r < 0x20 || r >= 0x7f && r < 0xa0 {
			return -1
		}
		return r
	}, line)
}
