package stackimport

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const routeUsers = "M.login.basicauth.users=ada:$$2y$$05$$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC"

// siteFiles returns a compose file with one service on the network edge. In its labels, R., M. and S. abbreviate
// the prefixes of Traefik's routers, middlewares and services, and ' a backquote.
func siteFiles(fields string, labels ...string) string {
	text := "networks: {default: {name: edge, external: true}}\nservices:\n  web:\n    image: web\n    " + fields + "\n    labels:\n      - note=x\n"
	for _, label := range labels {
		for short, kind := range map[string]string{"R.": "routers", "M.": "middlewares", "S.": "services"} {
			if rest, found := strings.CutPrefix(label, short); found {
				label = "traefik.http." + kind + "." + rest
			}
		}
		text += fmt.Sprintf("      - %q\n", strings.ReplaceAll(label, "'", "`"))
	}
	return text
}

// site returns a compose file that serves NAME.example.com.
func site(name string, labels ...string) string {
	return siteFiles("", append(labels, "R."+name+".rule=Host('"+name+".example.com')")...)
}

// proxyFiles returns the compose file of a Traefik with further flags.
func proxyFiles(flags string, labels ...string) string {
	fields := `ports: ["80:80"]
    volumes: [./conf:/etc/traefik]
    command: [--providers.docker, "--entrypoints.web.address=:80", --providers.file.directory=/etc/traefik/dynamic, ` + flags + "]"
	return strings.NewReplacer("image: web", "image: traefik:3", "  web:", "  traefik:").Replace(siteFiles(fields, labels...))
}

