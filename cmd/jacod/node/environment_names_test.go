package node

import (
	"strings"
	"testing"
)

const (
	shopRoute       = "routes: [{domain: shop.example.com, service: web, port: 80, tls: internal}]\n"
	reservedForProd = "reserved: {prod: {domains: [shop.example.com], ports: [5432]}}\n"
)

func TestStagingCannotTakeReservedNames(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, verifiedIn+reservedForProd, "prod", "staging")
	head := f.commit("alice", files{shopFile: webCompose("web:1@" + testDigest("1")), shopProd + "jaco.yaml": shopRoute, shopStaging + ".env": "A=2\n"})
	f.push()
	f.commit("erin", files{shopStaging + "jaco.yaml": shopRoute})
	f.pushAsPlanned("shop--staging", `trust.yaml reserves the domain "shop.example.com" for the environment prod`)
	f.tag("alice", "approve/shop@prod/1", head, "Promote\n\n"+f.receipt(testDigest("1")))
	f.push()
	if d := f.accepted("shop"); d == nil || len(d.Routes) != 1 {
		t.Fatalf("production did not get its route: %s", f.refusal("shop"))
	}

	const port = "trust.yaml reserves host port 5432 for the environment prod"
	f.commit("erin", files{shopStaging + "jaco.yaml": "routes: [{listen: 5432/tcp, service: web, port: 80}]\n"})
	f.pushAsPlanned("shop--staging", port)
	f.commit("erin", files{shopStaging + "jaco.yaml": "routes: []\n", shopStaging + "compose.yaml": webCompose("web:1", `ports: ["5432:5432/udp"]`)})
	f.pushAsPlanned("shop--staging", port)
}

func TestRunningRevisionKeepsANameThatIsReservedLater(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, twoEnvironments, "prod", "staging")
	f.commit("alice", files{shopFile: webCompose("web:1"), shopProd + ".env": "A=1\n", shopStaging + "jaco.yaml": shopRoute})
	f.push()
	f.commit("root", files{"trust.yaml": "version: 2\n" + f.header + twoEnvironments + reservedForProd})
	f.push()
	staging := f.member().verifier.View().Deployments["shop--staging"]
	if len(staging.Desired.Routes) != 1 || staging.Outdated == nil || !strings.Contains(staging.Outdated.Reason, "reserves the domain") {
		t.Fatalf("staging has the routes %+v, and is outdated by %+v", staging.Desired.Routes, staging.Outdated)
	}

	f.commit("alice", files{shopProd + "jaco.yaml": shopRoute, shopStaging + "jaco.yaml": "routes: []\n"})
	f.pushAsPlanned("shop", "")
	if previous := f.member().verifier.View().Deployments["shop--staging"].Previous; previous.NoReturn == "" {
		t.Error("a rollback of staging would take the domain again")
	}
}

func TestPortsConflictAcrossEnvironmentsWithLimitedIngress(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, twoEnvironments, "prod", "staging")
	f.commit("root", files{"cluster.yaml": "nodes: {n1: {ingress: true}}\n"})
	f.commit("alice", files{shopFile: webCompose("web:1", `ports: ["5432:5432"]`), shopProd + "jaco.yaml": shopRoute})
	f.push()

	const staging = "deployments/blog/env/staging/"
	f.commit("erin", files{blogFile: webCompose("web:1"), staging + "jaco.yaml": "routes: [{listen: 5432/tcp, service: web, port: 80}]\n"})
	f.pushAsPlanned("blog--staging", "deployment shop publishes it in another environment")
	f.commit("erin", files{blogFile: webCompose("web:1", `ports: ["443:443"]`), staging + "jaco.yaml": "routes: []\n"})
	f.pushAsPlanned("blog--staging", "host port 443/tcp belongs to the ingress, for a route of deployment shop in another environment")
	f.commit("erin", files{blogFile: webCompose("web:1", `ports: ["8443:443"]`)})
	f.pushAsPlanned("blog--staging", "")

	f.commit("alice", files{shopFile: webCompose("web:2", `ports: ["443:443"]`)})
	f.pushAsPlanned("shop", "")
}
