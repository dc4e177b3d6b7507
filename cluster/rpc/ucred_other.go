//go:build !linux

package rpc

import "net"

// peerUID is implemented only on Linux, where the daemon runs.
func peerUID(net.Conn) (uint32, bool) { return 0, false }
