package edge

import (
	"errors"
	"reflect"
	"testing"

	"github.com/jaco-sh/jaco/ingress"
	"github.com/jaco-sh/jaco/mesh/firewall"
)

func TestRoutePorts(t *testing.T) {
	web := []uint16{80, 443}
	for _, test := range []struct {
		status ingress.Status
		want   firewall.Ports
	}{
		{ingress.Status{}, firewall.Ports{}},
		{ingress.Status{Ports: []uint16{5432}}, firewall.Ports{TCP: []uint16{5432}}},
		{ingress.Status{Ports: web}, firewall.Ports{TCP: web, UDP: []uint16{443}}},
		{ingress.Status{Ports: web, Problem: errors.New("listen udp :443: address already in use")}, firewall.Ports{TCP: web}},
	} {
		if got := routePorts(test.status); !reflect.DeepEqual(got, test.want) {
			t.Errorf("routePorts(%v) = %v, want %v", test.status, got, test.want)
		}
	}
}
