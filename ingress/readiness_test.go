package ingress

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/desired"
)

// situation describes a cluster. Each node is one letter, so a string is a set of nodes.
type situation struct {
	name  string
	nodes string
	// links lists the groups of nodes that reach each other. A node in no group is dead.
	links string
	// web and api are the nodes with replicas behind the routes of web.test and *.api.test. db has no route.
	web, api, db string
	unhealthy    bool // the replicas of web are not ready
	host         string

	drained, down, notReady, workers, stale string

	want string // the running nodes that are ready
}

// stateOf returns the state of one node.
func (s *situation) stateOf(self string) *edgestate.State {
	state := &edgestate.State{Node: self}
	for name := range strings.SplitSeq(s.nodes, "") {
		state.Nodes = append(state.Nodes, edgestate.Node{
			Name:     name,
			Ingress:  !strings.Contains(s.workers, name),
			Drained:  strings.Contains(s.drained, name),
			Down:     strings.Contains(s.down, name),
			NotReady: strings.Contains(s.notReady, name),
		})
	}
	web := edgestate.Route{Deployment: "shop", Route: desired.Route{Domain: "web.test", Service: "web"}}
	for node := range strings.SplitSeq(s.web, "") {
		web.Backends = append(web.Backends, edgestate.Backend{Node: node, Ready: !s.unhealthy})
	}
	api := edgestate.Route{Deployment: "shop", Route: desired.Route{Domain: "*.api.test", Service: "api"}}
	for node := range strings.SplitSeq(s.api, "") {
		api.Backends = append(api.Backends, edgestate.Backend{Node: node, Ready: true})
	}
	db := edgestate.Service{Deployment: "shop", Name: "db"}
	addresses := cluster.NewNetworkAddresses(map[string]netip.Addr{"shop": netip.MustParseAddr("10.64.0.2")})
	for node := range strings.SplitSeq(s.db, "") {
		db.Endpoints = append(db.Endpoints, edgestate.Endpoint{Node: node, Ready: true, Addresses: addresses})
	}
	state.Routes = []edgestate.Route{web, api}
	state.Services = []edgestate.Service{db}
	return state
}

// silentFor returns the nodes that one node does not reach.
func (s *situation) silentFor(self string) map[string]bool {
	silent := map[string]bool{}
	for other := range strings.SplitSeq(s.nodes, "") {
		hasBoth := func(group string) bool { return strings.Contains(group, self) && strings.Contains(group, other) }
		if !slices.ContainsFunc(strings.Fields(s.links), hasBoth) {
			silent[other] = true
		}
	}
	return silent
}

func (s *situation) readyNodes() (ready string) {
	for self := range strings.SplitSeq(s.nodes, "") {
		if !strings.Contains(s.links, self) || strings.Contains(s.workers, self) {
			continue
		}
		if newReadyVerdict(s.stateOf(self), s.silentFor(self)).isReady(s.host, strings.Contains(s.stale, self)) {
			ready += self
		}
	}
	return ready
}

