package wireguard

import (
	"slices"
	"testing"

	"golang.zx2c4.com/wireguard/tun"
)

// fakeTUN is a TUN device that implements only Events.
type fakeTUN struct {
	tun.Device
	events chan tun.Event
}

func (d fakeTUN) Events() <-chan tun.Event { return d.events }

// TestAlwaysUpTUN checks that up and down events are hidden, and MTU changes are passed on.
func TestAlwaysUpTUN(t *testing.T) {
	events := make(chan tun.Event, 4)
	for _, e := range []tun.Event{tun.EventUp, tun.EventMTUUpdate, tun.EventDown, tun.EventMTUUpdate | tun.EventDown} {
		events <- e
	}
	close(events)
	s := alwaysUpTUN{Device: fakeTUN{events: events}, events: make(chan tun.Event)}
	go s.forward()
	var got []tun.Event
	for e := range s.Events() {
		got = append(got, e)
	}
	if want := []tun.Event{tun.EventMTUUpdate, tun.EventMTUUpdate}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
