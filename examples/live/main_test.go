package main

import (
	"context"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/jaco-sh/jaco/desired"
)

// TestFleet checks that the example fleet files compile as they would in a cluster.
func TestFleet(t *testing.T) {
	const fleet = "../ingress"
	data, err := os.ReadFile(fleet + "/cluster.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := desired.ParseCluster(data); err != nil {
		t.Error(err)
	}
	live, err := desired.Compile(os.DirFS(fleet+"/deployments/live"), "live", "deployments/live")
	if err != nil {
		t.Fatal(err)
	}
	if len(live.Ignored) > 0 {
		t.Errorf("ignored: %v", live.Ignored)
	}
	var routes []string
	for _, r := range live.Routes {
		routes = append(routes, r.Domain+r.Path+" "+r.Service+" "+string(r.TLS.Mode))
	}
	slices.Sort(routes)
	if want := []string{"live.example.com/ web auto", "live.example.com/api api auto"}; !slices.Equal(routes, want) {
		t.Errorf("routes %q, want %q", routes, want)
	}
}

// An open WebSocket gets a close frame when the replica stops.
func TestStop(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	a := &api{stopping: ctx}
	ended := make(chan error, 1)
	go func() { ended <- serve(ctx, l, a.handler(), a.sockets.Wait) }()
	limited, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := probe(limited, "http://"+l.Addr().String()+"/healthz"); err != nil {
		t.Error(err)
	}
	conn, _, err := websocket.Dial(limited, "ws://"+l.Addr().String()+"/ticks", nil)
	if err != nil {
		t.Fatal(err)
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	var got message
	if err := wsjson.Read(limited, conn, &got); err != nil || got.Replica != host {
		t.Errorf("got %+v, %v; want replica %s", got, err, host)
	}
	stop()
	if err := wsjson.Read(limited, conn, &got); websocket.CloseStatus(err) != websocket.StatusGoingAway {
		t.Errorf("the end of the websocket: %v", err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestPage(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- serve(ctx, l, web(), func() {}) }()
	for path, want := range map[string]int{"/": http.StatusOK, "/healthz": http.StatusOK, "/none": http.StatusNotFound} {
		response, err := http.Get("http://" + l.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: %s", path, response.Status)
		}
		if path == "/" && !strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
			t.Error(response.Header)
		}
	}
	if err := probe(t.Context(), "http://"+l.Addr().String()+"/none"); err == nil {
		t.Error("the probe of a missing page succeeded")
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
