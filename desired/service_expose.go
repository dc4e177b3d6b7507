package desired

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

const exposeField = "services.*.expose"

// dropInvalidPorts removes the invalid entries of the field expose, with a note for each. They are no error, because
// released versions accepted any value.
func dropInvalidPorts(entries *value, name string, rep *report) {
	entries.items = slices.DeleteFunc(entries.items, func(item *value) bool {
		_, valid := parsePortRange(item.text)
		if !valid {
			rep.notef(item.line, name, "ignored an entry that is not a port such as 80, 53/udp or 8000-8010")
		}
		return !valid
	})
}

// exposedPorts returns the value of Service.Expose for the entries of the field expose. It merges overlapping ranges.
func exposedPorts(entries []string) (merged []PortRange) {
	var ranges []PortRange
	for _, entry := range entries {
		if ports, valid := parsePortRange(entry); valid {
			ranges = append(ranges, ports)
		}
	}
	slices.SortFunc(ranges, func(a, b PortRange) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.First, b.First))
	})
	for _, ports := range ranges {
		if last := len(merged) - 1; last >= 0 && merged[last].Protocol == ports.Protocol && ports.First <= merged[last].Last {
			merged[last].Last = max(merged[last].Last, ports.Last)
			continue
		}
		merged = append(merged, ports)
	}
	return merged
}

// parsePortRange parses text such as "80", "53/udp" or "8000-8010/tcp".
func parsePortRange(text string) (ports PortRange, valid bool) {
	numbers, protocol, _ := strings.Cut(strings.ToLower(text), "/")
	from, to, isRange := strings.Cut(numbers, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 16)
	last, lastErr := strconv.ParseUint(to, 10, 16)
	ports = PortRange{First: uint16(first), Last: uint16(last), Protocol: cmp.Or(protocol, "tcp")}
	validNumbers := firstErr == nil && lastErr == nil && 0 < first && first <= last
	return ports, validNumbers && slices.Contains([]string{"tcp", "udp", "sctp"}, ports.Protocol)
}
