package ingress

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// hangingShop is an ingress with a replica that responds only on request.
type hangingShop struct {
	*testServer
	advance  func(time.Duration)
	received chan struct{} // gets a value when a request has started, and another when its body has ended
	respond  chan struct{}
}

func newHangingShop(t *testing.T) *hangingShop {
	s := &hangingShop{received: make(chan struct{}, 2), respond: make(chan struct{})}
	s.testServer, s.advance = startWithClock(t)
	s.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s.received <- struct{}{}
		_, _ = io.Copy(io.Discard, r.Body) // the client may leave
		s.received <- struct{}{}
		select {
		case <-s.respond:
		case <-r.Context().Done():
		}
	})))}})
	return s
}

// send starts a request, and waits until the replica has it. The result cancels the request, and waits for its end.
func (s *hangingShop) send(body io.Reader) (leave func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	r := rig.Must[*http.Request](s.t)(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+s.http, body))
	r.Host = "a.example"
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if response, err := http.DefaultTransport.RoundTrip(r); err == nil {
			response.Body.Close()
		}
	}()
	<-s.received
	return func() {
		cancel()
		<-ended
		s.awaitIdle()
	}
}

func (s *hangingShop) awaitIdle() {
	rig.Eventually(s.t, time.Minute, "the request to end", func(context.Context) (bool, string) {
		s.server.mu.Lock()
		defer s.server.mu.Unlock()
		for _, b := range s.server.backends {
			if b.active.Load() > 0 {
				return false, "it is in flight"
			}
		}
		return true, ""
	})
}

func (s *hangingShop) wantSample(when string, want traffic.Counts) {
	s.t.Helper()
	var got traffic.Counts
	for _, service := range s.server.TakeResponses() {
		got.Add(service.Counts)
	}
	if got != want {
		s.t.Errorf("%s, the sample is %+v, want %+v", when, got, want)
	}
}

var oneUnanswered = traffic.Counts{Requests: 1, Unanswered: 1}

func TestClientThatGivesUpIsCounted(t *testing.T) {
	s := newHangingShop(t)
	for waited, want := range map[time.Duration]traffic.Counts{
		traffic.AbandonedTimeout - 1: {},
		traffic.ImpatientTimeout - 1: {Requests: 1, Abandoned: 1},
		traffic.ImpatientTimeout:     oneUnanswered,
	} {
		leave := s.send(nil)
		<-s.received
		s.advance(waited)
		leave()
		s.wantSample("after "+waited.String(), want)
	}
}

func TestOverdueRequestIsCountedOnceAndNotCancelled(t *testing.T) {
	s := newHangingShop(t)
	leave := s.send(nil)
	<-s.received
	<-s.server.Responded()
	s.advance(traffic.UnansweredTimeout - 1)
	s.wantSample("before the limit", traffic.Counts{})
	<-s.server.Responded() // the edge must take another sample, although no request has ended
	s.advance(1)
	s.wantSample("at the limit", oneUnanswered)
	if len(s.server.Responded()) > 0 {
		t.Error("the edge keeps sampling a request that has counted")
	}
	leave()
	s.wantSample("after the client has left", traffic.Counts{})

	defer s.send(nil)()
	<-s.received
	s.advance(traffic.UnansweredTimeout)
	s.wantSample("during a long poll", oneUnanswered)
	close(s.respond)
	s.awaitIdle()
	s.wantSample("after its response", traffic.Counts{Requests: 1, Successes: 1, Late: 1})
}

func TestTimeOfAnUploadDoesNotCount(t *testing.T) {
	s := newHangingShop(t)
	body, upload := io.Pipe()
	go func() { _, _ = upload.Write(make([]byte, 64<<10)) }() // enough to flush every buffer
	leave := s.send(body)
	s.advance(time.Hour)
	s.wantSample("during the upload", traffic.Counts{})
	upload.Close()
	<-s.received
	s.wantSample("after the upload", traffic.Counts{})
	s.advance(traffic.ImpatientTimeout)
	leave()
	s.wantSample("after the client has left", oneUnanswered)
}

func TestHeaderWithoutBodyIsUnanswered(t *testing.T) {
	s := new(hangingShop)
	s.testServer, s.advance = startWithClock(t)
	s.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush() // the client checks the result
		<-r.Context().Done()
	})))}})
	r := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.http, nil))
	r.Host = "a.example"
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	s.wantSample("after the header", traffic.Counts{})
	s.advance(traffic.ImpatientTimeout)
	response.Body.Close()
	s.awaitIdle()
	s.wantSample("after the client has left", oneUnanswered)
}
