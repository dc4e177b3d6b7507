package proxyimport_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/desired"
)

// labelled returns a service with labels, given as KEY=VALUE. R. and M. abbreviate the prefixes of
// Traefik's routers and middlewares, and ' a backquote.
func labelled(name string, labels ...string) string {
	text := "  " + name + ":\n    image: web\n    labels:\n"
	for _, label := range labels {
		label = regexp.MustCompile(`^R\.`).ReplaceAllString(label, "traefik.http.routers.")
		label = regexp.MustCompile(`^M\.`).ReplaceAllString(label, "traefik.http.middlewares.")
		text += fmt.Sprintf("      - %q\n", strings.ReplaceAll(label, "'", "`"))
	}
	return text
}

func traefik(labels ...string) string {
	return labelled("web", append(labels, "R.web.rule=Host('a.example.com')")...)
}

func caddy(labels ...string) string {
	return labelled("web", append(labels, "caddy=a.example.com", "caddy.reverse_proxy={{upstreams 80}}")...)
}

func nginxProxy(variables string) string {
	return "  web:\n    image: web\n    environment: {VIRTUAL_HOST: a.example.com, " + variables + "}\n"
}

// suggestions compiles services and returns the suggested routes and the text of all notes. It
// checks that jaco.yaml accepts the routes.
func suggestions(t *testing.T, services string, more ...string) (routes []string, notes string) {
	t.Helper()
	all := append([]string{"compose.yaml", "services:\n" + services}, more...)
	d, err := desired.CompileWith(files(all...), "shop", "deployments/shop", desired.Options{Ungated: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, note := range d.Ignored {
		notes += note.Message + "\n"
		if _, list, found := strings.Cut(note.Message, "routes: ["); found {
			routes = append(routes, strings.Split(strings.ReplaceAll(strings.TrimSuffix(list, "]"), ", {domain:", "\n{domain:"), "\n")...)
		}
	}
	slices.Sort(routes)
	if len(routes) > 0 {
		all = append(withPasswordFiles(t, all, notes), desired.OverlayFile, "routes: ["+strings.Join(routes, ", ")+"]")
		if _, err := desired.CompileWith(files(all...), "shop", "deployments/shop", desired.Options{Ungated: true}); err != nil {
			t.Errorf("%s refuses %s: %v", desired.OverlayFile, routes, err)
		}
	}
	return routes, notes
}

func TestSuggestedRoutes(t *testing.T) {
	const open = `{domain: "a.example.com", service: web, port: 80}`
	allow := func(list string) string { return strings.TrimSuffix(open, "}") + ", allow: [" + list + "]}" }
	for name, test := range map[string]struct{ services, want string }{
		"traefik": {labelled("web", "traefik.enable=true", "R.web.rule=Host('a.example.com', 'b.example.com') && PathPrefix('/api')", "traefik.http.services.web.loadbalancer.server.port=8080"),
			`{domain: "a.example.com", path: "/api", service: web, port: 8080} {domain: "b.example.com", path: "/api", service: web, port: 8080}`},
		"precedence of operators": {labelled("web", "R.web.rule=Host('a.example.com') || Host('b.example.com') && (PathPrefix('/api/'))"),
			open + ` {domain: "b.example.com", path: "/api", service: web, port: 80}`},
		"harmless options":    {traefik("R.web.entryPoints=web,websecure", "R.web.tls.certresolver=le", "R.web.middlewares=gzip@docker", "M.gzip.retry.attempts=3"), open},
		"port of each router": {traefik("R.web.service=a", "traefik.http.services.a.loadbalancer.server.port=80", "traefik.http.services.b.loadbalancer.server.port=9000"), open},
		"strip prefix": {labelled("web", "R.web.rule=Host('a.example.com') && PathPrefix('/api')", "R.web.middlewares=s", "M.s.stripprefix.prefixes=/api"),
			`{domain: "a.example.com", path: "/api", strip_path: true, service: web, port: 80}`},
		"allow list":                     {traefik("R.web.middlewares=lan", "M.lan.ipAllowList.sourceRange=10.0.0.1/8, 192.0.2.7"), allow(`"10.0.0.0/8", "192.0.2.7/32"`)},
		"allow list of another service":  {traefik("R.web.middlewares=lan") + labelled("other", "M.lan.ipwhitelist.sourcerange=fd00::/8"), allow(`"fd00::/8"`)},
		"allow lists intersect":          {traefik("R.web.middlewares=c", "M.c.chain.middlewares=a,b", "M.a.ipallowlist.sourcerange=10.0.0.0/8,192.0.2.1", "M.b.ipallowlist.sourcerange=10.1.0.0/16"), allow(`"10.1.0.0/16"`)},
		"client address in the rule":     {labelled("web", "R.web.rule=Host('a.example.com') && ClientIP('10.0.0.0/8')"), allow(`"10.0.0.0/8"`)},
		"redirect beside an allow list":  {traefik("R.web.middlewares=lan", "M.lan.ipallowlist.sourcerange=10.0.0.0/8", "R.plain.rule=Host('a.example.com')", "R.plain.middlewares=r", "M.r.redirectscheme.scheme=https"), allow(`"10.0.0.0/8"`)},
		"another domain is protected":    {traefik("R.b.rule=Host('b.example.com')", "R.b.middlewares=sso@file"), open},
		"open path of a protected host":  {traefik("R.web.middlewares=sso@file", "R.hook.rule=Host('a.example.com') && PathPrefix('/hook')"), `{domain: "a.example.com", path: "/hook", service: web, port: 80}`},
		"restricted path of an open one": {traefik("R.admin.rule=Host('a.example.com') && PathPrefix('/admin')", "R.admin.middlewares=lan", "M.lan.ipallowlist.sourcerange=10.0.0.0/8"), `{domain: "a.example.com", path: "/admin", service: web, port: 80, allow: ["10.0.0.0/8"]}`},
		"disabled":                       {traefik("traefik.enable=false"), ""},
		"no domain":                      {labelled("web", "caddy={$$HOST}", "R.web.rule=HostRegexp('.*')"), ""},
		"caddy":                          {caddy("caddy.log=", "caddy.tls=ops@example.com"), open},
		"caddy path":                     {labelled("web", "caddy_0=https://a.example.com", "caddy_0.1_reverse_proxy=/api/* {{upstreams http 3000}}", "caddy_0.tls=internal"), `{domain: "a.example.com", path: "/api", tls: internal, service: web, port: 3000}`},
		"caddy denies others":            {caddy("caddy.@out.not=remote_ip 10.0.0.0/8", "caddy.respond=@out 403"), allow(`"10.0.0.0/8"`)},
		"caddy serves a range":           {labelled("web", "caddy=a.example.com", "caddy.@in.remote_ip=10.0.0.0/8", "caddy.reverse_proxy=@in {{upstreams}}"), allow(`"10.0.0.0/8"`)},
		"caddy sites are separate":       {caddy("caddy_1=b.example.com", "caddy_1.basic_auth.bob=hash"), open},
		"nginx-proxy":                    {"  web:\n    image: web\n    ports: ['8000:81']\n    environment: {VIRTUAL_HOST: A.example.com, VIRTUAL_ENV: /venv}\n", `{domain: "a.example.com", service: web, port: 81}`},
		"nginx-proxy path":               {nginxProxy("VIRTUAL_PATH: /app/, VIRTUAL_DEST: /"), `{domain: "a.example.com", path: "/app", strip_path: true, service: web, port: 80}`},
	} {
		t.Run(name, func(t *testing.T) {
			if routes, notes := suggestions(t, test.services); strings.Join(routes, " ") != test.want {
				t.Errorf("want %s, notes:\n%s", test.want, notes)
			}
		})
	}
}

func TestExistingRouteIsNotSuggested(t *testing.T) {
	if _, notes := suggestions(t, caddy(), desired.OverlayFile, "routes: [{domain: a.example.com, service: web, port: 80}]\n"); notes != "" {
		t.Errorf("notes %q", notes)
	}
}

// TestProtectedRouteIsNotSuggested checks that no route is printed, and that a note names the obstacle.
func TestProtectedRouteIsNotSuggested(t *testing.T) {
	admin := []string{"R.admin.rule=Host('a.example.com') && PathPrefix('/admin')", "R.admin.middlewares=sso@file"}
	var many []string
	for i := range 40 {
		many = append(many, fmt.Sprintf("192.0.2.%d", i))
	}
	for name, test := range map[string]struct{ services, want string }{
		"digest auth":            {traefik("R.web.middlewares=auth", "M.auth.digestauth.users=bob:hash"), "digestauth.users"},
		"label in another case":  {traefik("Traefik.HTTP.Routers.web.Middlewares=auth", "M.auth.forwardAuth.address=http://sso"), "auth service"},
		"plugin":                 {traefik("R.web.middlewares=p", "M.p.plugin.geoblock.countries=DE"), "plugin.geoblock"},
		"middleware of a file":   {traefik("R.web.middlewares=gzip@file", "M.gzip.compress=true"), `"gzip@file" (defined elsewhere)`},
		"auth in a chain":        {traefik("R.web.middlewares=c", "M.c.chain.middlewares=gzip,auth", "M.gzip.compress=true"), `"auth"`},
		"cyclic chain":           {traefik("R.web.middlewares=c", "M.c.chain.middlewares=c"), "chain"},
		"forwarded address":      {traefik("R.web.middlewares=lan", "M.lan.ipallowlist.sourcerange=10.0.0.0/8", "M.lan.ipallowlist.ipstrategy.depth=2"), "ipstrategy"},
		"unreadable range":       {traefik("R.web.middlewares=lan", "M.lan.ipallowlist.sourcerange=10.0.0.0/8,office"), "IP allow list"},
		"empty allow list":       {traefik("R.web.middlewares=lan", "M.lan.ipallowlist.sourcerange="), "allows no client"},
		"disjoint allow lists":   {traefik("R.web.middlewares=a,b", "M.a.ipallowlist.sourcerange=10.0.0.0/8", "M.b.ipallowlist.sourcerange=192.0.2.1"), "allows no client"},
		"conflicting lists":      {traefik("R.web.middlewares=a", "M.a.ipallowlist.sourcerange=10.0.0.0/8") + labelled("other", "M.a.ipallowlist.sourcerange=0.0.0.0/0"), "conflicting"},
		"list longer than note":  {traefik("R.web.middlewares=a", "M.a.ipallowlist.sourcerange="+strings.Join(many, ",")), "length"},
		"client certificates":    {traefik("R.web.tls.options=mtls@file"), "tls.options"},
		"internal entry point":   {traefik("R.web.entrypoints=vpn"), `"vpn"`},
		"entry point middleware": {traefik() + "  proxy: {image: traefik, command: [--entryPoints.web.http.middlewares=sso@file]}\n", "entry point settings"},
		"entry point address":    {traefik() + "  proxy: {image: traefik, environment: {TRAEFIK_ENTRYPOINTS_WEB_ADDRESS: '10.0.0.1:80'}}\n", "entry point settings"},
		"proxy on one address":   {traefik() + "  proxy: {image: traefik, ports: ['127.0.0.1:443:443']}\n", "host address"},
		"dashboard":              {traefik("R.web.service=api@internal"), "api@internal"},
		"version 1 label":        {traefik("traefik.frontend.auth.basic=bob:hash"), "traefik.frontend.auth.basic"},
		"swarm labels":           {traefik() + "    deploy: {labels: [traefik.http.routers.web.middlewares=sso@file]}\n", "translate deploy.labels"},
		"negated path":           {labelled("web", "R.web.rule=Host('a.example.com') && !PathPrefix('/admin')"), "negation"},
		"header":                 {labelled("web", "R.web.rule=Host('a.example.com') && Header('X-Key', 'hash')"), `"Header"`},
		"exact path":             {labelled("web", "R.web.rule=Host('a.example.com') && Path('/health')"), "matcher Path"},
		"unreadable rule":        {labelled("web", "R.web.rule=Host('a.example.com') &&"), "rule"},
		"broader route":          {traefik(admin...), "protection of a.example.com/admin"},
		"broader, other service": {traefik() + labelled("admin", admin...), "protection of a.example.com/admin"},
		"second router":          {traefik("R.tls.rule=Host('A.example.com')", "R.tls.middlewares=sso@file"), "sso@file"},
		"unknown host":           {traefik("R.all.rule=PathPrefix('/metrics')", "R.all.middlewares=sso@file"), "protection of */metrics"},
		"higher priority":        {traefik("R.web.middlewares=sso@file", "R.web.priority=1000", "R.api.rule=Host('a.example.com') && PathPrefix('/api')"), "bypass"},
		"caddy basic auth":       {caddy("caddy.basicauth=/admin/*", "caddy.basicauth.bob=hash"), "caddy.basicauth"},
		"caddy snippet":          {caddy("caddy.import=sso"), "caddy.import"},
		"caddy client auth":      {caddy("caddy.tls.client_auth.mode=require_and_verify"), "client_auth"},
		"caddy deny list":        {caddy("caddy.@bad.remote_ip=192.0.2.1", "caddy.abort=@bad"), "caddy.abort"},
		"caddy path and address": {caddy("caddy.@x.not=remote_ip 10.0.0.0/8", "caddy.@x.path=/admin/*", "caddy.respond=@x 403"), "caddy.respond"},
		"caddy bind":             {caddy("caddy.bind=10.0.0.1"), "caddy.bind"},
		"caddy several lines":    {caddy("caddy.encode=gzip\nabort"), "caddy.encode"},
		"caddy port":             {labelled("web", "caddy=a.example.com:8443", "caddy.reverse_proxy={{upstreams}}"), "site address"},
		"caddy shared site":      {caddy() + labelled("sso", "caddy=a.example.com", "caddy.forward_auth=sso:9091"), "bypass"},
		"caddy shared range":     {caddy() + labelled("lan", "caddy=a.example.com", "caddy.@x=not remote_ip private_ranges", "caddy.abort=@x"), "bypass"},
		"internal network":       {nginxProxy("NETWORK_ACCESS: internal"), "NETWORK_ACCESS"},
		"variable in env_file":   {nginxProxy("") + "    env_file: internal.env\n", "NETWORK_ACCESS"},
		"label in label_file":    {traefik() + "    label_file: labels\n", "sso@file"},
		"wildcard":               {nginxProxy("NETWORK_ACCESS: internal") + "  all: {image: web, environment: {VIRTUAL_HOST: '*.example.com'}}\n", "bypass"},
		"several ports":          {nginxProxy("VIRTUAL_HOST_MULTIPORTS: '{}'"), "MULTIPORTS"},
		"path expression":        {nginxProxy("VIRTUAL_PATH: '~^/(a|b)/'"), "path pattern"},
		"nginx client auth":      {nginxProxy("") + "    labels: [com.github.nginx-proxy.nginx-proxy.ssl_verify_client=on]\n", "ssl_verify_client"},
		"htpasswd":               {nginxProxy("") + "  proxy: {image: nginxproxy/nginx-proxy, volumes: ['/srv/h:/etc/nginx/htpasswd']}\n", "/etc/nginx/htpasswd"},
	} {
		t.Run(name, func(t *testing.T) {
			routes, notes := suggestions(t, test.services, "internal.env", "NETWORK_ACCESS=internal\n", "labels", "traefik.http.routers.web.middlewares=sso@file\n")
			if len(routes) > 0 || !strings.Contains(notes, "cannot translate") || !strings.Contains(notes, test.want) || strings.Contains(notes, "hash") {
				t.Errorf("want no route, no credentials and %s, notes:\n%s", test.want, notes)
			}
		})
	}
}

// TestSuggestionsAreNeverCut checks that the length limit of a note cannot cut off an allow list.
func TestSuggestionsAreNeverCut(t *testing.T) {
	var hosts []string
	for i := range 20 {
		hosts = append(hosts, fmt.Sprintf("Host('h%d.example.com')", i))
	}
	routes, notes := suggestions(t, labelled("web", "R.web.rule="+strings.Join(hosts, "||"), "R.web.middlewares=lan", "M.lan.ipallowlist.sourcerange=10.0.0.0/8"))
	if len(routes) != len(hosts) || strings.Count(notes, `allow: ["10.0.0.0/8"]}`) != len(hosts) {
		t.Errorf("notes:\n%s", notes)
	}
}

// files returns a file system from pairs of a name and its content.
func files(pairs ...string) fstest.MapFS {
	fsys := fstest.MapFS{}
	for i := 0; i+1 < len(pairs); i += 2 {
		fsys[pairs[i]] = &fstest.MapFile{Data: []byte(pairs[i+1]), Mode: 0o644}
	}
	return fsys
}
