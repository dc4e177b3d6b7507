package edgestate

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Build builds a State from scratch.
func Build(s *cluster.Snapshot, v *verified.View, node string, overlay []cluster.ReplicaReport, previous *State) (State, bool) {
	return new(Cache).Build(s, v, node, overlay, previous)
}

// Fixtures for the external test package, which may import status.
var (
	RoutesRig  = routesRig
	RoutesView = routesView
)
