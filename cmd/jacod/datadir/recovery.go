package datadir

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Recovery records an operator's order that this node continue as the cluster's only voter. The
// record is written to disk before any other step, so that the recovery resumes after a crash. The
// record stays on disk afterwards, and keeps the lost nodes out until the raft log records their
// removal.
type Recovery struct {
	Epoch    uint64         `json:"epoch"`
	Term     uint64         `json:"term"`
	Log      cluster.LogEnd `json:"log"` // end of the raft log when the recovery was ordered
	Time     time.Time      `json:"time"`
	Operator string         `json:"operator"`
	// Restored is the time of the backup from which the log was restored, or zero if it was not
	// restored.
	Restored time.Time `json:"restored,omitzero"`
	// Passwords holds the passwords of the restore's target file, encrypted to this node. It is cleared
	// once the raft log has them.
	Passwords []byte `json:"passwords,omitempty"`
	// Servers are the nodes that remain in the raft configuration, including this node. Lost are
	// the nodes that are cut off.
	Servers []rpc.MemberKey `json:"servers"`
	Lost    []rpc.MemberKey `json:"lost"`
	// Recorded is true once the raft log records the recovery and the removal of the lost nodes.
	Recorded bool `json:"recorded,omitempty"`
}

// CutOff records that the cluster was recovered without this node, which is permanently excluded.
type CutOff struct {
	By    string    `json:"by"`
	Epoch uint64    `json:"epoch"`
	Time  time.Time `json:"time"`
}
