package proxyimport_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// passwordHash is a bcrypt hash as a compose file spells it.
const passwordHash = "$$2y$$05$$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC"

const authService = "  sso: {image: sso}\n"

// withPasswordFiles adds the secrets that the notes ask for. The compose file is the first file.
func withPasswordFiles(t *testing.T, all []string, notes string) []string {
	t.Helper()
	names := regexp.MustCompile(`needs the secret (\S+):`).FindAllStringSubmatch(notes, -1)
	if names == nil {
		return all
	}
	encrypted, err := os.ReadFile("../sops/testdata/good/binary/token.sops.txt")
	if err != nil {
		t.Fatal(err)
	}
	all[1] += "secrets:\n"
	for _, name := range names {
		all[1] += "  " + name[1] + ": {file: users.sops.txt}\n"
	}
	return append(all, "users.sops.txt", string(encrypted))
}

// middleware returns a service whose router has one middleware with the given options.
func middleware(options ...string) string {
	labels := []string{"R.web.middlewares=m"}
	for _, option := range options {
		labels = append(labels, "M.m."+option)
	}
	return traefik(labels...)
}

// translatedOptions maps services to the fields that the route for a.example.com gains.
func translatedOptions() map[string]string {
	const forward = `auth: {forward: {service: sso, port: 9091, path: "/api/authz?x=1", headers: ["Remote-User", "Remote-Groups"]}}`
	const redirect = `redirect_from: ["www.a.example.com"]`
	www := func(regex, replacement string, more ...string) string {
		return traefik(append(more, "R.www.rule=Host('www.a.example.com')", "R.www.middlewares=w", "M.w.redirectregex.regex="+regex, "M.w.redirectregex.replacement="+replacement)...)
	}
	return map[string]string{
		middleware("basicauth.users=bob:"+passwordHash, "basicauth.realm=x"): `auth: {basic: htpasswd-m}`,
		middleware("basicAuth.usersFile=/users"):                             `auth: {basic: htpasswd-m}`,
		middleware("forwardauth.address=http://sso:9091/api/authz?x=1", "forwardauth.trustForwardHeader=true",
			"forwardauth.authResponseHeaders=Remote-User, Remote-Groups") + authService: forward,
		middleware("headers.stsSeconds=60", "headers.stsPreload=true", "headers.frameDeny=true", "headers.contentTypeNosniff=false",
			"headers.customResponseHeaders.Server="): `headers: {"Server": null, "Strict-Transport-Security": "max-age=60; preload", "X-Frame-Options": "DENY"}`,
		middleware("headers.customRequestHeaders.X-Tenant=shop", "headers.customRequestHeaders.X-Forwarded-Proto=https"): `request_headers: {"X-Tenant": shop}`,
		middleware("compress=true"):                                `compress: true`,
		middleware("ratelimit.average=100", "ratelimit.burst=200"): `rate_limit: 100/s`,
		middleware("ratelimit.average=9", "ratelimit.burst=9", "ratelimit.sourceCriterion.ipStrategy.ipv6Subnet=64"): `rate_limit: 9/s`,
		middleware("ratelimit.average=100", "ratelimit.burst=50"):                                                    `rate_limit: 50/s`,
		middleware("ratelimit.average=30", "ratelimit.burst=99", "ratelimit.period=60"):                              `rate_limit: 30/m`,
		middleware("ratelimit.average=10", "ratelimit.burst=10", "ratelimit.period=90s"):                             `rate_limit: 6/m`,
		traefik("traefik.http.services.web.loadbalancer.sticky.cookie.name=lb"):                                      `sticky: true`,
		// A second router for plain HTTP must not replace the route, or add another.
		traefik("R.web.middlewares=m", "M.m.ratelimit.average=1", "R.plain.rule=Host('a.example.com')"):                                                          `rate_limit: 1/s`,
		traefik("R.web.middlewares=m", "M.m.compress=true", "R.plain.rule=Host('a.example.com')"):                                                                `compress: true`,
		traefik("R.web.middlewares=m", "M.m.basicauth.usersfile=/u", "R.plain.rule=Host('a.example.com')", "R.plain.priority=99"):                                `auth: {basic: htpasswd-m}`,
		www(`^https?://www\.a\.example\.com/(.*)`, "https://a.example.com/$${1}", "R.www.service=noop@internal"):                                                 redirect,
		www(`^https?://www\.(.+)`, "https://$${1}", "R.web.middlewares=w"):                                                                                       redirect,
		caddy("caddy.basic_auth.bob=" + passwordHash):                                                                                                            `auth: {basic: htpasswd-caddy-web}`,
		caddy("caddy.basicauth=*", "caddy.basicauth.bob="+passwordHash):                                                                                          `auth: {basic: htpasswd-caddy-web}`,
		caddy("caddy.forward_auth=sso:9091", "caddy.forward_auth.uri=/api/authz?x=1", "caddy.forward_auth.copy_headers=Remote-User Remote-Groups") + authService: forward,
		caddy("caddy.header.-Server=", `caddy.header.X-A="a; b"`, "caddy.reverse_proxy.header_up=X-B c"):                                                         `headers: {"Server": null, "X-A": "a; b"}, request_headers: {"X-B": c}`,
		caddy("caddy.encode=zstd gzip", "caddy.reverse_proxy.lb_policy=cookie"):                                                                                  `compress: true, sticky: true`,
		caddy("caddy_1=www.a.example.com", "caddy_1.redir=https://a.example.com{uri} permanent"):                                                                 redirect,
		caddy("caddy.rate_limit.zone=z", "caddy.rate_limit.zone.key={remote_host}", "caddy.rate_limit.zone.events=100", "caddy.rate_limit.zone.window=1m"):       `rate_limit: 50/m`,
	}
}