// importHost imports a Traefik, the site blog.example.com and the given files, which may replace them.
// It returns the result, and its routes, losses and notes as text.
func importHost(t *testing.T, files map[string]string, o Options) (*Result, string) {
	t.Helper()
	sops, dir := rig.Tool(t, "sops"), t.TempDir()
	for _, set := range []map[string]string{{"proxy/compose.yaml": proxyFiles(""), "proxy/conf/dynamic/a.yaml": "", "blog/compose.yaml": site("blog")}, files} {
		for name, content := range set {
			name = filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if o.Fleet == nil {
		o.Fleet = fstest.MapFS{}
	}
	o.Fleet.(fstest.MapFS)[TrustFile] = &fstest.MapFile{Data: []byte("version: 1\n")}
	o.Paths, o.AllowPlaintext, o.Getenv = []string{dir}, true, func(string) (string, bool) { return "", false }
	o.Encrypt = func(ctx context.Context, _, _ string, plaintext []byte) ([]byte, error) {
		const recipient = "age1tctqvsdeddj2cxlku4kkanmwqvsfwcw873xtnwsr76fm5fnrm9sst79yz6"
		cmd := exec.CommandContext(ctx, sops, "--encrypt", "--age", recipient, "--input-type=binary", "--output-type=binary", "/dev/stdin")
		cmd.Stdin = strings.NewReader(string(plaintext))
		return cmd.Output()
	}
	result := rig.Must[*Result](t)(Import(t.Context(), o))
	text := strings.Join(result.Todo, "\n") + "\n"
	for _, loss := range result.Losses {
		text += fmt.Sprintf("loss [%s] %s\n", loss.Domain, loss.Text)
	}
	for _, s := range result.Stacks {
		wantNoRisks(t, result, s.Deployment)
		_, routes, _ := strings.Cut(string(result.Files["deployments/"+s.Deployment+"/jaco.yaml"].Data), "routes:\n")
		text += fmt.Sprintln(s.Deployment, s.Problems) + strings.NewReplacer(`"`, "", " tls: off,", "", "  - ", s.Deployment+": ").Replace(routes)
	}
	return result, text
}

// wantNoRisks checks that the first revision of an imported deployment is not refused for a risk.
func wantNoRisks(t *testing.T, result *Result, name string) {
	t.Helper()
	folder := fstest.MapFS{}
	for path, file := range result.Files {
		if inside, found := strings.CutPrefix(path, "deployments/"+name+"/"); found {
			folder[inside] = &fstest.MapFile{Data: file.Data}
		}
	}
	if len(folder) == 0 { // the stack is left out
		return
	}
	for _, risk := range rig.Must[*desired.Deployment](t)(fleet.NewDraft(folder, name, name, "").Compile()).Risks {
		t.Errorf("%s is refused: %s", name, risk.Problem)
	}
}

func TestImportKeepsAndListsBypasses(t *testing.T) {
	labels := []string{"R.in.rule=Host('in.example.com')", "R.in.middlewares=login", routeUsers}
	compose := strings.Replace(site("shop", labels...), "    labels:", "    ports: ['8080:80']\n    labels:", 1)
	_, text := importHost(t, map[string]string{"shop/compose.yaml": compose}, Options{})
	for _, want := range []string{"port: 80, auth: none}", "shop.example.com/ is open", "published on all addresses"} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}

func lostDomains(result *Result) (lost []string) {
	for _, loss := range result.Losses {
		if loss.Domain != "" {
			lost = append(lost, loss.Domain)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(lost)))
}

func TestRouteRules(t *testing.T) {
	const open = "shop: {domain: shop.example.com, service: web, port: 80}"
	internal := func(matcher string, labels ...string) map[string]string {
		return map[string]string{"shop/compose.yaml": site("shop", append(labels, "R.in.rule=Host('shop.example.com') && "+matcher)...)}
	}
	shop := func(text string) map[string]string { return map[string]string{"shop/compose.yaml": text} }
	checkRoutes(t, map[string]routeCase{
		"login on one path": {
			files: internal("PathPrefix('/internal')", "R.in.middlewares=login", routeUsers),
			want:  []string{open, "path: /internal*, service: web, port: 80, auth: {basic: htpasswd-login}}"},
		},
		"login on a stripped path": {
			files: internal("PathPrefix('/internal')", "R.in.middlewares=login,strip", routeUsers, "M.strip.stripprefix.prefixes=/internal"),
			want:  []string{open, "/internal, strip_path: true, service: web, port: 80, auth", "/internal*, service: web, port: 80, auth"},
		},
		"login on an exact path": {
			files: internal("Path('/metrics')", "R.in.middlewares=login", routeUsers),
			want:  []string{open, "path: /metrics, service: web, port: 80, auth", "loss [] the protection of shop.example.com/metrics also covers"},
		},
		"unknown protection on one path": {files: internal("PathPrefix('/internal')", "R.in.middlewares=gone"), lost: "shop.example.com shop.example.com/internal"},
		"open API of a protected site": {
			files: internal("(Path('/api') || PathPrefix('/api/'))", "R.shop.middlewares=login", routeUsers),
			want:  []string{"shop.example.com, service: web, port: 80, auth", "path: /api, service: web, port: 80}"},
		},
		"an open exact path opens no other path": {
			files: internal("Path('/health')", "R.shop.middlewares=login", routeUsers),
			want:  []string{"shop.example.com, service: web, port: 80, auth"}, lost: "shop.example.com/health",
		},
		"header that bypasses the login": {
			files: internal("Header('Key', 'x')", "R.shop.middlewares=login", routeUsers),
			want:  []string{"shop.example.com, service: web, port: 80, auth", "loss [] a router for shop.example.com is lost"},
		},
		"no advice that would not help": {
			files: shop(siteFiles("network_mode: host", "R.a.rule=Host('a.example.com')", "R.a.middlewares=gone")), want: []string{"--keep-proxy"}, lost: "a.example.com",
		},
		"clients that bypass the login": {
			files: internal("ClientIP('192.0.2.0/24')", "R.shop.middlewares=login", routeUsers),
			want:  []string{"shop.example.com, service: web, port: 80, auth", "loss [] a router for shop.example.com is lost"},
		},
		"header that needs a login": {files: internal("Header('Key', 'x')", "R.in.middlewares=login", routeUsers), lost: "shop.example.com"},
		"path on all domains": {
			files: shop(siteFiles("", "R.all.rule=HostRegexp('{any:.+}') && PathPrefix('/callback/')")),
			want:  []string{"shop: {domain: blog.example.com, path: /callback, service"},
		},
		"pattern for other domains": {
			files: shop(siteFiles("", `R.all.rule=HostRegexp('.+\.example\.org')`, "R.all.middlewares=gone")),
			want:  []string{"blog: {domain: blog.example.com"}, lost: "*",
		},
		"underscore": {
			files: shop(site("my_app", "R.my_app.middlewares=login", routeUsers)),
			want:  []string{"blog: {domain", "my_app.example.com will be unreachable: a route needs a domain that has only letters"}, lost: "my_app.example.com",
		},
		"rule that Traefik rejects": {files: shop(siteFiles("", "traefik.enable=true", "R.a.rule=Host('a.example.com)")), want: []string{"blog: {domain", "no valid router"}},
	})
}

func TestRouteTargets(t *testing.T) {
	shop := func(text string) map[string]string { return map[string]string{"shop/compose.yaml": text} }
	withFile := func(dynamic, shop string) map[string]string {
		return map[string]string{"proxy/conf/dynamic/a.yaml": strings.ReplaceAll(dynamic, "'", "`"), "shop/compose.yaml": shop}
	}
	nginx := "services: {traefik: {image: nginxproxy/nginx-proxy, ports: ['80:80'], volumes: ['./sites:/etc/nginx/vhost.d']}}"
	checkRoutes(t, map[string]routeCase{
		"host network": {
			files: shop(siteFiles("network_mode: host", "R.a.rule=Host('a.example.com')")),
			want:  []string{"uses the host network, which a route cannot reach"}, lost: "a.example.com",
		},
		"network of another service": {
			files: shop(siteFiles("network_mode: service:vpn", "R.a.rule=Host('a.example.com')", "S.a.loadbalancer.server.port=81") + "  vpn: {image: vpn}\n"),
			want:  []string{"{domain: a.example.com, service: vpn, port: 81}"},
		},
		"routers in a file": {
			files: withFile(`http:
  routers: {a: {rule: Host('a.example.com'), service: a}, nas: {rule: Host('nas.example.com'), service: nas}, b: {rule: Host('b.example.com'), service: b@docker}}
  services: {a: {loadBalancer: {servers: [{url: "http://shop:81"}]}}, nas: {loadBalancer: {servers: [{url: "http://192.0.2.1"}]}}}
tcp: {routers: {ssh: {rule: HostSNI('*')}}}`, siteFiles("container_name: shop", "S.b.loadbalancer.server.port=82")),
			want: []string{"shop: {domain: a.example.com, service: web, port: 81}", "b.example.com, service: web, port: 82}", "loss [] the proxy's TCP or UDP routers are removed (ssh@file)"},
			lost: "nas.example.com",
		},
		"server that only has the name of a service": {
			files: withFile("http: {routers: {a: {rule: Host('a.example.com'), service: a}}, services: {a: {loadBalancer: {servers: [{url: \"http://nas\"}]}}}}",
				"services: {nas: {image: nas}}"),
			lost: "a.example.com",
		},
		"self-signed service": {
			files: withFile("http: {serversTransports: {t: {insecureSkipVerify: true}}}", site("shop", "S.s.loadbalancer.server.scheme=https", "S.s.loadbalancer.serverstransport=t@file")),
			want:  []string{"scheme: https"},
		},
		"verified service": {
			files: withFile("http: {serversTransports: {t: {rootCAs: [ca.pem]}}}", site("shop", "S.s.loadbalancer.serverstransport=t@file")), lost: "shop.example.com",
		},
		"limit of the body": {files: shop(site("shop", "R.shop.middlewares=b", "M.b.buffering.maxRequestBodyBytes=2000000")), want: []string{"max_body: 2000000"}},
		"TCP router":        {files: shop(site("shop", "traefik.tcp.routers.a.rule=HostSNI('*')")), want: []string{"loss [] the TCP or UDP routers of service web"}},
		"routers of the proxy": {
			files: map[string]string{"proxy/compose.yaml": proxyFiles("", "R.d.rule=Host('d.example.com')", "R.d.service=api@internal",
				"R.nas.rule=Host('nas.example.com')", "S.nas.loadbalancer.server.url=http://192.0.2.1")},
			want: []string{"loss [] the proxy's dashboard is removed (d.example.com)"}, lost: "nas.example.com",
		},
		"default rule": {
			files: map[string]string{
				"proxy/conf/traefik.yaml": "entryPoints: {web: {address: ':80'}}\nproviders: {docker: {defaultRule: 'Host(`{{ normalize .Name }}.example.com`)'}}",
				"shop/compose.yaml":       siteFiles("expose: [81]"), "private/compose.yaml": "services: {db: {image: db, expose: [82]}}",
			},
			want: []string{"shop: {domain: web-shop.example.com, service: web, port: 81}", "private []\nproxy"},
		},
		"folder mounted in the configuration": {
			files: map[string]string{"proxy/compose.yaml": strings.Replace(proxyFiles(""), "volumes: [", "volumes: [./certs:/etc/traefik/dynamic/certs, ", 1), "proxy/certs/a.pem": ""},
			want:  []string{"blog: {domain"},
		},
		"files of nginx-proxy": {
			files: map[string]string{
				"proxy/compose.yaml": nginx, "proxy/sites/b.example.com_location": "deny all;", "blog/compose.yaml": siteFiles("environment: {VIRTUAL_HOST: 'a.example.com,b.example.com'}"),
				"proxy/sites/default": "## Start of configuration add by letsencrypt container\nlocation\n## End of configuration add by letsencrypt container\n",
			},
			want: []string{"blog: {domain: a.example.com"}, lost: "b.example.com",
		},
	})
}

// routeCase is a host to import.
type routeCase struct {
	files map[string]string
	want  []string // parts of the routes and messages
	lost  string   // the unreachable addresses
}

func checkRoutes(t *testing.T, cases map[string]routeCase) {
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			result, text := importHost(t, test.files, Options{})
			for _, want := range test.want {
				if !strings.Contains(text, want) {
					t.Errorf("want %q in:\n%s", want, text)
				}
			}
			leftOut := slices.ContainsFunc(result.Stacks, func(s Stack) bool { return len(s.Problems) > 0 })
			if lost := strings.Join(lostDomains(result), " "); lost != test.lost || leftOut {
				t.Errorf("want all stacks, and the loss of %q:\n%s", test.lost, text)
			}
		})
	}
}

