package images

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The order number of a variable's build is stored as a comment in the file that holds the tag:
//
//	# order WEB_TAG 42
//	WEB_TAG=sha-1a2b3c4@sha256:…
//
// A commit trailer would be lost in a squash merge. The comment changes in the same commit as the
// tag, and a push succeeds only on the head that the bot has read, so concurrent bots cannot miss
// each other's numbers.

// firstTime is the lowest order number that counts as a time in Unix seconds. No build counter gets that high.
const firstTime = 1_000_000_000

// IsTime reports whether an order number is a time in Unix seconds, and not the number of a build.
func IsTime(order uint64) bool { return order >= firstTime }

// ParseBuildOrder returns the order number for a number, or for a time in RFC 3339 format.
func ParseBuildOrder(text string) (uint64, error) {
	if order, err := strconv.ParseUint(text, 0, 64); err == nil {
		return order, nil
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil && at.Unix() >= firstTime {
		return uint64(at.Unix()), nil //nolint:gosec // the time is positive
	}
	return 0, errors.New("want a number, or a time such as 2027-01-02T15:04:05Z")
}

// parseOrder parses an order comment. It returns an empty variable for any other line.
func parseOrder(line string) (variable string, order uint64) {
	fields := strings.Fields(line)
	if len(fields) != 4 || fields[0] != "#" || fields[1] != "order" {
		return "", 0
	}
	order, err := strconv.ParseUint(fields[3], 10, 64)
	if err != nil {
		return "", 0
	}
	return fields[2], order
}

// readOrders returns the order numbers in the text of an images file, by variable. If a merge has
// left several comments for a variable, the highest number applies.
func readOrders(text string) map[string]uint64 {
	orders := map[string]uint64{}
	for line := range strings.Lines(text) {
		if variable, order := parseOrder(line); variable != "" {
			orders[variable] = max(orders[variable], order)
		}
	}
	return orders
}

// setOrders replaces the order comments of the given variables. Each comment goes directly above
// its variable's line.
func setOrders(text string, orders map[string]uint64) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		commented, _ := parseOrder(line)
		if _, replaced := orders[commented]; replaced {
			continue
		}
		variable, _, _ := strings.Cut(strings.TrimSpace(line), "=")
		if order, found := orders[variable]; found {
			fmt.Fprintf(&out, "# order %s %d\n", variable, order)
		}
		out.WriteString(line)
	}
	return out.String()
}
