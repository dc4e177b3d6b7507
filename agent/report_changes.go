package agent

import (
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// phaseRank orders phases for the agent's reports, which only move a replica forward. Healthy and
// Unhealthy have the same rank, so that they can alternate.
//
// Package cluster is less strict, and accepts a report that moves a replica back from Healthy to
// Running. The agent must not send such a report. A restarted agent has forgotten that an early
// healthcheck passed, and sees the container as Running until the engine has its first result.
// Reporting Running would take a healthy replica out of service.
func phaseRank(p cluster.Phase) int {
	switch p {
	case cluster.Assigned:
		return 0
	case cluster.Preparing:
		return 1
	case cluster.Starting:
		return 2
	case cluster.Running:
		return 3
	case cluster.Healthy, cluster.Unhealthy:
		return 4
	case cluster.Stopping:
		return 5
	default: // final phases
		return 6
	}
}

// changesRecord reports whether rep would change the record r. It returns false for a report that
// would move the replica to an earlier phase.
func changesRecord(r cluster.Replica, rep cluster.ReplicaReport) bool {
	if r.Phase.Final() || phaseRank(rep.Phase) < phaseRank(r.Phase) {
		return false
	}
	if rep.Phase != r.Phase {
		return true
	}
	return differs(rep.ContainerID, r.ContainerID) ||
		differs(rep.ImageDigest, r.ImageDigest) ||
		differs(rep.Address, r.Address) ||
		differs(string(rep.Addresses), string(r.Addresses)) ||
		rep.Ports.Reported && rep.Ports != r.Ports ||
		rep.Reason != "" && !sameReason(rep.Reason, r.Reason) ||
		!rep.StartedAt.IsZero() && !rep.StartedAt.Equal(r.StartedAt)
}

func differs(report, recorded string) bool { return report != "" && report != recorded }

// sameReason compares two reasons, ignoring digits. Errors contain ports, durations and request
// numbers that differ in every attempt, and each change would cost a raft log entry.
func sameReason(a, b string) bool {
	strip := func(s string) string {
		return strings.Map(func(r rune) rune {
			if r >= '0' && r <= '9' {
				return -1
			}
			return r
		}, s)
	}
	return strip(a) == strip(b)
}
