package edgefeed

import "slices"

// maxOutageLines limits the log lines of one outage, because an edge that keeps crashing has a new
// process ID each time.
const maxOutageLines = 16

// outageLog keeps the reconnections during one outage of the edge from repeating their log lines.
type outageLog struct{ logged []string }

// isNew reports whether the line with the given key should be logged, and records the key.
func (l *outageLog) isNew(key string) bool {
	if len(l.logged) >= maxOutageLines || slices.Contains(l.logged, key) {
		return false
	}
	l.logged = append(l.logged, key)
	return true
}

// reset begins a new outage.
func (l *outageLog) reset() { l.logged = nil }
