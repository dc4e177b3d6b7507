package cluster

import "time"

// LogEnd is the last entry of a node's log, committed or not.
type LogEnd struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Time is when the leader appended the entry, or zero if that is unknown.
	Time time.Time `json:"time"`
}
