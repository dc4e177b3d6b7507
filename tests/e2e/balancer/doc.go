// Package balancer runs three nodes behind HAProxy, with the configuration from the guide. It tests that
// the health check takes out a node that is cut off, drained or booting, and no other node. Its benchmark
// measures how long requests fail after a node is cut off.
package balancer
