package scheduler

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func TestMeshPortRefusal(t *testing.T) {
	moved := &node{meshNode: &cluster.MeshNode{Port: 51821, Blocks: []netip.Prefix{netip.MustParsePrefix("10.64.0.0/20")}}}
	for port, want := range map[desired.Port]string{
		{Host: 51820, Protocol: "udp"}:                      "has room",
		{Host: 51821, Protocol: "tcp"}:                      "has room",
		{Host: 51821, Protocol: "udp"}:                      "set wireguard.port",
		{Host: 53, Protocol: "udp", HostIP: "192.168.1.10"}: "has room",
		{Host: 53, Protocol: "tcp", HostIP: "10.64.0.17"}:   "10.64.0.17 in the cluster's address pool",
	} {
		spec := &desired.Service{Container: desired.Container{Ports: []desired.Port{port}}}
		if got := describeRefusal(spec, meshPortRefusal(&request{spec: spec}, moved), 1); !strings.Contains(got, want) {
			t.Errorf("%+v: %q, want %q", port, got, want)
		}
	}
}
