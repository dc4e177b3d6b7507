package desired

import (
	"strings"
	"testing"
	"testing/fstest"
)

// compileFolder compiles a folder named shop for an environment, which may be "". The first environment is prod.
func compileFolder(t *testing.T, environment string, files map[string]string) *Deployment {
	t.Helper()
	folder := fstest.MapFS{}
	name := "shop"
	for file, text := range files {
		folder[file] = &fstest.MapFile{Data: []byte(text)}
	}
	if environment != "" {
		folder[EnvironmentPath(environment, ".gitkeep")] = &fstest.MapFile{}
	}
	if environment != "" && environment != "prod" {
		name += environmentSeparator + environment
	}
	d, err := CompileWith(folder, name, "deployments/shop", Options{Ungated: true, Environment: environment})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// wantRefusal checks the verdict on a revision. The text want is a part of its only problem, or "" for none.
func wantRefusal(t *testing.T, next *Deployment, want string, running ...*Deployment) {
	t.Helper()
	active := map[string]*Deployment{}
	for _, d := range running {
		active[d.Name] = d
	}
	got := Conflicts(active, map[string]*Deployment{next.Name: next}, Terms{RefusesRisks: true})[next.Name]
	if len(got) != min(len(want), 1) || !strings.Contains(got.Error(), want) {
		t.Errorf("got the problems %q, want %q", got, want)
	}
}

func webWith(fields string) string { return "services: {web: {image: web, " + fields + "}}" }

func routesToWeb(routes ...string) string {
	return "routes: [{service: web, port: 80, " + strings.Join(routes, "}, {service: web, port: 80, ") + "}]"
}

const (
	officeOnly = ", allow: [192.0.2.0/24]"
	withLogin  = ", auth: {oidc: {groups: [ops]}}"
	openSite   = "domain: a.test"
	adminPath  = "domain: a.test, path: /admin" + officeOnly
)

func TestRouteRisks(t *testing.T) {
	router := func(rule, middleware, more string) string {
		return `labels: ["traefik.http.routers.w.rule=Host(` + "`a.test`)" + rule + `", ` +
			"traefik.http.routers.w.middlewares=" + middleware + ", " + more + "]"
	}
	allowList := router("", "m", "traefik.http.middlewares.m.ipallowlist.sourcerange=192.0.2.0/24")
	adminLogin := router(" && PathPrefix(`/admin`)", "m", "traefik.http.middlewares.m.basicauth.users=a:b")
	const caddy = `labels: {caddy: a.test, caddy.reverse_proxy: "{{upstreams 80}}", `
	const lacks = "lacks that restriction"
	for name, test := range map[string]struct {
		service, routes, want string
	}{
		"second domain":    {"", routesToWeb(openSite, adminPath, "domain: b.test"), "b.test/ is open, but reaches web:80/admin"},
		"accepted domain":  {"", routesToWeb(openSite, adminPath, "domain: b.test, auth: none"), ""},
		"both protected":   {"", routesToWeb(adminPath, "domain: b.test", "domain: b.test, path: /admin"+withLogin), ""},
		"redirect":         {"", routesToWeb(openSite+", redirect_from: [b.test]", adminPath), ""},
		"other path":       {"", routesToWeb("domain: b.test, path: /ad", adminPath), ""},
		"open-ended path":  {"", routesToWeb("domain: b.test, path: /ad*", adminPath), "b.test/ad* is open"},
		"stripped path":    {"", routesToWeb(openSite+", path: /v1, strip_path: true", adminPath), "a.test/v1 is open"},
		"path below":       {"", routesToWeb(openSite+withLogin, "domain: b.test, path: /api"), "reaches web:80/api"},
		"exception":        {"", routesToWeb(openSite+withLogin, openSite+", path: /api", "domain: b.test, path: /api"), ""},
		"all clients":      {"", routesToWeb(openSite+", allow: [0.0.0.0/0]", "domain: b.test"), ""},
		"TCP route":        {"", routesToWeb(adminPath, "listen: 81/tcp"), "81/tcp is open"},
		"accepted TCP":     {"", routesToWeb(adminPath, "listen: 81/tcp, auth: none"), ""},
		"host port":        {"ports: ['81:80']", routesToWeb(adminPath), "published on all addresses"},
		"random host port": {"ports: ['80']", routesToWeb("listen: 81/tcp" + officeOnly), "published on all addresses"},
		"host address":     {"ports: ['0.0.0.0:81:80', '127.0.0.1:82:80']", routesToWeb(adminPath), ""},
		"other port":       {"ports: ['22:22', '81:80/udp']", routesToWeb(adminPath), ""},
		"allow label":      {allowList, routesToWeb(openSite), lacks},
		"only a login":     {allowList, routesToWeb(openSite + withLogin), lacks},
		"renamed domain":   {allowList, routesToWeb("domain: b.test"), lacks},
		"kept promise":     {allowList, routesToWeb(openSite + officeOnly), ""},
		"accepted label":   {allowList, routesToWeb(openSite + ", auth: none"), ""},
		"login label":      {adminLogin, routesToWeb(openSite), lacks},
		"protected path":   {adminLogin, routesToWeb(openSite, openSite+", path: /admin"+withLogin), ""},
		"other file":       {router("", "authelia@file", ""), routesToWeb(openSite), lacks},
		"harmless label":   {router("", "gzip@file", ""), routesToWeb(openSite), ""},
		"Traefik 1":        {"labels: [traefik.frontend.auth.basic=a:b]", routesToWeb(openSite), lacks},
		"Caddy":            {caddy + "caddy.basic_auth.ada: hash}", routesToWeb(openSite), lacks},
		"Caddy snippet":    {caddy + "caddy.import: private}", routesToWeb(openSite), lacks},
		"open Caddy":       {caddy + "caddy.encode: gzip}", routesToWeb(openSite), ""},
		"nginx-proxy":      {"environment: {VIRTUAL_HOST: a.test, NETWORK_ACCESS: internal}", routesToWeb(openSite), lacks},
	} {
		t.Run(name, func(t *testing.T) {
			d := compileFolder(t, "", map[string]string{"compose.yaml": webWith(test.service), OverlayFile: test.routes})
			wantRefusal(t, d, test.want)
			wantRefusal(t, d, "", d)
		})
	}
}

func TestAuthNoneChangesNothingThatRuns(t *testing.T) {
	compile := func(route string) *Deployment {
		return compileFolder(t, "", map[string]string{"compose.yaml": webWith(""), OverlayFile: routesToWeb(route)})
	}
	if changes := Diff(compile(openSite), compile(openSite+", auth: none")); len(changes) > 0 {
		t.Errorf("got the changes %+v", changes)
	}
}

func TestEnvironmentKeepsTheSharedRoutesProtection(t *testing.T) {
	for own, want := range map[string]string{
		"":                                 "loses its `auth` or `allow`",
		withLogin:                          "loses its `auth` or `allow`",
		officeOnly:                         "loses its `auth` or `allow`",
		withLogin + officeOnly:             "",
		withLogin + ", allow: [0.0.0.0/0]": "",
		", auth: none":                     "",
	} {
		wantRefusal(t, compileFolder(t, "prod", map[string]string{
			"compose.yaml":       webWith(""),
			OverlayFile:          routesToWeb(openSite + withLogin + officeOnly),
			"env/prod/jaco.yaml": routesToWeb(openSite + own),
		}), want)
	}
}

func TestPreviewOpensOnlyWithProductionsProtection(t *testing.T) {
	preview := func(id, route string) *Deployment {
		files := map[string]string{"compose.yaml": webWith("")}
		files["env/pr1/jaco.yaml"] = "preview: true\n" + routesToWeb(route)
		if id != "" {
			files["env/pr1/images.env"] = "JACO_PREVIEW=" + id + "\n"
		}
		return compileFolder(t, "pr1", files)
	}
	const route = "domain: b.test"
	const refusal = "which route a.test/ of shop@prod protects"
	files := map[string]string{"compose.yaml": webWith(""), "env/prod/jaco.yaml": routesToWeb(openSite + officeOnly)}
	production := compileFolder(t, "prod", files)
	free := preview("", route)
	open := preview("7-1", route)

	wantRefusal(t, production, "", free)
	wantRefusal(t, production, "", open)
	wantRefusal(t, open, refusal, production, free)
	wantRefusal(t, preview("8-2", route), refusal, production, open)
	wantRefusal(t, open, "", production, open)
	wantRefusal(t, free, "", production, open)
	wantRefusal(t, free, "", production, free)
	wantRefusal(t, preview("7-1", route+officeOnly), "", production, free)
	wantRefusal(t, preview("7-1", route+", auth: none"), "", production, free)
}

func TestEnvironmentKeepsProductionsProtection(t *testing.T) {
	compile := func(environment string, routes ...string) *Deployment {
		own := EnvironmentPath(environment, OverlayFile)
		return compileFolder(t, environment, map[string]string{"compose.yaml": webWith(""), own: routesToWeb(routes...)})
	}
	production := compile("prod", openSite, adminPath)
	open := compile("staging", "domain: b.test")
	wantRefusal(t, open, "which route a.test/admin of shop@prod protects", production)
	wantRefusal(t, open, "", production, open)
	wantRefusal(t, compile("staging", "domain: b.test"+withLogin), "", production)
	wantRefusal(t, compile("staging", "domain: b.test, auth: none"), "", production)
}
