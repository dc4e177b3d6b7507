package liveness

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

func TestNearlyFullDiskIsRecorded(t *testing.T) {
	var n cluster.Node
	for _, step := range []struct {
		beat Heartbeat
		want cluster.NodeCause
	}{
		{Heartbeat{DiskUsed: new(90.0)}, ""},
		{Heartbeat{DiskUsed: new(96.0)}, cluster.NodeDiskLow},
		{Heartbeat{DiskUsed: new(88.0)}, cluster.NodeDiskLow},
		{Heartbeat{DiskUsed: new(85.0)}, ""},
		{Heartbeat{DiskLow: true, Reason: "Docker's disk is more than 90% full"}, cluster.NodeDiskLow},
		{Heartbeat{DiskLow: true, DiskFull: true}, cluster.NodeDiskFull},
	} {
		step.beat.Ready = true
		n = (&trackedNode{heartbeat: step.beat}).applyHeartbeat(n)
		if n.Cause != step.want || strings.Contains(n.Reason, "90% full") != (step.want == cluster.NodeDiskLow) {
			t.Errorf("after %+v, the cause is %q (%s), want %q", step.beat, n.Cause, n.Reason, step.want)
		}
	}
}
