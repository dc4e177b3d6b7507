// Package diskstore implements cluster.ObjectStore and cluster.SegmentStore on a disk, and explains
// disk errors.
package diskstore
