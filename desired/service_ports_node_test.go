package desired

import (
	"fmt"
	"strings"
	"testing"
)

// TestNodePortAdvice checks that the messages for JACO's own ports contain the fix.
func TestNodePortAdvice(t *testing.T) {
	_, err := compose("services: {dns: {image: dns, ports: ['53:5353/udp']}}\n")
	if err == nil || !strings.Contains(err.Error(), `"192.168.1.10:53:5353/udp"`) {
		t.Errorf("port 53 on all addresses: %v", err)
	}
	d, err := compose("services: {vpn: {image: vpn, ports: ['51820:51820/udp']}}\n")
	if err != nil {
		t.Fatal(err)
	}
	if notes := fmt.Sprint(d.Ignored); !strings.Contains(notes, "set wireguard.port") {
		t.Errorf("the notes for port 51820 are %s", notes)
	}
}
