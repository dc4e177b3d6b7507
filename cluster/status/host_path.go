package status

// HostPath describes a host path on one node that services write to, or that has content.
type HostPath struct {
	Node  string        `json:"node"`
	Path  string        `json:"path"`
	State HostPathState `json:"state"`
	File  bool          `json:"file,omitempty"` // the path is a regular file
	// Writers lists the slots whose data is in the path, as DEPLOYMENT/SERVICE.SLOT.
	Writers []string `json:"writers"`
	// UsedBy lists the replicas on the node that mount the path, a path inside it or a parent.
	UsedBy []string `json:"used_by"`
	Reason string   `json:"reason"` // explains the state, and what to do
	Code   Code     `json:"code,omitempty"`
}

// HostPathState is the role of a host path on a node.
type HostPathState string

// The states of a host path.
const (
	HostPathLive    HostPathState = "live"    // services that mount the path run on this node
	HostPathMissing HostPathState = "missing" // the data has disappeared
	HostPathShared  HostPathState = "shared"  // in shared_paths, or on a network file system
	HostPathUnused  HostPathState = "unused"  // has content, but no service's data is there
)
