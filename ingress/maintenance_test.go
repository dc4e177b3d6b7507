package ingress

import (
	"slices"
	"testing"
)

func TestMaintenanceClosesWebSockets(t *testing.T) {
	w := start(t, nil)
	d := runDepartures(t, w)
	route := plain("a.example", "/", echoReplica(t, "web"))
	w.set(Config{Routes: []Route{route}})
	d.Follow()
	c := w.dialSocket("a.example")
	w.echo(c, "one")

	route.Backends = slices.Clone(route.Backends)
	route.startMaintenance()
	w.set(Config{Routes: []Route{route}})
	d.Follow()
	frame := make([]byte, 4)
	if err := readRaw(c, frame); err != nil || string(frame) != string(goingAway[:]) {
		t.Errorf("the client got % x, %v, want the close frame", frame, err)
	}
}
