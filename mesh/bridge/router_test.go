package bridge

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink"
)

// containers is a fake engine that serves only container requests, and records them.
type containers struct {
	t   *testing.T
	api *client.Client

	mu    sync.Mutex // guards the fields below
	run   []*cell
	asked []string
	fail  bool // the next inspect request fails
	// during runs before the next inspect request is answered.
	during func()
}

func newContainers(t *testing.T) *containers {
	t.Helper()
	e := &containers{t: t}
	socket := filepath.Join(t.TempDir(), "docker.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: e}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	e.api, err = newClient("unix://" + socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.api.Close() })
	return e
}

type object map[string]any

// networks returns the cell's networks in the format of the engine's API.
func (c *cell) networks() object {
	out := object{}
	for _, a := range c.guest.attachments {
		out[a.network] = object{"NetworkID": "id-" + a.network, "MacAddress": a.hardware, "IPAddress": a.address.String()}
	}
	return out
}

func (e *containers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	w.Header().Set("Api-Version", "1.41")
	path := r.URL.Path[strings.LastIndex(r.URL.Path, "/containers")+1:]
	var answer any
	switch {
	case strings.HasSuffix(r.URL.Path, "/_ping"):
		return
	case path == "containers/json":
		list := []object{}
		for _, c := range e.run {
			list = append(list, object{"Id": c.guest.id, "NetworkSettings": object{"Networks": c.networks()}})
		}
		answer = list
	case e.fail:
		e.fail = false
		w.WriteHeader(http.StatusInternalServerError)
		return
	default:
		at := slices.IndexFunc(e.run, func(c *cell) bool { return path == "containers/"+c.guest.id+"/json" })
		if at < 0 {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		c := e.run[at]
		if e.during != nil {
			e.during()
			e.during = nil
		}
		answer = object{
			"Id": c.guest.id, "Name": "/" + c.guest.name, "State": object{"Running": true},
			"Config":          object{"Labels": object{LabelCluster: "c1"}},
			"NetworkSettings": object{"SandboxKey": c.guest.sandbox, "Networks": c.networks()},
		}
	}
	e.asked = append(e.asked, path)
	_ = json.NewEncoder(w).Encode(answer)
}

// wants checks the requests that the engine has received since the last call.
func (e *containers) wants(asked ...string) {
	e.t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	if !slices.Equal(e.asked, asked) {
		e.t.Errorf("the engine was asked %q, want %q", e.asked, asked)
	}
	e.asked = nil
}

// starts adds a running container, replacing any container with the same ID.
func (e *containers) starts(id string, networks ...*Network) *cell {
	e.t.Helper()
	c := newCell(e.t, networks...)
	c.guest.id = id
	e.mu.Lock()
	defer e.mu.Unlock()
	e.run = slices.DeleteFunc(e.run, func(other *cell) bool { return other.guest.id == id })
	e.run = append(e.run, c)
	return c
}

func quietRouter() *router { return newRouter(slog.New(slog.DiscardHandler)) }

func wantConfig(networks ...*Network) *Config {
	config := &Config{Cluster: "c1"}
	for _, n := range networks {
		config.Networks = append(config.Networks, *n)
	}
	return config
}

// joins, leaves and start return engine events.
func joins(id, network string) *events.Message {
	return &events.Message{Type: events.NetworkEventType, Action: events.ActionConnect,
		Actor: events.Actor{ID: "id-" + network, Attributes: map[string]string{"container": id, "name": network}}}
}

func leaves(id, network string) *events.Message {
	m := joins(id, network)
	m.Action = events.ActionDisconnect
	return m
}

func start(id, cluster string) *events.Message {
	return &events.Message{Type: events.ContainerEventType, Action: events.ActionStart,
		Actor: events.Actor{ID: id, Attributes: map[string]string{LabelCluster: cluster}}}
}

// TestHandleEvent checks which sequences of events schedule a check of a container.
func TestHandleEvent(t *testing.T) {
	back, front := testNetwork("back", 1), testNetwork("front", 2)
	for _, c := range []struct {
		name   string
		events []*events.Message
		want   bool
	}{
		{"one network", []*events.Message{joins("1", "back"), start("1", "c1")}, false},
		{"two networks", []*events.Message{joins("1", "back"), joins("1", "front"), start("1", "c1")}, true},
		{"not started yet", []*events.Message{joins("1", "back"), joins("1", "front")}, false},
		{"of another cluster", []*events.Message{joins("1", "back"), joins("1", "front"), start("1", "c2")}, false},
		{"of nobody", []*events.Message{joins("1", "back"), joins("1", "front"), start("1", "")}, false},
		{"one of ours and one of the node's", []*events.Message{joins("1", "lan"), joins("1", "front"), start("1", "c1")}, true},
		{"two of the node's", []*events.Message{joins("1", "lan"), joins("1", "wan"), start("1", "c1")}, false},
		{"joined while it runs", []*events.Message{joins("1", "back"), start("1", "c1"), joins("1", "front")}, true},
		{"its connections were not read", []*events.Message{start("1", "c1")}, true},
		{"it has ended", []*events.Message{joins("1", "back"), joins("1", "front"), start("1", "c1"), leaves("1", "back"), leaves("1", "front")}, false},
		{"another one's network", []*events.Message{joins("1", "back"), joins("2", "front"), start("1", "c1")}, false},
		{"an earlier run's network", []*events.Message{joins("1", "back"), leaves("1", "back"), joins("1", "front"), start("1", "c1")}, false},
	} {
		r := quietRouter()
		r.setNetworks(wantConfig(back, front))
		for _, m := range c.events {
			r.handleEvent(m)
		}
		if got := slices.Contains(r.dueAt(time.Now()), "1"); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}

// TestSyncAll checks that a listing finds containers whose events were missed. The engine must not
// be asked to inspect a container twice, or to inspect a container with one network.
func TestSyncAll(t *testing.T) {
	e := newContainers(t)
	back, front := testNetwork("back", 1, "10.64.16.0/28"), testNetwork("front", 2, "10.64.17.0/28")
	r := quietRouter()
	if err := r.syncAll(t.Context(), e.api); err != nil {
		t.Fatal(err)
	}
	e.wants() // no requests while there are no networks
	both, one := e.starts("both", back, front), e.starts("one", back)
	r.setNetworks(wantConfig(back, front))
	e.wants()
	check := func(lost ...string) {
		t.Helper()
		if err := r.syncAll(t.Context(), e.api); err != nil {
			t.Fatal(err)
		}
		if got := r.takeLost(); !slices.Equal(got, lost) {
			t.Errorf("lost %q, want %q", got, lost)
		}
	}
	check()
	both.goes("10.64.17.2", netip.Addr{}, "eth1", front.Gateway.Next())
	e.wants("containers/json", "containers/both/json")
	check()
	e.wants("containers/json")
	both.must(both.RouteDel(&netlink.Route{LinkIndex: both.link("eth1").Attrs().Index, Dst: netOf(front.Members[1])}))
	check("container shop.api.1 was missing routes for 10.64.17.0/28")
	both.goes("10.64.17.2", netip.Addr{}, "eth1", front.Gateway.Next())
	e.wants("containers/json")

	// New members are applied without querying the engine.
	front = testNetwork("front", 2, "10.64.33.0/28")
	r.setNetworks(wantConfig(back, front))
	both.goes("10.64.33.2", netip.Addr{}, "eth1", front.Gateway.Next())
	both.goes("10.64.17.2", netip.Addr{}, "eth0", back.Gateway.Next())
	e.wants()

	// The container restarts with the same addresses, and its events are missed.
	both.must(both.LinkDel(both.link("eth0")))
	both.must(both.LinkDel(both.link("eth1")))
	both = e.starts("both", back, front)
	check()
	both.goes("10.64.33.2", netip.Addr{}, "eth1", front.Gateway.Next())
	e.wants("containers/json", "containers/both/json")
	if in, err := readNamespace(one.Handle, one.guest.attachments); err != nil || len(in.have.routes) > 0 {
		t.Errorf("a container with one network has routes:\n%s%v", in.have.lines(), err)
	}

	// The container exits and is forgotten.
	e.mu.Lock()
	e.run = e.run[:0]
	e.mu.Unlock()
	check()
	if len(r.guests)+len(r.memberships)+len(r.due) > 0 {
		t.Errorf("remembered: %v %v %v", r.guests, r.memberships, r.due)
	}
}

// TestListedLate checks that events take precedence over a listing that started before them.
func TestListedLate(t *testing.T) {
	back, front := testNetwork("back", 1), testNetwork("front", 2)
	r := quietRouter()
	r.setNetworks(wantConfig(back, front))
	began := r.events
	for _, m := range []*events.Message{joins("1", "back"), joins("1", "front"), start("1", "c1")} {
		r.handleEvent(m)
	}
	r.forgetUnlisted(map[string]bool{}, began)
	if len(r.memberships) != 1 || len(r.due) != 1 {
		t.Error("a container that came after the listing is forgotten")
	}
	r.handleEvent(leaves("1", "front"))
	if r.recordListed("1", map[string]*network.EndpointSettings{"back": {NetworkID: "id-back"}, "front": {NetworkID: "id-front"}}, began) || len(r.memberships["1"].networks) != 1 {
		t.Errorf("a stale listing overrode newer events: %v", r.memberships["1"])
	}
	r.forgetUnlisted(map[string]bool{}, r.events)
	if len(r.memberships)+len(r.due) > 0 {
		t.Error("a container that ended before the listing is remembered")
	}
}

// TestRouterRun checks that a starting container gets its routes after one inspect request, and
// that a failed request is retried.
func TestRouterRun(t *testing.T) {
	for _, failing := range []bool{false, true} {
		t.Run(fmt.Sprint("failing ", failing), func(t *testing.T) {
			e := newContainers(t)
			back, front := testNetwork("back", 1, "10.64.16.0/28"), testNetwork("front", 2, "10.64.17.0/28")
			r := quietRouter()
			r.setNetworks(wantConfig(back, front))
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				r.run(t.Context(), e.api, func() {})
			}()
			t.Cleanup(func() { <-ended })
			both := e.starts("both", back, front)
			e.mu.Lock()
			e.fail = failing
			e.mu.Unlock()
			for _, m := range []*events.Message{joins("both", "back"), joins("both", "front"), start("both", "c1")} {
				r.handleEvent(m)
			}
			settled := func() bool {
				r.mu.Lock()
				defer r.mu.Unlock()
				return r.guests["both"] != nil && r.due["both"] == nil
			}
			deadline := time.After(10 * time.Second)
			poll := time.NewTicker(time.Millisecond)
			defer poll.Stop()
			for !settled() {
				select {
				case <-poll.C:
				case <-deadline:
					t.Fatal("the container's routes were not installed")
				}
			}
			both.goes("10.64.17.2", netip.Addr{}, "eth1", front.Gateway.Next())
			e.wants("containers/both/json")
		})
	}
}

// TestRestartDuringInspect checks that a container is inspected again if it restarts during an
// inspect request, because the response may be stale.
func TestRestartDuringInspect(t *testing.T) {
	e := newContainers(t)
	back, front := testNetwork("back", 1), testNetwork("front", 2)
	r := quietRouter()
	r.setNetworks(wantConfig(back, front))
	e.starts("both", back, front)
	begins := func() {
		for _, m := range []*events.Message{
			leaves("both", "back"), leaves("both", "front"), joins("both", "back"), joins("both", "front"), start("both", "c1"),
		} {
			r.handleEvent(m)
		}
	}
	begins()
	e.mu.Lock()
	e.during = begins
	e.mu.Unlock()
	r.syncContainer(t.Context(), e.api, "both")
	if r.guests["both"] != nil || r.due["both"] == nil {
		t.Error("a response from before the restart was used")
	}
	r.syncContainer(t.Context(), e.api, "both")
	if r.guests["both"] == nil || r.due["both"] != nil {
		t.Error("the container is not known after the second inspection")
	}
	e.wants("containers/both/json", "containers/both/json")
}

// TestRetryBackoff checks that the retry delay doubles up to its limit.
func TestRetryBackoff(t *testing.T) {
	r := quietRouter()
	var pauses []time.Duration
	for range 12 {
		r.scheduleRetryLocked("1", "shop.api.1", errIncomplete)
		pauses = append(pauses, r.due["1"].pause)
	}
	if pauses[0] != minRoutesBackoff || pauses[1] != 2*minRoutesBackoff || pauses[11] != maxRoutesBackoff {
		t.Errorf("pauses %v", pauses)
	}
}
