package liveness

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// Chain compares the head of another node's audit chain with the own chain. cluster.Snapshot implements it.
type Chain interface {
	AuditHead() cluster.AuditHead
	CompareAudit(head cluster.AuditHead) cluster.ChainMatch
}

// Divergence holds, by node, the head of an audit chain that differs from the majority's.
type Divergence map[string]AuditHead

// Concerns reports whether the node still has the chain that was found to differ. The leader judges by
// heartbeats, so it lists a node for a moment after that node has repaired itself.
func (d Divergence) Concerns(node string, own Chain) bool {
	head, listed := d[node]
	return listed && own.CompareAudit(head.Head()) == cluster.ChainSame
}

// Diverged returns the nodes whose audit chain differs from that of a majority of the
// voters. Every command extends the chain with its outcome, so such a node has a different cluster state. The
// parameter own is the leader's chain. Without such a majority, nobody knows which node is right, and the
// result is empty.
func Diverged(leader string, own Chain, voters []string, heard map[string]LastHeartbeat) Divergence {
	quorum := len(voters)/2 + 1
	var confirmed []uint64                 // how far each other voter has the leader's chain
	against := map[cluster.AuditHead]int{} // the number of voters with each other head
	var differing []string
	for name, last := range heard {
		head, votes := last.Audit.Head(), slices.Contains(voters, name)
		switch match := own.CompareAudit(head); {
		case name == leader:
		case match == cluster.ChainSame && votes:
			confirmed = append(confirmed, head.Number)
		case match == cluster.ChainDiffers:
			differing = append(differing, name)
			if votes {
				if against[head]++; against[head] >= quorum {
					at := own.AuditHead()
					return Divergence{leader: {Number: at.Number, Hash: at.Hash[:]}}
				}
			}
		}
	}
	diverged := Divergence{}
	for _, name := range differing {
		witnesses := 1 // the leader
		for _, number := range confirmed {
			if number >= heard[name].Audit.Number {
				witnesses++
			}
		}
		if witnesses >= quorum {
			diverged[name] = heard[name].Audit
		}
	}
	return diverged
}

// AuditHead is a cluster.AuditHead in a heartbeat.
type AuditHead struct {
	Number uint64 `json:"number"`
	Hash   []byte `json:"hash"`
}

// Head returns the head, or zero if the hash is malformed or missing.
func (h AuditHead) Head() cluster.AuditHead {
	if len(h.Hash) != len(cluster.AuditHead{}.Hash) {
		return cluster.AuditHead{}
	}
	return cluster.AuditHead{Number: h.Number, Hash: [32]byte(h.Hash)}
}
