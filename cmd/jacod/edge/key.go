package edge

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// keyAddressFile holds the node address for which the key in keyFile was generated.
const keyAddressFile = "wireguard.address"

// keyRotator gives a node a new WireGuard key for each new address. WireGuard sends a peer's traffic to the machine
// that last used the peer's key, so the machine at the former address must not have the current key.
type keyRotator struct {
	directory string
	address   netip.Addr // the address of the key; zero until it is read or recorded
	setKey    func(wireguard.Key)
}

// follow replaces the key if the state has a new address for this node. A key without a recorded address stays.
func (r *keyRotator) follow(state *edgestate.State) error {
	address := ownAddress(state)
	if !address.IsValid() || address == r.address {
		return nil
	}
	path := filepath.Join(r.directory, keyAddressFile)
	if !r.address.IsValid() {
		data, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		r.address, _ = netip.ParseAddr(strings.TrimSpace(string(data))) // zero without a record
		if r.address == address {
			return nil
		}
	}
	// The key is stored first, so a crash causes at worst another replacement.
	if r.address.IsValid() {
		key, err := wireguard.NewKey(rand.Reader)
		if err != nil {
			return err
		}
		if err := atomicfile.Write(filepath.Join(r.directory, keyFile), []byte(key.Base64()+"\n")); err != nil {
			return fmt.Errorf("store WireGuard key: %w", err)
		}
		r.setKey(key)
	}
	r.address = address
	return atomicfile.Write(path, []byte(address.String()+"\n"))
}

// ownAddress returns the address at which the other nodes reach this node, or zero.
func ownAddress(state *edgestate.State) netip.Addr {
	for i := range state.Nodes {
		if state.Nodes[i].Name == state.Node {
			return state.Nodes[i].Endpoint.Addr()
		}
	}
	return netip.Addr{}
}
