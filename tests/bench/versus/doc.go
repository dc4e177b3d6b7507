// Package versus compares a three-node JACO cluster with Docker Swarm and with plain Docker
// Engines. All do the same work in identical rigs, back to back in one run.
package versus