func TestSuggestedOptions(t *testing.T) {
	for services, fields := range translatedOptions() {
		want := `{domain: "a.example.com", service: web, port: 80, ` + fields + "}"
		if routes, notes := suggestions(t, services); strings.Join(routes, " ") != want || strings.Contains(notes, "$2y") || strings.Contains(notes, "no route") {
			t.Errorf("%swant %s, notes:\n%s", services, want, notes)
		}
	}
}

// untranslatedOptions maps services to a part of the note that explains why they get no route.
func untranslatedOptions() map[string]string {
	const users, address = "basicauth.users=bob:" + passwordHash, "forwardauth.address=http://sso/auth"
	forward := []string{"caddy.forward_auth=sso:80", "caddy.forward_auth.uri=/auth"}
	return map[string]string{
		middleware(users, "basicauth.headerField=X-User"):                                                                          "headerfield",
		middleware("basicauth.realm=x"):                                                                                            "basicauth.realm",
		traefik("R.web.middlewares=a,b", "M.a."+users, "M.b."+users):                                                               "two logins",
		traefik("R.web.middlewares=a,b", "M.a."+address, "M.b."+users) + authService:                                               "two logins",
		traefik("R.web.middlewares=a", "M.a."+users, "M.b."+users, "R.b.rule=Host('a.example.com')", "R.b.middlewares=b"):          "bypass",
		middleware("forwardauth.address=https://sso/auth") + authService:                                                           "address of the auth service",
		middleware("forwardauth.address=http://bob:"+passwordHash+"@sso/auth") + authService:                                       "address of the auth service",
		middleware("forwardauth.address=http://sso:70000/auth") + authService:                                                      "port of the auth service",
		middleware(address) + "  sso: {image: sso, network_mode: none}\n":                                                          "reachable",
		middleware(address, "forwardauth.authResponseHeadersRegex=^X-") + authService:                                              "authresponseheadersregex",
		middleware(address, "forwardauth.authResponseHeaders=Cookie") + authService:                                                "auth.forward.headers",
		middleware(address, "headers.customRequestHeaders.X-Role=") + authService:                                                  "change of the request",
		middleware("headers.customRequestHeaders.Authorization=Basic Ym9i"):                                                        `"Authorization"`,
		middleware("headers.customRequestHeaders.X-A=" + passwordHash):                                                             `"X-A"`,
		middleware("headers.customRequestHeaders.Host=b.example.com"):                                                              "request_headers",
		middleware("headers.allowedHosts=a.example.com"):                                                                           "allowedhosts",
		middleware("ratelimit.average=100"):                                                                                        "burst",
		middleware("ratelimit.average=-1"):                                                                                         "rate limit",
		middleware("ratelimit.average=1", "ratelimit.sourceCriterion.requestHost=true"):                                            "sourcecriterion",
		middleware("redirectregex.regex=^https://a.example.com/admin(.*)", "redirectregex.replacement=https://b.example.com$${1}"): "redirectregex",
		middleware("redirectregex.regex=^https://a.example(.*)", "redirectregex.replacement=https://b.example.com$${1}"):           "redirectregex",
		middleware("redirectregex.regex=^https://a.example.com/(.*)", "redirectregex.replacement=https://b.example.com/$${1}"):     "redirect_from",
		caddy("caddy.basic_auth=@admin bcrypt", "caddy.basic_auth.bob="+passwordHash):                                              "caddy.basic_auth",
		caddy("caddy.basic_auth_1.bob="+passwordHash, "caddy.basic_auth_2.eve="+passwordHash):                                      "basic_auth_2",
		caddy("caddy.forward_auth=/admin/* sso:80", "caddy.forward_auth.uri=/auth") + authService:                                  "forward_auth",
		caddy("caddy.forward_auth=sso:80") + authService:                                                                           "forward_auth",
		caddy(append(forward, "caddy.forward_auth.header_up=X-Group ops")...) + authService:                                        "header_up",
		caddy() + labelled("sso", append(forward, "caddy=a.example.com")...):                                                       "bypass",
		caddy() + labelled("sso", "caddy=a.example.com", "caddy.header.X-Frame-Options=DENY"):                                      "bypass",
		caddy("caddy.header=/admin/* X-A b"):                                                                                       "caddy.header",
		caddy("caddy.header.X-A={env.SECRET}"):                                                                                     `"X-A"`,
		caddy("caddy.redir=/admin/* https://b.example.com{uri}"):                                                                   "caddy.redir",
		caddy("caddy.rate_limit.zone.key=static", "caddy.rate_limit.zone.events=9", "caddy.rate_limit.zone.window=1s"):             "rate limit",
	}
}

