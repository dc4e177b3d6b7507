package agent

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

const shopRoutes = "zz-jaco_shop_web_routes"

func (h *fakeHandle) Connect(ctx context.Context, _, id, network string) error {
	return serveErr(ctx, h, "connect", id+" "+network, fakeCreate, func() error {
		c, err := h.findLocked(id)
		if err == nil {
			c.Networks[network] = netip.MustParseAddr("10.0.9.2")
		}
		return err
	})
}

// shopOnNodeNetwork returns a view in which the only network of shop/web belongs to the node.
func shopOnNodeNetwork(routes ...desired.Route) *verified.View {
	d := shop("1", 3)
	d.Networks, d.Routes = []desired.Network{{Name: "default", Engine: "edge", External: true}}, routes
	return accepted(rev1, d, nil)
}

// TestRouteNetwork changes the routes of a running replica, which must not replace its container.
func TestRouteNetwork(t *testing.T) {
	route := desired.Route{Domain: "shop.example.com", Path: "/", Service: "web", Port: 80}
	inWorld(t, "", func(w *world) {
		want := func(when, id string, connected bool) {
			t.Helper()
			w.advance(20 * time.Second)
			if r := w.state.get(id); !r.Phase.Live() || r.Addresses.In(shopRoutes).IsValid() != connected {
				t.Errorf("%s: replica %s is %s with the addresses %q: %s", when, id, r.Phase, r.Addresses, r.Reason)
			}
		}
		w.engine.set("networks", func() { w.engine.networks["edge"], w.engine.networks[shopRoutes] = true, true })
		first := shopOnNodeNetwork() // the replicas' own revision has no route
		withRoutes := func(routes ...desired.Route) *verified.View {
			return accepted(rev2, shopOnNodeNetwork(routes...).Deployments["shop"].Desired, first.Deployments["shop"])
		}
		w.state.accept(first)
		w.state.assign(assigned("a")...)
		want("without a route", "a", false)

		w.gate.set("closed", func() { w.gate.closed[shopRoutes] = "not isolated yet" })
		w.state.accept(withRoutes(route))
		want("before the network is isolated", "a", false)
		w.gate.set("open", func() { clear(w.gate.closed) })
		want("with a route", "a", true)

		b := assigned("a", "b")[1]
		w.state.assign(b)
		want("a new replica", "b", true)
		if spec := w.engine.created[engine.ContainerName(b)]; len(spec.DNS) > 0 || spec.Labels[labelTraefikNetwork] != "edge" {
			t.Errorf("the route network must not be used for DNS or by Traefik: %v, %v", spec.DNS, spec.Labels)
		}

		w.state.accept(withRoutes())
		want("without the route", "a", true)
		if created, connected := w.log.count("engine  create"), w.log.count("engine  connect"); created != 2 || connected != 1 {
			t.Errorf("%d containers were created and %d connected, want 2 and 1:\n%s", created, connected, w.log)
		}
	})
}

// compiledView returns a view of deployments, given their compose files by name.
func compiledView(t *testing.T, files map[string]string) *verified.View {
	t.Helper()
	view := &verified.View{Deployments: map[string]*verified.Accepted{}}
	for name, text := range files {
		options := desired.Options{Privileges: []string{"network:edge", "network:bridge", "network:shared"}}
		d, err := desired.CompileWith(fstest.MapFS{"compose.yaml": {Data: []byte(text)}}, name, "deployments/"+name, options)
		if err != nil {
			t.Fatal(err)
		}
		view.Deployments[name] = &verified.Accepted{Name: name, Desired: d}
	}
	return view
}

