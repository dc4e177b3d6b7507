package rpc

import (
	"context"
	"net/netip"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// The gRPC metadata keys with which the Hello call compares the clocks of a joining node and a member, and
// finds the node's address. These keys are part of the wire protocol and must not change.
const (
	portHeader = "jaco-port" // the caller's control port; release 0.8 sends seenHeader only if it is set
	timeHeader = "jaco-time" // the member's time, in RFC 3339 format
	seenHeader = "jaco-seen" // the caller's source address
)

// Way describes a joining node as a member sees it.
type Way struct {
	// Behind is how far this machine's clock is behind the member's. It is negative if this clock
	// is ahead.
	Behind time.Duration
	// Seen is this node's source address, as the member sees it.
	Seen string
}

// sendWay sets the response headers with the member's time and the caller's source address.
func sendWay(ctx context.Context, now time.Time) {
	header := metadata.MD{}
	if !now.IsZero() {
		header.Set(timeHeader, now.UTC().Format(time.RFC3339Nano))
	}
	if from, ok := peer.FromContext(ctx); ok {
		if at, err := netip.ParseAddrPort(from.Addr.String()); err == nil {
			header.Set(seenHeader, at.Addr().Unmap().String())
		}
	}
	_ = grpc.SetHeader(ctx, header) // the response is valid without the headers
}

// parseWay parses the headers that sendWay set. The two times are readings of
// the local clock before and after the call.
func parseWay(header metadata.MD, asked, answered time.Time) Way {
	one := func(name string) string {
		if values := header.Get(name); len(values) == 1 {
			return values[0]
		}
		return ""
	}
	var way Way
	if now, err := time.Parse(time.RFC3339Nano, one(timeHeader)); err == nil {
		// The member read its clock at some point during the call, so only a time outside the call
		// shows that the clocks differ.
		switch {
		case now.After(answered):
			way.Behind = now.Sub(answered)
		case now.Before(asked):
			way.Behind = now.Sub(asked)
		}
	}
	way.Seen = one(seenHeader)
	return way
}