func TestBlockingMiddlewareIsReportedOnce(t *testing.T) {
	files := map[string]string{
		"proxy/conf/dynamic/a.yaml": `http:
  middlewares:
    all: {chain: {middlewares: [limit, office]}}
    limit: {rateLimit: {average: 10, burst: 10, sourceCriterion: {ipStrategy: {depth: 1}}}}
    office: {ipAllowList: {sourceRange: [192.0.2.0/24]}}`,
		"a/compose.yaml": site("a", "R.a.middlewares=all@file"),
		"b/compose.yaml": site("b", "R.b.middlewares=all@file,sso", "M.sso.forwardauth.address=http://elsewhere/"),
	}
	// Without another route, the proxy is kept.
	for blog, count := range map[string]string{site("blog"): "2", site("blog", "R.blog.middlewares=limit@file"): "3"} {
		files["blog/compose.yaml"] = blog
		first, text := importHost(t, files, Options{})
		if len(lostDomains(first)) > 0 && !strings.Contains(first.Losses[0].Text, "--drop-middleware") {
			t.Errorf("want the remedy before the domains:\n%s", text)
		}
		if strings.Count(text, "middleware limit@file blocks "+count+" routes") != 1 || strings.Contains(text, "domain: a.example.com") {
			t.Errorf("want one report, and no route:\n%s", text)
		}
		var advised []string
		for _, m := range regexp.MustCompile(`--drop-middleware '?([^'\s]+)`).FindAllStringSubmatch(text, -1) {
			advised = append(advised, m[1])
		}
		if result, text := importHost(t, files, Options{DropMiddlewares: []string{"limit@file", "typo"}}); !slices.Equal(lostDomains(result), []string{"b.example.com"}) ||
			!strings.Contains(text, "--drop-middleware typo has no effect") {
			t.Errorf("want b.example.com to stay blocked, and a note about the typo:\n%s", text)
		}
		result, text := importHost(t, files, Options{DropMiddlewares: advised})
		if len(lostDomains(result)) > 0 || strings.Count(text, "allow: [192.0.2.0/24]") != 2 || !strings.Contains(text, "loss [] middleware limit@file is dropped from "+count) {
			t.Errorf("want all routes with their allow lists after dropping %q:\n%s", advised, text)
		}
	}
}

