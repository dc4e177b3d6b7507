// Package limit reports amounts that are close to a limit, so that users can act before they reach
// it. docs/reference/limits.md lists the limits.
package limit

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/jaco-sh/jaco/cluster/display"
)

// warnPercent is the share of a limit from which Check adds a warning.
const warnPercent = 80

// maxMessages is the number of warnings that Messages describes individually.
const maxMessages = 10

// Limit is an upper bound on an amount that grows in normal use.
type Limit struct {
	// Of names the amount in the plural, such as "services".
	Of  string `json:"of"`
	Max int64  `json:"max"`
	// Bytes is set if the amount is a size.
	Bytes bool `json:"bytes,omitempty"`
	// Remedy is a sentence that explains how to reduce the amount.
	Remedy string `json:"remedy"`
}

// Warning reports that an amount has reached 80% of its limit.
type Warning struct {
	// Subject names the owner of the amount, such as "deployment shop".
	Subject string `json:"subject"`
	Used    int64  `json:"used"`
	Limit   Limit  `json:"limit"`
}

// String returns a line with the amount and its limit, and a line with the remedy.
func (w Warning) String() string {
	used, most := strconv.FormatInt(w.Used, 10), strconv.FormatInt(w.Limit.Max, 10)
	if w.Limit.Bytes {
		used = display.Size(w.Used)
		most = display.Size(w.Limit.Max)
	}
	return fmt.Sprintf("%s is at %d%% of the limit on %s: %s of %s\n%s See docs/reference/limits.md.",
		w.Subject, w.percent(), w.Limit.Of, used, most, w.Limit.Remedy)
}

func (w Warning) percent() int64 { return 100 * w.Used / max(w.Limit.Max, 1) }

// Warnings collects warnings. The zero value is an empty list.
type Warnings []Warning

// Near reports whether an amount has reached 80% of the limit.
func (l Limit) Near(used int64) bool { return 100*used >= warnPercent*l.Max }

// Check adds a warning if the subject's amount has reached 80% of the limit.
func (ws *Warnings) Check(l Limit, subject string, used int64) {
	if l.Near(used) {
		*ws = append(*ws, Warning{Subject: subject, Used: used, Limit: l})
	}
}

// Messages describes the warnings, starting with the amount that is closest to its limit. It omits
// duplicates, and only counts the warnings after the first ten.
func (ws Warnings) Messages() []string {
	sorted := slices.Compact(slices.SortedFunc(slices.Values(ws), func(a, b Warning) int {
		return cmp.Or(cmp.Compare(b.percent(), a.percent()), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Limit.Of, b.Limit.Of), cmp.Compare(b.Used, a.Used))
	}))
	var messages []string
	for _, w := range sorted[:min(len(sorted), maxMessages)] {
		messages = append(messages, w.String())
	}
	if more := len(sorted) - maxMessages; more > 0 {
		messages = append(messages, fmt.Sprintf("further warnings about limits are not shown: %d", more))
	}
	return messages
}