// attachedSpec returns the spec for a new container of shop, on a node with the given containers. Each mesh network
// has filled its first bridge.
func attachedSpec(t *testing.T, view *verified.View, service string, containers ...*observation) engine.ContainerSpec {
	t.Helper()
	shop := view.Deployments["shop"]
	a := &action{replica: cluster.Replica{Deployment: "shop", Service: service}, service: shop.Desired.Service(service), accepted: shop, view: view}
	a.attachments = attachmentsOf(view.Networks(), shop.Desired, a.service)
	gate := newFakeGate(nil)
	for name := range view.Networks() {
		gate.bridges[name] = []Bridge{{Network: cluster.SliceNetwork(name, 2), Capacity: 10}}
	}
	x := &executor{gate: gate, bridges: newBridgeAllocator()}
	x.bridges.update(containers, func(string) bool { return false })
	spec := containerSpec(testCluster, a.replica, a.service, shop)
	if err := x.attach(t.Context(), a, &spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestNamesOnNodeNetworks(t *testing.T) {
	const networks = "\nnetworks: {edge: {external: true}, docker: {external: true, name: bridge}}"
	view := compiledView(t, map[string]string{
		"shop": `services:
  web: {image: web, container_name: store, networks: [default, edge]}
  db: {image: db}
  cache: {image: cache, networks: [edge]}
  tool: {image: tool, container_name: old-tool, networks: [docker]}` + networks,
		"blog": "services: {app: {image: app, networks: [default, edge]}, cache: {image: cache}}" + networks,
	})
	web := attachedSpec(t, view, "web")
	wantLinks := map[string][]string{"edge": {
		"jaco_shop_cache:cache", "jaco_shop_cache:cache.shop", "jaco_shop_cache:shop_cache",
		"jaco-mesh:db", "jaco-mesh:db.shop", "jaco-mesh:shop_db", "jaco-mesh:web", "jaco-mesh:web.shop", "jaco-mesh:shop_web",
	}}
	wantNetworks := []desired.Attachment{
		{Network: "jaco_shop_default.jaco-2"}, {Network: "edge", Aliases: []string{"jaco_shop_web", "shop_web", "store", "web", "web.shop"}},
	}
	if diff := cmp.Diff(wantLinks, web.Links) + cmp.Diff(wantNetworks, web.Networks); diff != "" {
		t.Error(diff)
	}
	if tool := attachedSpec(t, view, "tool"); len(tool.Links)+len(tool.Networks[0].Aliases) > 0 {
		t.Errorf("the engine refuses names on its default bridge: %v, %v", tool.Links, tool.Networks)
	}
	for _, hasLinks := range []bool{false, true} {
		app := &observation{Container: engine.Container{
			Status: engine.StatusRunning, HasLinks: hasLinks, Labels: map[string]string{engine.LabelDeployment: "blog"},
			Networks: map[string]netip.Addr{"edge": {}, "jaco_blog_default": {}},
		}}
		if aliases := attachedSpec(t, view, "cache", app).Networks[0].Aliases; slices.Contains(aliases, "cache") != hasLinks {
			t.Errorf("blog/app has links: %v, and shop/cache has the aliases %v", hasLinks, aliases)
		}
	}
}

func TestLabelsForTraefik(t *testing.T) {
	const networks = "\nnetworks: {front: {}, edge: {external: true}, shared: {name: shared}}"
	view := compiledView(t, map[string]string{"shop": `services:
  traefik: {image: "traefik:v3", networks: [front]}
  renamed: {image: web, networks: [default, front], labels: {traefik.docker.network: shop_front}}
  unlabelled: {image: web, networks: [default, front], expose: [80]}
  second-bridge: {image: web, networks: [default, shared], labels: {traefik.docker.network: shared}}
  on-node: {image: web, networks: [edge, front], labels: {traefik.docker.network: edge}}
  hidden: {image: web, networks: [default, front], labels: {traefik.enable: "false", com.docker.compose.project: shop}}
  apart: {image: web, networks: [default, edge]}` + networks})
	for service, want := range map[string]string{
		"renamed": "jaco_shop_front.jaco-2", "unlabelled": "jaco_shop_front.jaco-2", "second-bridge": "shared.jaco-2", "on-node": "edge", "hidden": "", "apart": "",
	} {
		if got := attachedSpec(t, view, service).Labels[labelTraefikNetwork]; got != want {
			t.Errorf("%s: Traefik's network is %q, want %q", service, got, want)
		}
	}
	spec := attachedSpec(t, view, "unlabelled")
	if spec.Labels[engine.LabelComposeProject] != "_shop" || spec.Labels[engine.LabelComposeService] != "unlabelled" || len(spec.Expose) != 1 {
		t.Errorf("the labels are %v, and the exposed ports %v", spec.Labels, spec.Expose)
	}
	if project, replaced := attachedSpec(t, view, "hidden").Labels[engine.LabelComposeProject]; replaced {
		t.Errorf("the project %s replaces the label in the compose file", project)
	}
}

// TestRolloutWaitsForTraefik checks that an old replica keeps serving until Traefik can use its replacement.
func TestRolloutWaitsForTraefik(t *testing.T) {
	for enable, behind := range map[string]bool{"true": true, "false": false} {
		s := newScene()
		s.view.Deployments["shop"].Desired.Services[0].Container.Labels = map[string]string{"traefik.enable": enable}
		s.assign(recorded())
		s.runs(altered(func(c *engine.Container) {
			c.Health, c.StartedAt, c.HealthDue = engine.HealthStarting, noon.Add(-time.Second), noon.Add(time.Minute)
		}))
		if p := diff(&s.input); slices.ContainsFunc(p.actions, func(a action) bool { return a.kind == actCheck }) == behind {
			t.Errorf("traefik.enable=%s: only the engine's healthcheck counts for Traefik:\n%s", enable, p)
		}
		s.assigned[0].Stop, s.assigned[0].HealthyAt, s.covered = true, noon, map[string]bool{"a": true}
		if p := diff(&s.input); len(p.actions) != 1 || (p.actions[0].drain.delay > 0) != behind {
			t.Errorf("traefik.enable=%s: the actions are %+v", enable, p.actions)
		}
	}
}
