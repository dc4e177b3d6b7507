package node

import (
	"maps"
	"testing"
)

// endpoint is a deployment's published port or route.
type endpoint struct{ ports, route string }

func (e endpoint) in(folder string) files {
	content := files{"deployments/" + folder + "/compose.yaml": webCompose("web:1", "ports: ["+e.ports+"]"), "deployments/" + folder + "/jaco.yaml": "routes: []\n"}
	if e.route != "" {
		content["deployments/"+folder+"/jaco.yaml"] = "routes: [{service: web, port: 80, " + e.route + "}]\n"
	}
	return content
}

// TestWeakerDeploymentDoesNotShareTraffic checks that blog needs a privilege to overlap shop's port or domain.
func TestWeakerDeploymentDoesNotShareTraffic(t *testing.T) {
	t.Parallel()
	published, routed := endpoint{ports: "'9001:80'"}, endpoint{route: "listen: 9001/tcp"}
	for name, test := range map[string]struct {
		shop, blog       endpoint
		privilege, allow string
	}{
		"published port":     {shop: published, blog: published, privilege: "port:9001"},
		"route on that port": {shop: published, blog: routed, privilege: "port:9001"},
		"port of a route":    {shop: routed, blog: published, privilege: "port:9001"},
		"name of a wildcard": {shop: endpoint{route: "domain: '*.example.com', tls: internal"}, blog: endpoint{route: "domain: a.example.com"}, privilege: "domain:a.example.com"},
		"path of that domain": {
			shop: endpoint{route: "domain: example.com"}, blog: endpoint{route: "domain: example.com, path: /login"},
			privilege: "domain:example.com", allow: `{deployment: shop, privileges: ["domain:example.com"]}, `,
		},
	} {
		entry := `{deployment: blog, privileges: ["` + test.privilege + `"]}`
		policy := func(rules, more string) string { return rules + "allow: [" + test.allow + more + "]\n" }
		start := func(t *testing.T, rules, refusal string) *signedFleet {
			f := newSignedFleet(t, policy(rules, `{deployment: other, privileges: [metrics]}`))
			f.commit("root", files{"cluster.yaml": "nodes: {" + f.member().info.Node + ": {ingress: true}}\n"})
			f.commit("alice", test.shop.in("shop"))
			f.pushAsPlanned("shop", "")
			f.commit("bob", test.blog.in("blog"))
			f.pushAsPlanned("blog", refusal)
			return f
		}
		t.Run(name, func(t *testing.T) {
			start(t, everyoneOwnsAll, "")
			f := start(t, aliceOwnsShop, entry)

			// The endpoint stays protected while its owner moves it.
			strict := aliceOwnsShop + rule("store/**", signedByAlice)
			f.setPolicy(2, policy(strict, `{deployment: store, privileges: ["domain:example.com"]}`))
			moved := test.shop.in("store")
			maps.Copy(moved, endpoint{}.in("shop"))
			f.commit("alice", moved)
			f.push()
			f.wantRefusal("blog", entry)
			f.wantImage("store", "web:1")

			f.setPolicy(3, policy(strict, entry))
			f.pushAsPlanned("blog", "")
		})
	}
}

// TestDroppedPortIsProtectedInTheSamePush checks that a port is as safe in the push that drops it as in a later push.
func TestDroppedPortIsProtectedInTheSamePush(t *testing.T) {
	t.Parallel()
	for _, e := range []endpoint{{ports: "'9001:80'"}, {route: "listen: 9001/tcp"}} {
		f := newSignedFleet(t, aliceOwnsShop)
		f.commit("alice", e.in("shop"))
		f.push()
		f.commit("alice", endpoint{}.in("shop"))
		f.commit("bob", e.in("blog"))
		f.pushAsPlanned("blog", "recently belonged to deployment shop")
	}
}

func TestRefusedNameDoesNotOutliveTheWildcard(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, aliceOwnsShop)
	f.commit("alice", endpoint{route: "domain: '*.example.com', tls: internal"}.in("shop"))
	f.push()
	f.commit("bob", endpoint{route: "domain: a.example.com"}.in("blog"))
	f.push()
	f.commit("alice", endpoint{}.in("shop"))
	f.pushAsPlanned("blog", "stays refused until its next commit")
}

// TestReleasedEndpointStaysProtected drops an endpoint that a rollback or a waiting deployment may still need.
func TestReleasedEndpointStaysProtected(t *testing.T) {
	t.Parallel()
	for privilege, e := range map[string]endpoint{"domain:example.com": {route: "domain: example.com"}, "port:9001": {route: "listen: 9001/tcp"}} {
		policy, entry := aliceOwnsShop+rule("store/**", signedByAlice), `{deployment: blog, privileges: ["`+privilege+`"]}`
		f := newSignedFleet(t, policy)
		for _, step := range []files{e.in("shop"), endpoint{}.in("shop"), e.in("store"), endpoint{}.in("store")} {
			f.commit("alice", step)
			f.pushAsPlanned("store", "")
		}
		f.commit("bob", e.in("blog"))
		f.pushAsPlanned("blog", entry)
		f.wantRefusal("blog", "recently belonged to deployment store")
		f.setPolicy(2, policy+"allow: ["+entry+"]\n")
		f.pushAsPlanned("blog", "")
	}
}