func TestUntranslatedOptions(t *testing.T) {
	for services, want := range untranslatedOptions() {
		if routes, notes := suggestions(t, services); len(routes) > 0 || !strings.Contains(notes, want) || strings.Contains(notes, "$2y") {
			t.Errorf("%swant no route, no credentials and %s, notes:\n%s", services, want, notes)
		}
	}
}

// TestLoginOnOnePath checks that / is not suggested, because Traefik also protects /admin.php.
func TestLoginOnOnePath(t *testing.T) {
	routes, notes := suggestions(t, traefik("R.admin.rule=Host('a.example.com') && PathPrefix('/admin')", "R.admin.middlewares=m", "M.m.basicauth.usersfile=/u"))
	if want := `{domain: "a.example.com", path: "/admin", service: web, port: 80, auth: {basic: htpasswd-m}}`; strings.Join(routes, " ") != want {
		t.Errorf("want %s, notes:\n%s", want, notes)
	}
}

func TestPrivateDomainIsSuggestedWithInternalTLS(t *testing.T) {
	routes, notes := suggestions(t, labelled("web", "R.web.rule=Host('wiki.localhost')"))
	if want := `{domain: "wiki.localhost", tls: internal, service: web, port: 80}`; strings.Join(routes, " ") != want {
		t.Errorf("want %s, notes:\n%s", want, notes)
	}
}

func TestSchemeIsSuggested(t *testing.T) {
	const label = "traefik.http.services.web.loadbalancer.server.scheme="
	const open, secure = `{domain: "a.example.com", service: web, port: 80}`, `{domain: "a.example.com", service: web, port: 80, scheme: https}`
	for services, want := range map[string]string{
		traefik(label + "http"): open, traefik(label + "https"): secure, nginxProxy("VIRTUAL_PROTO: https"): secure,
		// A servers transport may verify the certificate or present a client certificate.
		traefik(label+"https", "traefik.http.services.web.loadbalancer.serverstransport=mtls@file"): "",
	} {
		if routes, notes := suggestions(t, services); strings.Join(routes, " ") != want {
			t.Errorf("%s: want %s, notes:\n%s", services, want, notes)
		}
	}
}
