package edgestate

import (
	"net/netip"
	"testing"
)

func TestReservedRange(t *testing.T) {
	for _, c := range []struct{ pool, inUse, want string }{
		{"10.64.0.0/10", "10.64.0.0/20", "10.64.0.0/16"},
		{"10.64.0.0/10", "10.64.112.0/20", "10.64.0.0/16"}, // the 8th block
		{"10.64.0.0/10", "10.64.128.0/20", "10.64.0.0/15"}, // the 9th block
		{"10.64.0.0/10", "10.65.0.0/20", "10.64.0.0/14"},
		{"10.64.0.0/10", "10.64.0.0/15", "10.64.0.0/14"},
		{"10.64.0.0/10", "10.127.240.0/20", "10.64.0.0/10"},
		{"10.64.0.0/10", "10.128.0.0/20", "10.64.0.0/16"}, // outside the pool
		{"192.168.16.0/20", "192.168.16.0/20", "192.168.16.0/20"},
	} {
		if got := ReservedRange(netip.MustParsePrefix(c.pool), netip.MustParsePrefix(c.inUse)); got.String() != c.want {
			t.Errorf("pool %s with %s in use: %s, want %s", c.pool, c.inUse, got, c.want)
		}
	}
}