func TestProxyIsKeptForOthers(t *testing.T) {
	labels := map[string]string{"traefik.http.routers.old.rule": "Host(`old.example.com`)"}
	for user, test := range map[string]struct {
		files   map[string]string
		options Options
	}{
		"stack old":      {files: map[string]string{"old/compose.yaml": siteFiles("volumes: [undeclared:/data]", "R.old.rule=Host('old.example.com')")}},
		"stack broken":   {files: map[string]string{"broken/compose.yaml": siteFiles("ports: ['${UNSET:?}']", "R.old.rule=Host('old.example.com')")}},
		"container old":  {options: Options{Host: &Host{Containers: []Container{{Name: "old", Running: true, Labels: labels}}}}},
		"deployment old": {options: Options{Fleet: fstest.MapFS{"deployments/old/compose.yaml": {Data: []byte(site("old"))}}}},
	} {
		result, text := importHost(t, test.files, test.options)
		if !strings.Contains(text, "the proxy is kept, because "+user) || strings.Contains(text, "domain:") {
			t.Errorf("want the proxy to be kept for %s:\n%s", user, text)
		}
		if user != "stack broken" && !slices.Equal(result.Addresses, []string{"blog.example.com", "old.example.com"}) {
			t.Errorf("%s: addresses %q", user, result.Addresses)
		}
	}
}

