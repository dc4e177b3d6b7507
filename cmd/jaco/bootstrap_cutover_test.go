package main

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

func TestCutoverObstacle(t *testing.T) {
	for reason, blocks := range map[string]bool{
		cluster.WaitsForCutover:       false,
		cluster.WaitsForSharedNetwork: false, // the state of a service in a VPN after an undone cutover
		"cannot pull the image":       true,
	} {
		replica := status.Replica{Phase: cluster.Preparing, Reason: reason}
		d := status.Deployment{Services: []status.Service{{Name: "app", Desired: 1, Replicas: []status.Replica{replica}}}}
		if obstacle := cutoverObstacle(&d); (obstacle != "") != blocks {
			t.Errorf("%s: got the obstacle %q", reason, obstacle)
		}
	}
}
