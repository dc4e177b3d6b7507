package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// scripted returns an Engine whose requests are handled by answer.
func scripted(t *testing.T, answer http.HandlerFunc) *Engine {
	t.Helper()
	path := filepath.Join(t.TempDir(), "engine.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	srv := &httptest.Server{Listener: l, Config: &http.Server{Handler: answer}}
	srv.Start()
	t.Cleanup(func() { srv.CloseClientConnections(); srv.Close() })
	e, err := New("unix://"+path, "c0ffee")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	return e
}

func respondWith(status int, message string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"message":%q}`, message)
	}
}

// hangsUp closes the connection without a response, like an engine that shuts down.
func hangsUp(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := w.(http.Hijacker).Hijack()
	if err == nil {
		conn.Close()
	}
}

func TestErrors(t *testing.T) {
	spec := engine.ContainerSpec{Name: "x"}
	spec.Container.Image, spec.Container.Isolation.Network = "web:1", desired.NoNetwork
	tests := []struct {
		name   string
		answer http.HandlerFunc
		call   func(context.Context, *Engine) error
		want   error // nil if no sentinel error is expected
		text   string
	}{
		{"image is gone", respondWith(404, "No such image: web:1"), create(spec), engine.ErrNotFound, "No such image: web:1"},
		{"name is taken", respondWith(409, "Conflict. The name is in use"), create(spec), engine.ErrConflict, "Conflict. The name is in use"},
		{"bad setting", respondWith(400, "invalid mount config"), create(spec), nil, "invalid mount config"},
		{"start refused", respondWith(500, "port is already allocated"), start, nil, "port is already allocated"},
		{"engine stops", hangsUp, start, engine.ErrUnavailable, ""},
		{"network is gone", respondWith(404, "network x not found"), findNetwork, engine.ErrNotFound, "network x not found"},
		{"network is another's id", answers(`{"Name":"lan","Id":"x123"}`), findNetwork, engine.ErrNotFound, "not on this node"},
		{"container is gone", respondWith(404, "No such container"), inspect, engine.ErrNotFound, "No such container"},
		{"pull is denied", respondWith(500, "pull access denied"), pull, nil, "pull access denied"},
		{"pull of what is none", respondWith(500, "unused"), func(ctx context.Context, e *Engine) error { return e.Pull(ctx, "Not:A:Reference", nil) }, nil, "invalid reference format"},
		{"stream of events refused", respondWith(500, "no"), follow, nil, "no"},
		{"stream of events breaks", hangsUp, follow, engine.ErrUnavailable, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := tt.call(t.Context(), scripted(t, tt.answer))
			if err == nil {
				t.Fatal("no error")
			}
			for _, s := range []error{engine.ErrNotFound, engine.ErrConflict, engine.ErrUnavailable} {
				if errors.Is(err, s) != errors.Is(tt.want, s) {
					t.Errorf("error %q is %q: %t", err, s, errors.Is(err, s))
				}
			}
			if !strings.Contains(err.Error(), tt.text) || strings.Contains(err.Error(), "from daemon") {
				t.Errorf("error %q, want the engine's message %q", err, tt.text)
			}
		})
	}
}

func create(spec engine.ContainerSpec) func(context.Context, *Engine) error {
	return func(ctx context.Context, e *Engine) error { _, err := e.Create(ctx, spec); return err }
}
func start(ctx context.Context, e *Engine) error       { return e.Start(ctx, "x") }
func findNetwork(ctx context.Context, e *Engine) error { return e.FindNetwork(ctx, "x") }
func inspect(ctx context.Context, e *Engine) error     { _, err := e.Inspect(ctx, "x"); return err }
func pull(ctx context.Context, e *Engine) error        { return e.Pull(ctx, "web:1", nil) }
func follow(ctx context.Context, e *Engine) error      { _, failed := e.Events(ctx); return <-failed }

func TestPullFailsInTheMiddle(t *testing.T) {
	e := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"status":"Pulling"}`)
		fmt.Fprintln(w, `{"errorDetail":{"message":"manifest unknown"},"error":"manifest unknown"}`)
	})
	err := e.Pull(t.Context(), "web:1", nil)
	if err == nil || errors.Is(err, engine.ErrUnavailable) || !strings.Contains(err.Error(), "manifest unknown") {
		t.Errorf("error %v, want the registry's message and not ErrUnavailable", err)
	}
}

func TestNoEngine(t *testing.T) {
	e, err := New("unix://"+filepath.Join(t.TempDir(), "none.sock"), "c0ffee")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.Info(t.Context()); !errors.Is(err, engine.ErrUnavailable) {
		t.Errorf("error %v, want unavailable", err)
	}
	if _, err := New("carrier-pigeon", "c0ffee"); err == nil {
		t.Error("an invalid host was accepted")
	}
}

// TestRemove expects no error for a container that is gone or being removed, and a conflict for a
// running container.
func TestRemove(t *testing.T) {
	if err := scripted(t, respondWith(404, "no")).Remove(t.Context(), "x"); err != nil {
		t.Errorf("gone: %v", err)
	}
	for look, want := range map[string]error{
		"removing": nil, "exited": nil, "": nil,
		"running": engine.ErrConflict, "paused": engine.ErrConflict, "no answer": engine.ErrUnavailable,
	} {
		e := scripted(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodDelete:
				respondWith(409, "no")(w, r)
			case look == "no answer":
				hangsUp(w, r)
			case look == "":
				respondWith(404, "no")(w, r)
			default:
				fmt.Fprintf(w, `{"Id":"x","State":{"Status":%q}}`, look)
			}
		})
		if err := e.Remove(t.Context(), "x"); !errors.Is(err, want) {
			t.Errorf("refused, and then %q: %v, want %v", look, err, want)
		}
		if err := e.Destroy(t.Context(), "x"); err != nil {
			t.Errorf("removal by force was refused: %v", err)
		}
	}
}

