// Package datadir manages a node's data directory: its layout, its lock, its format version and the
// small versioned JSON files in it.
package datadir
