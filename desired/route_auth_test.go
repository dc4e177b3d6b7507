package desired

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func authRoute(auth string) string {
	return "routes:\n  - {domain: a.example.com, service: web, port: 80, auth: " + auth + "}\n"
}

func TestRouteAuth(t *testing.T) {
	for text, want := range map[string]RouteAuth{
		"{basic: token}":                                {Basic: "token"},
		"{forward: {service: db, port: 1}}":             {Forward: &ForwardAuth{Service: "db", Port: 1, Path: "/"}},
		"{forward: {service: db.shop, port: 1}}":        {Forward: &ForwardAuth{Service: "db", Port: 1, Path: "/"}},
		"{forward: {service: auth.v2.sso, port: 9091}}": {Forward: &ForwardAuth{Deployment: "sso", Service: "auth.v2", Port: 9091, Path: "/"}},
		`{forward: {service: db, port: 1, path: "/a?b=c%20d", headers: [x-team, Remote-User, X-Team]}}`: {
			Forward: &ForwardAuth{Service: "db", Port: 1, Path: "/a?b=c%20d", Headers: []string{"Remote-User", "X-Team"}},
		},
	} {
		d, err := compileRoutes(t, authRoute(text))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if diff := cmp.Diff(&want, d.Routes[0].Auth); diff != "" {
			t.Errorf("%s (-want +got):\n%s", text, diff)
		}
		if got := len(d.EncryptedFiles()) == 1 && d.PasswordFile("token") != nil; got != (want.Basic != "") {
			t.Errorf("%s: password files %+v", text, d.PasswordFiles)
		}
	}
}

func TestWrongRouteAuth(t *testing.T) {
	forward := func(rest string) string { return "{forward: {service: db, port: 1, " + rest + "}}" }
	for text, want := range map[string]string{
		"":                      "auth: must be a mapping",
		"basic":                 "auth: must be a mapping",
		"{}":                    "auth: must have exactly one of basic, forward",
		"{cors_origins: ['*']}": "must have exactly one of basic, forward, oidc",
		"{basic: token, cors_origins: ['https://b.example.com/']}": "nor an origin such as",
		"{oidc: {groups: [a]}, cors_origins: ['*']}":               "would let any page act",
		"{digest: a}":    "auth.digest: unknown field",
		"{basic: }":      "auth.basic: must be a non-empty string",
		"{basic: a:b}":   "auth.basic: the compose file declares no such secret",
		"{basic: cert}":  "is not a password file",
		"{basic: plain}": "is not named like an encrypted file",
		"{basic: token, forward: {service: db, port: 1}}": "must have exactly one of",
		"{forward: }":                                           "auth.forward: must be a mapping",
		"{forward: {port: 1}}":                                  "a service is missing",
		"{forward: {service: db}}":                              "a port is missing",
		"{forward: {service: sso, port: 1}}":                    `the compose file has no service "sso"`,
		"{forward: {service: db2.shop, port: 1}}":               `the compose file has no service "db2"`,
		"{forward: {service: host, port: 1}}":                   "uses the host network",
		"{forward: {service: a.B, port: 1}}":                    "SERVICE.DEPLOYMENT",
		"{forward: {service: .sso, port: 1}}":                   "SERVICE.DEPLOYMENT",
		forward("path: check"):                                  "is not a path",
		forward(`path: "//host/x"`):                             "is not a path",
		forward(`path: "/a b"`):                                 "is not a path",
		forward(`path: "/%zz"`):                                 "is not a path",
		forward(`headers: ["X-Auth-*"]`):                        "is not a header name",
		forward("headers: [content-length]"):                    "cannot be copied",
		forward("headers: [" + strings.Repeat("A, ", 33) + "]"): "more than the limit of 32",
	} {
		if _, err := compileRoutes(t, authRoute(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	if _, err := compileRoutes(t, "routes: [{listen: 5432/tcp, service: db, port: 5432, auth: {basic: token}}]"); err == nil || !strings.Contains(err.Error(), "auth: only allowed with a domain") {
		t.Errorf("TCP route: %v", err)
	}
}

func TestAuthServiceOfAnotherDeploymentNeedsPrivilege(t *testing.T) {
	route := authRoute("{forward: {service: authelia.sso, port: 9091}}")
	folder := files("compose.yaml", "services: {web: {image: 'web:1'}}", "env/prod/"+OverlayFile, route, "env/staging/"+OverlayFile, route)
	for _, test := range []struct{ name, environment, target, other string }{
		{"shop", "prod", "sso", "sso--staging"}, {"shop--staging", "staging", "sso--staging", "sso"},
	} {
		compile := func(granted string) (*Deployment, error) {
			return CompileWith(folder, test.name, "deployments/shop", Options{Environment: test.environment, Privileges: []string{"auth:authelia." + granted}})
		}
		if _, err := compile(test.other); err == nil || !strings.Contains(err.Error(), "needs the privilege auth:authelia."+test.target+";") {
			t.Errorf("%s without the privilege: %v", test.name, err)
		}
		if d, err := compile(test.target); err != nil || d.Routes[0].Auth.Forward.Deployment != test.target {
			t.Errorf("%s with the privilege: %+v, %v", test.name, d, err)
		}
	}
}

func TestChangedPasswordFileChangesRoute(t *testing.T) {
	old, err := compileRoutes(t, authRoute("{basic: token}"))
	if err != nil {
		t.Fatal(err)
	}
	changed := *old
	changed.PasswordFiles = slices.Clone(old.PasswordFiles)
	if got := routeChanges(old, &changed); len(got) > 0 {
		t.Errorf("without a change: %v", got)
	}
	changed.PasswordFiles[0].File.Data += "\n"
	if got := routeChanges(old, &changed); len(got["web"]) != 1 {
		t.Errorf("with another file: %v", got)
	}
}

// Older nodes refuse these settings, so all nodes must refuse them until the upgrade has finished.
func TestSettingsThatNeedTheUpgrade(t *testing.T) {
	for _, legacy := range []bool{false, true} {
		options := Options{Ungated: true, Legacy: legacy}
		compile := func(pairs ...string) error {
			_, err := CompileWith(files(pairs...), "shop", "deployments/shop", options)
			return err
		}
		parse := func(text string) error {
			_, err := ParseClusterWith([]byte(text), options)
			return err
		}
		for name, err := range map[string]error{
			"@daily":              compile("compose.yaml", service("")+"jobs: {a: {image: a, triggers: {schedule: ['@daily']}}}"),
			"sat-sun":             compile("compose.yaml", service("")+"jobs: {a: {image: a, triggers: {schedule: ['0 0 * * sat-sun']}}}"),
			"cors_origins":        compile("compose.yaml", service(""), OverlayFile, authRoute("{oidc: {groups: [ops]}, cors_origins: ['https://b.example.com']}")),
			"login_cookies":       parse("ingress: {login_cookies: {session: [a.b]}}"),
			"proxy_protocol_from": parse("ingress: {proxy_protocol_from: [192.0.2.1]}"),
		} {
			if (err != nil) != legacy || legacy && !strings.Contains(err.Error(), needsUpgrade) {
				t.Errorf("%s, legacy %t: %v", name, legacy, err)
			}
		}
	}
}