func TestEventMapping(t *testing.T) {
	const cluster = `"sh.jaco.cluster":"c0ffee","sh.jaco.replica":"r1"`
	messages := []string{
		`{"Type":"container","Action":"kill","Actor":{"ID":"c1","Attributes":{` + cluster + `,"signal":"15"}},"timeNano":1}`,
		`{"Type":"container","Action":"die","Actor":{"ID":"c1","Attributes":{` + cluster + `,"exitCode":"143"}},"timeNano":2}`,
		`{"Type":"container","Action":"health_status: healthy","Actor":{"ID":"c1","Attributes":{` + cluster + `}},"timeNano":3}`,
		`{"Type":"container","Action":"die","Actor":{"ID":"other","Attributes":{"exitCode":"1"}},"timeNano":4}`,
		`{"Type":"container","Action":"start","Actor":{"ID":"else","Attributes":{"sh.jaco.cluster":"beef"}},"timeNano":5}`,
		`{"Type":"network","Action":"disconnect","Actor":{"ID":"n","Attributes":{"name":"jaco_shop_a","container":"c1"}},"timeNano":6}`,
		`{"Type":"network","Action":"create","Actor":{"ID":"n","Attributes":{"name":"jaco_shop_a"}},"timeNano":7}`,
		`{"Type":"network","Action":"destroy","Actor":{"ID":"n","Attributes":{"name":"jaco_shop_a"}},"timeNano":8}`,
	}
	e := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.RawQuery, "exec") {
			t.Errorf("asked for exec events: %s", r.URL.RawQuery)
		}
		w.WriteHeader(http.StatusOK)
		for _, m := range messages {
			fmt.Fprintln(w, m)
		}
	})
	stream, failed := e.Events(t.Context())
	var got []string
	for {
		select {
		case m := <-stream:
			got = append(got, fmt.Sprintf("%d %s container=%s replica=%s network=%s signal=%d exit=%d",
				m.Time.UnixNano(), m.Action, m.Container, m.Replica, m.Network, m.Signal, m.ExitCode))
			continue
		case err := <-failed:
			if !errors.Is(err, engine.ErrUnavailable) {
				t.Errorf("the stream's end: %v, want unavailable", err)
			}
		}
		break
	}
	want := []string{
		"1 kill container=c1 replica=r1 network= signal=15 exit=0",
		"2 die container=c1 replica=r1 network= signal=0 exit=143",
		"3 health_status container=c1 replica=r1 network= signal=0 exit=0",
		"5 foreign start container= replica= network= signal=0 exit=0",
		"6 disconnect container=c1 replica= network=jaco_shop_a signal=0 exit=0",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

// TestListSurvivesAStuckContainer checks that List returns all containers even if the engine hangs
// on one of them.
func TestListSurvivesAStuckContainer(t *testing.T) {
	e := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/containers/json"):
			fmt.Fprint(w, `[{"Id":"stuck","Names":["/jaco_x"],"State":"created","Labels":{"a":"b"}},{"Id":"fine"},{"Id":"gone"}]`)
		case strings.HasSuffix(path, "/stuck/json"):
			<-r.Context().Done()
		case strings.HasSuffix(path, "/fine/json"):
			fmt.Fprint(w, `{"Id":"fine","State":{"Status":"running"}}`)
		default:
			respondWith(404, "no such container")(w, r)
		}
	})
	list, err := e.List(t.Context())
	if err != nil || len(list) != 2 {
		t.Fatalf("%d containers, error %v, want two", len(list), err)
	}
	if c := list[0]; c.ID != "stuck" || c.Name != "jaco_x" || c.Status != engine.StatusCreated || c.Labels["a"] != "b" {
		t.Errorf("the stuck one: %+v", c)
	}
	if c := list[1]; c.ID != "fine" || c.Status != engine.StatusRunning {
		t.Errorf("the other: %+v", c)
	}
}

func answers(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

func TestFindNetwork(t *testing.T) {
	if err := scripted(t, answers(`{"Name":"x","Id":"n"}`)).FindNetwork(t.Context(), "x"); err != nil {
		t.Errorf("a network that is there: %v", err)
	}
}

// TestResolvers checks that the mesh's resolver replaces the compose file's servers, to which it
// forwards queries itself.
func TestResolvers(t *testing.T) {
	gateway, own := netip.MustParseAddr("10.64.0.17"), netip.MustParseAddr("192.0.2.53")
	spec := engine.ContainerSpec{Container: desired.Container{DNS: []netip.Addr{own}, DNSSearch: []string{"example.org"}}}
	for want, dns := range map[netip.Addr][]netip.Addr{gateway: {gateway}, own: nil} {
		spec.DNS = dns
		options, err := request.Create(spec)
		if err != nil {
			t.Fatal(err)
		}
		if host := options.HostConfig; !slices.Equal(host.DNS, []netip.Addr{want}) || !slices.Equal(host.DNSSearch, []string{"example.org"}) {
			t.Errorf("resolvers %v, search %v, want %v", host.DNS, host.DNSSearch, want)
		}
	}
}

// TestLogsOfRemovedContainer checks that Logs returns ErrNotFound for a container that is being
// removed.
func TestLogsOfRemovedContainer(t *testing.T) {
	e := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/logs") {
			respondWith(409, "can not get logs from container which is dead or marked for removal")(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"Id":"web"}`)
	})
	err := e.Logs(t.Context(), "web", engine.LogOptions{}, func(engine.LogLine) error { return nil })
	if !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("%v, want %v", err, engine.ErrNotFound)
	}
}
