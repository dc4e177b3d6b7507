package edge

import (
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/mesh/wireguard"
)

func TestNewAddressGetsNewKey(t *testing.T) {
	directory := t.TempDir()
	stored := func() wireguard.Key {
		key, err := wireguard.LoadKey(filepath.Join(directory, keyFile))
		check(t, err)
		return key
	}
	key := stored()
	var rotator *keyRotator
	for _, step := range []struct {
		name, endpoint    string
		restart, replaced bool
	}{
		{"upgrade", "192.0.2.1:51820", true, false},
		{"new port", "192.0.2.1:51821", false, false},
		{"new address", "192.0.2.2:51820", false, true},
		{"restart", "192.0.2.2:51820", true, false},
		{"former address after a restart", "192.0.2.1:51820", true, true},
	} {
		before := key
		if step.restart {
			rotator = &keyRotator{directory: directory, setKey: func(k wireguard.Key) { key = k }}
		}
		state := edgeState(1)
		state.Nodes[0].Endpoint = netip.MustParseAddrPort(step.endpoint)
		check(t, rotator.follow(state))
		if (key != before) != step.replaced || key != stored() {
			t.Errorf("%s: the key was replaced: %t; it is stored: %t", step.name, key != before, key == stored())
		}
	}
}
