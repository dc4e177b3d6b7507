package liveness

import "net/netip"

// AddressChange reports that a node no longer has the address by which the cluster knows it.
type AddressChange struct {
	// Old is the address in the cluster state.
	Old netip.AddrPort `json:"old"`
	// New is the node's current address. It is zero if the node has no address to advertise.
	New netip.AddrPort `json:"new"`
	// Follow is true if the node's jacod.yaml asks the cluster to use New.
	Follow bool `json:"follow,omitempty"`
	// Left is true if Old was on one of the machine's interfaces, and no longer is.
	Left bool `json:"left,omitempty"`
	// Cloned is true if another machine with the node's keys has answered at Old.
	Cloned bool `json:"cloned,omitempty"`
	// Problem is why the leader has not switched to New. Only the leader sets it.
	Problem string `json:"problem,omitempty"`
}