func TestReadyNodes(t *testing.T) {
	for _, s := range []situation{
		{name: "all is well", nodes: "abc", links: "abc", web: "a", want: "abc"},
		{name: "jacod is stopped", nodes: "abc", links: "abc", web: "a", down: "a", want: "abc"},
		{name: "a service is broken", nodes: "abc", links: "abc", web: "a", unhealthy: true, want: "abc"},
		{name: "two nodes lose each other", nodes: "ab", links: "a b", web: "a", api: "b", want: "ab"},
		{name: "one of two nodes dies", nodes: "ab", links: "b", web: "a", want: "b"},
		{name: "the node of an only replica dies", nodes: "abc", links: "bc", web: "a", want: "bc"},
		{name: "a second node dies later", nodes: "abc", links: "c", web: "b", down: "a", want: "c"},
		{name: "the last node has every service", nodes: "abc", links: "c", web: "abc", db: "c", want: "c"},
		{name: "the only ingress node loses its workers", nodes: "abc", links: "a", web: "b", workers: "bc", want: "a"},
		{name: "the mesh is broken between two nodes", nodes: "abc", links: "ac bc", web: "a", api: "b", want: "abc"},
		{name: "a node is cut off from a route", nodes: "abc", links: "ab c", web: "a", want: "ab"},
		{name: "a node is cut off from a database", nodes: "abc", links: "ab c", web: "abc", db: "a", want: "ab"},
		{name: "a cut-off node has an only replica", nodes: "abc", links: "ab c", web: "a", api: "c", want: "ab"},
		{name: "two of five nodes are cut off", nodes: "abcde", links: "abc de", web: "a", api: "e", want: "abc"},
		{name: "a node is drained", nodes: "abc", links: "abc", web: "a", drained: "c", want: "ab"},
		{name: "all nodes are drained", nodes: "abc", links: "abc", web: "a", drained: "abc", want: "abc"},
		{name: "the only ingress node is drained", nodes: "ab", links: "ab", web: "b", drained: "a", workers: "b", want: "a"},
		{name: "the undrained node dies", nodes: "abc", links: "bc", web: "a", drained: "bc", want: "bc"},
		{name: "the undrained node loses jacod", nodes: "ab", links: "ab", drained: "b", down: "a", want: "ab"},
		{name: "the undrained node has a fault", nodes: "ab", links: "ab", drained: "b", notReady: "a", want: "ab"},
		{name: "a node boots", nodes: "abc", links: "abc", web: "a", stale: "c", want: "ab"},
		{name: "a node boots beside a drained node", nodes: "ab", links: "ab", web: "a", stale: "a", drained: "b", want: "a"},
		{name: "a single node boots", nodes: "a", links: "a", web: "a", stale: "a", want: "a"},
		{name: "a node boots without a quorum", nodes: "abc", links: "a", web: "abc", stale: "a", want: "a"},
		{name: "a domain behind a broken link", nodes: "abc", links: "ac bc", web: "a", api: "b", host: "web.test", want: "ac"},
		{name: "a wildcard behind a broken link", nodes: "abc", links: "ac bc", web: "a", api: "b", host: "x.api.test", want: "bc"},
		{name: "a domain ignores other services", nodes: "abc", links: "ab c", web: "abc", api: "a", host: "web.test", want: "abc"},
		{name: "a domain whose service is broken", nodes: "abc", links: "bc", web: "a", unhealthy: true, host: "web.test", want: "bc"},
		{name: "a domain on a drained node", nodes: "abc", links: "abc", web: "a", drained: "c", host: "web.test", want: "ab"},
	} {
		if got := s.readyNodes(); got != s.want {
			t.Errorf("%s: the ready nodes are %q, want %q", s.name, got, s.want)
		}
	}
}

// TestOneLostNodeLeavesAReadyNode kills node a, for every set of drained nodes and workers.
func TestOneLostNodeLeavesAReadyNode(t *testing.T) {
	for _, nodes := range []string{"ab", "abc", "abcd"} {
		subsets := []string{""}
		for name := range strings.SplitSeq(nodes, "") {
			for _, subset := range subsets {
				subsets = append(subsets, subset+name)
			}
		}
		for _, drained := range subsets {
			for _, workers := range subsets {
				s := situation{nodes: nodes, links: nodes[1:], web: "a", api: "b", drained: drained, workers: workers}
				if strings.Trim(s.links, workers) != "" && s.readyNodes() == "" {
					t.Errorf("no node is ready in %+v", s)
				}
			}
		}
	}
}

// probedNode runs the Readiness of node c in a cluster whose only replica is on node a.
type probedNode struct {
	*Readiness
	cutOff atomic.Bool
	probes atomic.Int32
}

func startProbedNode(t *testing.T) *probedNode {
	n := &probedNode{}
	s := situation{nodes: "abc", links: "ab c", web: "a"}
	probe := func(context.Context, *edgestate.State) map[string]bool {
		if n.probes.Add(1); n.cutOff.Load() {
			return s.silentFor("c")
		}
		return nil
	}
	n.Readiness = newReadiness(&Server{options: Options{Probe: probe, Now: time.Now}})
	n.Follow(s.stateOf("c"))
	go n.run(t.Context())
	return n
}

// want waits, and then checks the status of one request.
func (n *probedNode) want(t *testing.T, after time.Duration, status int) {
	t.Helper()
	<-time.After(after)
	synctest.Wait()
	response := httptest.NewRecorder()
	if n.serve(response, httptest.NewRequest(http.MethodGet, readyPath, nil)); response.Code != status {
		t.Fatalf("the status is %d, want %d", response.Code, status)
	}
}

func TestCutOffNodeReturnsWithoutTraffic(t *testing.T) {
	for _, interval := range []time.Duration{peerProbeInterval, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			n := startProbedNode(t)
			n.cutOff.Store(true)
			n.requestProbes()
			for range 100 {
				n.want(t, interval, http.StatusServiceUnavailable)
			}
			n.cutOff.Store(false)
			for range 100 {
				n.want(t, interval, http.StatusOK)
			}
		})
	}
}

func TestProbesRunOnlyOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startProbedNode(t)
		if <-time.After(time.Hour); n.probes.Load() != 0 {
			t.Fatalf("an idle node has sent %d probes", n.probes.Load())
		}
		for range 1000 {
			n.want(t, peerProbeInterval/100, http.StatusOK)
		}
		if probes := n.probes.Load(); probes < 10 || probes > 11 {
			t.Fatalf("1,000 requests in ten intervals caused %d probes", probes)
		}
		<-time.After(peerProbeTimeout + peerProbeInterval)
		before := n.probes.Load()
		if <-time.After(time.Hour); n.probes.Load() != before {
			t.Error("the probes continue without requests")
		}
	})
}

// If all nodes boot and no jacod sends a state, the timeout makes them ready.
func TestStaleStateEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startProbedNode(t)
		n.MarkStale()
		n.want(t, catchUpTimeout-time.Second, http.StatusServiceUnavailable)
		n.want(t, time.Second, http.StatusOK)
		n.MarkStale()
		n.want(t, 0, http.StatusServiceUnavailable)
		n.Follow(n.state)
		n.want(t, 0, http.StatusOK)
	})
}

func TestReadyPath(t *testing.T) {
	w := start(t, nil)
	secure := plain("secure.test", "/")
	secure.TLS = desired.TLSInternal
	w.set(Config{Routes: []Route{plain("shop.test", "/", replica(t, "web-1", identify("web-1"))), secure}})
	for drained, status := range map[string]int{"": http.StatusOK, "a": http.StatusServiceUnavailable} {
		s := situation{nodes: "ab", drained: drained}
		w.server.Readiness().Follow(s.stateOf("a"))
		for _, host := range []string{"192.0.2.1", "shop.test", "secure.test"} {
			for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodOptions} {
				got := w.get(host, readyPath, func(r *http.Request) { r.Method = method })
				if got.status != status || got.body != "" || got.header.Get("Cache-Control") != "no-store" {
					t.Errorf("%s for %s: got %+v, want an empty %d that is not cached", method, host, got, status)
				}
			}
		}
		if got := w.get("shop.test", "/"); got.status != http.StatusOK {
			t.Errorf("the route responds with %d while the check responds with %d", got.status, status)
		}
	}
}

func TestRequestsAvoidSilentNodes(t *testing.T) {
	now := time.Now()
	w := start(t, func(o *Options) {
		o.Now = func() time.Time { return now }
		o.Probe = func(context.Context, *edgestate.State) map[string]bool {
			return map[string]bool{"n0": true, "n1": true}
		}
	})
	route := edgestate.Route{Deployment: "shop", Route: desired.Route{Domain: "shop.test", Path: "/", Service: "web"}}
	route.Route.TLS.Mode = desired.TLSOff
	for i := range 3 {
		name := fmt.Sprint("n", i)
		address := replica(t, name, identify(name)).Address
		route.Backends = append(route.Backends, edgestate.Backend{Replica: name, Node: name, Address: address, Ready: true})
	}
	state := &edgestate.State{Node: "n2", Routes: []edgestate.Route{route}}
	w.set(Build(state))
	w.server.Readiness().Follow(state)
	w.server.Readiness().probeNodes(t.Context())
	for range 6 {
		if got := w.get("shop.test", "/").header.Get("Replica"); got != "n2" {
			t.Fatalf("replica %q answered, want n2", got)
		}
	}
}

func TestFailedConnectionStartsProbes(t *testing.T) {
	var probed atomic.Bool
	w := start(t, func(o *Options) {
		o.Probe = func(context.Context, *edgestate.State) map[string]bool {
			probed.Store(true)
			return nil
		}
	})
	w.set(Config{Routes: []Route{plain("shop.test", "/", dead(t, "web-1"))}})
	w.get("shop.test", "/")
	eventually(t, "a probe", probed.Load)
}

func TestOnlyANewerStateOutdatesANode(t *testing.T) {
	state := &edgestate.State{Index: 5, Routes: []edgestate.Route{{Backends: []edgestate.Backend{{Replica: "new", Ready: true}}}}}
	for question, want := range map[[2]string]bool{{"old", "4"}: true, {"old", "5"}: false, {"new", "4"}: false, {"old", "x"}: false} {
		got := answerPeer(state, http.Header{replicaHeader: {question[0]}, indexHeader: {question[1]}})
		if (got == http.StatusGone) != want {
			t.Errorf("the answer to %q is %d", question, got)
		}
	}
}
