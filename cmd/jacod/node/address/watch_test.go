package address

import (
	"net/netip"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

// TestNewAddressIsLocalBeforeTheNextCheck covers the mark that keeps a later copy of the machine out of the mesh.
func TestNewAddressIsLocalBeforeTheNextCheck(t *testing.T) {
	r, node := clustertest.Initialized(t), clustertest.Node("node-4")
	node.Address = "192.0.2.4:7000"
	r.Must(&cluster.UpdateNode{Node: node})
	snapshot := r.State.Read()
	for here, want := range map[netip.Addr]bool{netip.MustParseAddrPort(node.Address).Addr(): true, netip.MustParseAddr("192.0.2.9"): false} {
		k := NewKeeper(Deps{
			Node:       node.Name,
			Saved:      func() *datadir.Membership { return &datadir.Membership{Address: "192.0.2.1:7000", LocalAddress: true} },
			Interfaces: func() ([]host.Address, error) { return []host.Address{{Address: here}}, nil },
		})
		if got := k.IsLocal(snapshot); got != want {
			t.Errorf("with the interface address %s: got %t", here, got)
		}
	}
}
