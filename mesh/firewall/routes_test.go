package firewall

import (
	"slices"
	"strings"
	"testing"
)

// TestRoutePorts checks that containers reach the ports of the ingress, and nothing else of the
// node.
func TestRoutePorts(t *testing.T) {
	w := newWorld(t)
	f := newFirewall(t)
	c := sample()
	c.RoutePorts = Ports{TCP: []uint16{9000}, UDP: []uint16{7000}}
	mustSet(t, f, c)
	open := []probe{
		{"tcp", "a1", "", "192.168.77.1", 9000, "node"}, {"udp", "a1", "", "192.168.77.1", 7000, "node"},
		{"tcp", "b1", "", "172.18.0.1", 9000, "node"},
	}
	shut := slices.Concat(
		[]probe{{"udp", "a1", "", "192.168.77.1", 9000, "node"}, {"tcp", "a1", "", "192.168.77.1", 7000, "node"}}, // the other protocol
		all("udp tcp ping", "a1", "", "192.168.77.1", 53, "node"),
		[]probe{{"tcp", "i1", "", "192.168.77.1", 9000, "node"}, {"udp", "i1", "", "192.168.77.1", 7000, "node"}}, // an internal network
		all("tcp", "a1", "", "10.64.0.17", 9000, "node"), all("tcp", "a1", "", "10.64.0.1", 9000, "node"),         // pool addresses
		all("tcp", "far", "10.64.16.18", "10.64.0.1", 9000, "node"),
	)
	checkMatrix(t, w, open, shut, "open")
	if from := w.came("node", open[0].name()+"|open"); !strings.HasPrefix(from, "10.64.0.18:") {
		t.Errorf("the ingress saw the client %q, want the container's address", from)
	}
	mustSet(t, f, sample())
	checkMatrix(t, w, nil, open, "closed")
}
