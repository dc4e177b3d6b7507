package ingress

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"time"
)

// runDepartures runs Departures for w until the test ends.
func runDepartures(t *testing.T, w *testServer) *Departures {
	t.Helper()
	d := NewDepartures(w.server)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- d.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return d
}

func (d *Departures) wants(t *testing.T, replicas ...string) {
	t.Helper()
	if busy, _ := d.Busy(); !slices.Equal(busy, replicas) {
		t.Errorf("busy replicas are %v, want %v", busy, replicas)
	}
}

// WebSockets to a stopping replica stay open for its drain period and then get a close frame.
// WebSockets to other replicas are not affected. A replica whose route was removed also counts as
// departing.
func TestDeparture(t *testing.T) {
	w := start(t, nil)
	d := runDepartures(t, w)
	old, young := echoReplica(t, "old"), echoReplica(t, "young")
	w.set(Config{Routes: []Route{plain("a.example", "/", old), plain("b.example", "/", young)}})
	d.Follow()
	c, other := w.dialSocket("a.example"), w.dialSocket("b.example")
	w.echo(c, "one")
	w.echo(other, "one")
	d.wants(t)

	old.Stopping, old.Drain = true, time.Hour
	w.set(Config{Routes: []Route{plain("a.example", "/", old, young), plain("b.example", "/", young)}})
	d.Follow()
	d.wants(t, "old")
	w.echo(c, "two")

	old.Drain = 200 * time.Millisecond
	w.set(Config{Routes: []Route{plain("a.example", "/", old, young), plain("b.example", "/", young)}})
	d.Follow()
	frame := make([]byte, 4)
	if err := readRaw(c, frame); err != nil || string(frame) != string(goingAway[:]) {
		t.Errorf("the client got % x, %v, want the close frame", frame, err)
	}
	c.Close()
	eventually(t, "nothing in flight to the old replica", func() bool { busy, _ := d.Busy(); return len(busy) == 0 })
	w.echo(other, "two")

	w.set(Config{Routes: []Route{plain("a.example", "/", old)}})
	d.Follow()
	d.wants(t, "young")
	w.echo(other, "three")
	other.Close()
	eventually(t, "nothing in flight to the young replica", func() bool { busy, _ := d.Busy(); return len(busy) == 0 })
}

// A request in flight to a stopping replica may finish, and the Busy channel signals when it has.
func TestDepartureOfRequests(t *testing.T) {
	w := start(t, nil)
	d := runDepartures(t, w)
	arrived, release := make(chan struct{}), make(chan struct{})
	slow := replica(t, "slow", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(arrived)
		<-release
		w.WriteHeader(http.StatusNoContent)
	}))
	w.set(Config{Routes: []Route{plain("a.example", "/", slow)}})
	d.Follow()
	answered := make(chan int, 1)
	go func() {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+w.http+"/", nil)
		if err != nil {
			answered <- 0
			return
		}
		request.Host = "a.example"
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			answered <- 0
			return
		}
		response.Body.Close()
		answered <- response.StatusCode
	}()
	<-arrived
	slow.Stopping = true
	w.set(Config{Routes: []Route{plain("a.example", "/", slow)}})
	d.Follow()
	d.wants(t, "slow")
	_, changed := d.Busy()
	close(release)
	if status := <-answered; status != http.StatusNoContent {
		t.Errorf("the request in flight was answered with %d", status)
	}
	select {
	case <-changed:
	case <-time.After(waitTimeout):
		t.Fatal("the Busy channel was not closed after the request ended")
	}
	d.wants(t)
}
