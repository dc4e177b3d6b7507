package status

import (
	"time"
)

// UsageSpan is how long usage data is kept. There is one sample per minute.
const UsageSpan = 24 * time.Hour

// Usage is the resource use and traffic of a deployment over the last day. It is the JSON output of
// `jaco status usage`. Nodes keep the samples in memory, so there are none from before jacod or the
// edge last started on a node.
type Usage struct {
	Deployment string         `json:"deployment"`
	Replicas   []ReplicaUsage `json:"replicas"` // includes removed replicas; sorted by service, slot and start
	Routes     []RouteUsage   `json:"routes"`   // one entry per route and ingress node
	// Missing lists the nodes that did not respond, or whose version does not record usage.
	Missing []string `json:"missing"`
}

// ReplicaUsage is the resource use of one replica. CPU and Memory have one value per minute,
// beginning at Start. A value of -1 means that the minute has no sample.
type ReplicaUsage struct {
	Service string    `json:"service"`
	Slot    int       `json:"slot"`
	Replica string    `json:"replica"`
	Node    string    `json:"node"`
	Start   time.Time `json:"start"`  // a whole minute, UTC
	CPU     []float64 `json:"cpu"`    // cores, averaged over the minute
	Memory  []int64   `json:"memory"` // bytes at the end of the minute, excluding reclaimable page cache
}

// RouteUsage counts the requests that one node's ingress received for a route. The series have the
// same layout as in ReplicaUsage.
type RouteUsage struct {
	Service  string    `json:"service"`
	Domain   string    `json:"domain"`
	Path     string    `json:"path"`
	Node     string    `json:"node"`
	Start    time.Time `json:"start"`
	Requests []int64   `json:"requests"`
	Errors   []int64   `json:"errors"` // requests answered with status 500 or higher
}
