// Package faults tests guarantee G5 (see docs/develop/architecture.md) on three nodes. It injects failures
// of leaders, daemons, engines, disks, clocks, the network and whole nodes. Containers must keep
// running, and no replica may be duplicated or lost.
package faults
