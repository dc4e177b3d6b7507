// Package swarm runs Docker Swarm in a rig, for comparison with JACO. It times three operations:
// deploying a stack of 3 services with 3 replicas each, a rolling update of one service, and the
// recovery from a lost node.
//
// Both systems are measured under the same conditions. A deploy or update ends when the
// orchestrator reports the replicas as healthy. A recovery ends when the engines run the
// containers. Images are on every node beforehand, health checks run every second, and updates are
// start-first, one replica at a time.
//
// The package is also a suite: make e2e SUITE=bench/swarm.
package swarm
