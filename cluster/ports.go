package cluster

import (
	"slices"
	"strconv"
	"strings"
)

// PortSet is a sorted set of TCP ports, such as "80,443". It is a string so that records stay
// comparable.
type PortSet string

// NewPortSet returns the set of the given ports.
func NewPortSet(ports ...uint16) PortSet {
	var numbers []string
	for _, port := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		numbers = append(numbers, strconv.Itoa(int(port)))
	}
	return PortSet(strings.Join(numbers, ","))
}

// Ports returns the ports in the set. It skips malformed elements.
func (s PortSet) Ports() []uint16 {
	var ports []uint16
	for number := range strings.SplitSeq(string(s), ",") {
		if port, err := strconv.ParseUint(number, 10, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// Has reports whether the set contains port.
func (s PortSet) Has(port uint16) bool {
	want := strconv.Itoa(int(port))
	for number := range strings.SplitSeq(string(s), ",") {
		if number == want {
			return true
		}
	}
	return false
}

// PortState is a node's report on the ports of a replica that routes use. A port that is neither open nor closed has not been checked, and gets traffic.
type PortState struct {
	// Reported distinguishes a report without ports from no report.
	Reported bool
	// Open and Closed are the routed ports that accept and refuse connections at the replica's
	// address. Dropped are the closed ports that were open earlier.
	Open, Closed, Dropped PortSet
	// Loopback are the closed ports on which the container listens only on a loopback address.
	// Other are the ports on which it listens, apart from those in Open and Loopback. Both are empty
	// if no port is closed.
	Loopback, Other PortSet
}

// Describe explains why a closed port refuses connections, and what to do.
func (s PortState) Describe(port uint16) string {
	text := "routed port " + strconv.Itoa(int(port)) + " refuses connections"
	others := NewPortSet(slices.Concat(s.Open.Ports(), s.Other.Ports())...)
	switch {
	case s.Loopback.Has(port):
		return text + ": the container listens on it only on loopback (127.0.0.1); make it listen on 0.0.0.0"
	case s.Other.Has(port):
		return text + ": the container listens on it only on another address, or only on IPv6; make it listen on 0.0.0.0"
	case s.Dropped.Has(port):
		return text + ": the container has stopped listening on it; check its logs"
	case others != "":
		return text + ": the container listens on " + OneOrMany(len(others.Ports()), "port ", "ports ") +
			strings.ReplaceAll(string(others), ",", ", ") + " instead; check the route's port in jaco.yaml"
	}
	return text + ": the container does not listen on any port"
}
