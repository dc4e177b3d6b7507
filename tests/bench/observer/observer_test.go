package observer

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// script returns the message of a service's nth response, sent at the given time.
type script func(n int, at time.Duration) (message string, replica int)

type scriptedTransport struct {
	start    time.Time
	requests int
	respond  script
}

func (s *scriptedTransport) RoundTrip(*http.Request) (*http.Response, error) {
	s.requests++
	message, replica := s.respond(s.requests, time.Since(s.start))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(fmt.Sprintf("%s\nhost %d\n", message, replica)))}, nil
}

func TestAwait(t *testing.T) {
	// The old version responds for the last time at 10 s. Before that, the new version responds
	// without interruption for a while, but in each case one of the two conditions is not met.
	for name, respond := range map[string]script{
		"too briefly": func(n int, at time.Duration) (string, int) {
			if at <= 10*time.Second && at%(2*time.Second) == 0 {
				return "old", 0
			}
			return "new", n % 3
		},
		"from too few replicas": func(n int, at time.Duration) (string, int) {
			switch {
			case at < 10*time.Second:
				return "new", n % 2
			case at == 10*time.Second:
				return "old", 2
			}
			return "new", n % 3
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				c := &Client{http: &http.Client{Transport: &scriptedTransport{start: start, respond: respond}}}
				at, err := c.Await(t.Context(), Goal{Services: []string{"web"}, Message: "new", Replicas: 3})
				if got, want := at.Sub(start), 10*time.Second+requestInterval; err != nil || got != want {
					t.Errorf("Await = %s, %v; want %s", got, err, want)
				}
			})
		})
	}
}