func TestKeptProxyKeepsADefaultRuleWithTheContainerName(t *testing.T) {
	result, text := importHost(t, map[string]string{
		"proxy/compose.yaml": proxyFiles("'--providers.docker.defaultRule=Host(`{{ .ContainerName }}.example.com`)'"),
		"shop/compose.yaml":  siteFiles("container_name: shop", "traefik.enable=true"),
	}, Options{KeepProxy: true})
	overlay := string(result.Files["deployments/shop/"+overrideFile].Data)
	if !strings.Contains(overlay, "traefik.http.routers.web-shop.rule: Host(`shop.example.com`)") || len(lostDomains(result)) > 0 {
		t.Error(overlay, text)
	}
}

func TestAddressesIncludeRedirectsAndPaths(t *testing.T) {
	result, text := importHost(t, map[string]string{
		"proxy/compose.yaml": proxyFiles("", "R.d.rule=Host('d.example.com')", "R.d.service=api@internal"),
		"blog/compose.yaml": site("blog", "R.api.rule=Host('blog.example.com') && PathPrefix('/api')", "R.www.rule=Host('www.blog.example.com')", "R.www.middlewares=w",
			`M.w.redirectregex.regex=^https?://www\.(.+)`, "M.w.redirectregex.replacement=https://$${1}"),
	}, Options{})
	if want := []string{"blog.example.com", "blog.example.com/api", "www.blog.example.com"}; !slices.Equal(result.Addresses, want) {
		t.Errorf("addresses %q, want %q:\n%s", result.Addresses, want, text)
	}
}

func TestKeptProxyLosesSwarmServices(t *testing.T) {
	const rule = "labels: {traefik.http.routers.shop.rule: 'Host(`shop.example.com`)'}"
	for _, tc := range []struct {
		provider, service string
		isLost            bool
	}{
		{"--providers.swarm", "deploy: {" + rule + "}", true},
		{"--providers.swarm", rule, true},
		{"--providers.docker.swarmMode=true", rule, true},
		{"--providers.docker", "labels: {traefik.docker.network: edge}, deploy: {" + rule + "}", true},
		{"--providers.docker", rule, false},
	} {
		result, text := importHost(t, map[string]string{
			"proxy/compose.yaml": strings.Replace(proxyFiles(""), "--providers.docker", tc.provider, 1),
			"shop/compose.yaml":  "networks: {default: {name: edge, external: true}}\nservices:\n  web: {image: web, " + tc.service + "}\n",
		}, Options{KeepProxy: true})
		if lost := lostDomains(result); slices.Contains(lost, "shop.example.com") != tc.isLost {
			t.Errorf("%+v: the lost domains are %q:\n%s", tc, lost, text)
		}
	}
}

func TestStaticAddressInTheLANIsReported(t *testing.T) {
	for driver, want := range map[string]bool{"driver: macvlan": true, "driver: bridge": false, "external: true": true} {
		_, text := importHost(t, map[string]string{
			"dns/compose.yaml": "services: {dns: {image: dns, networks: {lan: {ipv4_address: 192.0.2.53}}}}\nnetworks: {lan: {" + driver + "}}\n",
		}, Options{})
		if strings.Contains(text, "JACO cannot assign a static address") != want {
			t.Errorf("%s:\n%s", driver, text)
		}
	}
}
