package dryrun

import (
	"strings"
	"testing"
)

func TestPlanWarnsAboutLogins(t *testing.T) {
	const (
		issuer = "oidc: {issuer: 'https://id.example.com', client_id: jaco, client_secret: oidc}\n"
		oidc   = ", auth: {oidc: {groups: [ops]}}"
		routes = "deployments/blog/jaco.yaml"
	)
	route := func(auth string) string {
		return "routes: [{domain: a.example.com, service: web, port: 80" + auth + "}]\n"
	}
	forward := func(service string) string { return route(", auth: {forward: {service: " + service + ", port: 80}}") }
	for name, test := range map[string]struct {
		before, change fleet
		want           string
	}{
		"no issuer":        {nil, fleet{routes: route(oidc)}, "cluster.yaml has no oidc section"},
		"new issuer":       {nil, fleet{routes: route(oidc), "cluster.yaml": issuer}, ""},
		"existing issuer":  {fleet{"cluster.yaml": issuer}, fleet{routes: route(oidc)}, ""},
		"issuer removed":   {fleet{routes: route(oidc), "cluster.yaml": issuer}, fleet{"cluster.yaml": "{}\n"}, "cluster.yaml has no oidc section"},
		"login removed":    {fleet{routes: route(oidc)}, fleet{routes: route("")}, "will no longer require a login"},
		"open route":       {nil, fleet{routes: route("")}, ""},
		"auth service":     {nil, fleet{routes: forward("web.shop")}, ""},
		"service renamed":  {fleet{routes: forward("web.shop")}, fleet{"deployments/shop/compose.yaml": strings.Replace(one, "web", "sso", 1)}, "web of deployment shop does not exist"},
		"wrong deployment": {nil, fleet{routes: forward("web.sso")}, "web of deployment sso does not exist"},
	} {
		base := fleet{
			"trust.yaml":                    environmentTrust + "allow: [{deployment: blog, privileges: ['auth:web.shop', 'auth:web.sso']}]\n",
			"deployments/blog/compose.yaml": one, "deployments/shop/compose.yaml": one,
		}
		p := planEnvironments(t, base.with(test.before), test.change, "prod")
		got := strings.Join(p.Warnings, "\n")
		if len(p.Refused) > 0 || !strings.Contains(got, test.want) || strings.Contains(got, "route a.example.com/ of deployment blog") != (test.want != "") {
			t.Errorf("%s: want %q, got the warnings %q and the refusals %+v", name, test.want, got, p.Refused)
		}
	}
}
