package desired

import (
	"strings"
	"testing"
)

// FuzzProxyLabels checks that jaco.yaml accepts each suggested route.
func FuzzProxyLabels(f *testing.F) {
	const web, sso = "  web:\n    image: web\n    ", "\n  sso: {image: sso}\n"
	const router = `traefik.http.routers.web.rule: 'Host("a.example.com") && PathPrefix("/api")', traefik.http.routers.web.middlewares: m`
	for _, option := range []string{
		"basicauth.usersfile: /users", "forwardauth.address: 'http://sso:9091/auth?x=1'", "ipallowlist.sourcerange: 10.0.0.0/8",
		"stripprefix.prefixes: /api", "headers.customRequestHeaders.X-Tenant: shop", "headers.stsSeconds: '60'", "ratelimit.average: '1'",
		"redirectregex.regex: '^https://a.example.com/(.*)', traefik.http.middlewares.m.redirectregex.replacement: 'https://b.example.com/$$1'",
	} {
		f.Add(web + "labels: {" + router + ", traefik.http.middlewares.m." + option + "}" + sso)
	}
	for _, option := range []string{
		"caddy.basic_auth.bob: hash", "caddy.forward_auth: 'sso:80', caddy.forward_auth.uri: /auth", "caddy.header.X-Frame-Options: DENY",
		"caddy_1: www.a.example.com, caddy_1.redir: 'https://a.example.com{uri}'", "caddy.tls: internal",
		"caddy.rate_limit.zone.key: '{client_ip}', caddy.rate_limit.zone.events: '9', caddy.rate_limit.zone.window: 1s",
	} {
		f.Add(web + "labels: {caddy: a.example.com, caddy.reverse_proxy: '{{upstreams 80}}', " + option + "}" + sso)
	}
	f.Add(web + "environment: {VIRTUAL_HOST: a.example.com, VIRTUAL_PATH: /app/, VIRTUAL_DEST: /}")
	f.Fuzz(func(t *testing.T, services string) {
		d, err := CompileWith(files("compose.yaml", "services:\n"+services), "shop", "deployments/shop", Options{Ungated: true})
		if err != nil {
			return
		}
		for _, note := range d.Ignored {
			_, list, found := strings.Cut(note.Message, "use in jaco.yaml: routes: [")
			if field := refusedRouteField(strings.TrimSuffix(list, "]")); found && field != "" {
				t.Errorf("%s is refused in %s", field, note.Message)
			}
		}
	})
}
