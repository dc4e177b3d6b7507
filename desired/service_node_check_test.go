package desired

import (
	"strings"
	"testing"
	"time"
)

func compileNodeCheck(check, routes string, options Options) (*Deployment, error) {
	return CompileWith(files(
		"compose.yaml", "services:\n  web:\n    image: web\n    x-jaco-healthcheck: "+check+"\n",
		"jaco.yaml", "routes: [\n"+routes+"]\n",
	), "shop", "deployments/shop", options)
}

const checkedRoute = "{domain: shop.test, service: web, port: 80, redirect_from: [a.test]},\n"

const wildcardRoute = "{domain: '*.shop.test', service: web, port: 80, tls: 'off'},\n"

func TestNodeCheck(t *testing.T) {
	const admin = "{domain: admin.test, service: web, port: 81, scheme: https, tls: 'off'},\n"
	for _, test := range []struct {
		check, routes string
		want          NodeCheck
	}{
		{"{port: 6379}", "", NodeCheck{Port: 6379}},
		{"{port: '${PORT:-81}', path: '/up?deep=1'}", "", NodeCheck{Port: 81, Path: "/up?deep=1"}},
		{"{}", checkedRoute, NodeCheck{Port: 80}},
		{"{path: /}", checkedRoute, NodeCheck{Port: 80, Path: "/", Host: "shop.test", BehindTLS: true}},
		{"{path: /}", checkedRoute + "{domain: b.test, service: web, port: 80}", NodeCheck{Port: 80, Path: "/", Host: "shop.test", BehindTLS: true}},
		{"{path: /, port: 81}", checkedRoute + admin, NodeCheck{Port: 81, Path: "/", Host: "admin.test", HTTPS: true}},
		{"{path: /, port: 90}", admin, NodeCheck{Port: 90, Path: "/", Host: "admin.test"}},
		{"{path: /}", "{domain: '*.shop.test', service: web, port: 80, tls: 'off'}", NodeCheck{Port: 80, Path: "/", Host: "healthcheck.shop.test"}},
		{"{path: /}", wildcardRoute + checkedRoute,
			NodeCheck{Port: 80, Path: "/", Host: "shop.test", WildcardHost: "healthcheck.shop.test"}},
		{"{path: /, host: status.test, scheme: https}", wildcardRoute + checkedRoute,
			NodeCheck{Port: 80, Path: "/", Host: "status.test", HTTPS: true}},
		{"{path: /, scheme: http}", admin, NodeCheck{Port: 81, Path: "/", Host: "admin.test"}},
		{"{path: /, port: 443, scheme: https}", "", NodeCheck{Port: 443, Path: "/", HTTPS: true}},
		{"{path: /}", "{listen: 8000/tcp, service: web, port: 80}", NodeCheck{Port: 80, Path: "/"}},
		{"{path: /}", checkedRoute + "{listen: 90/tcp, service: web, port: 90}", NodeCheck{Port: 80, Path: "/", Host: "shop.test", BehindTLS: true}},
		{"{port: 1, timeout: 2s}\n    healthcheck: {test: check, interval: 500ms, timeout: 9s, retries: 7, start_period: 1h}", "",
			NodeCheck{Port: 1, Interval: time.Second, Timeout: 2 * time.Second, Retries: 7, StartPeriod: time.Hour}},
		{"{port: 1, interval: 2s, timeout: 1s, retries: 5, start_period: 1m, start_interval: 1s}", "",
			NodeCheck{Port: 1, Interval: 2 * time.Second, Timeout: time.Second, Retries: 5, StartPeriod: time.Minute}},
	} {
		d, err := compileNodeCheck(test.check, test.routes, Options{})
		if err != nil {
			t.Fatalf("%s: %v", test.check, err)
		}
		if test.want.Retries == 0 {
			test.want.Interval, test.want.Timeout, test.want.Retries = 30*time.Second, 30*time.Second, 3
		}
		if got := *d.Services[0].Container.NodeCheck; got != test.want {
			t.Errorf("%s with the routes %s: got %+v, want %+v", test.check, test.routes, got, test.want)
		}
	}
}

func TestInvalidNodeCheck(t *testing.T) {
	for check, want := range map[string]string{
		"/healthz":                        "must be a mapping",
		"":                                "must be a mapping",
		"{path: /}":                       "needs a port",
		"{port: 0}":                       "port: must be a number",
		"{port: 65536}":                   "port: must be a number",
		"{port: [80]}":                    "port: must be a number",
		"{port: 80, retries: -1}":         "retries: must be a number",
		"{port: 80, interval: 10ms}":      "at least 1s",
		"{port: 80, timeout: 5}":          "timeout: must be a duration",
		"{port: 80, timeout: -5s}":        "timeout: must be a duration",
		"{port: 80, host: a.test}":        "host: needs a path",
		"{port: 80, path: /, host: 1}":    "must be a host name",
		"{port: 80, path: /, host: a b}":  "must be a host name",
		"{port: 80, path: /, scheme: h2}": "must be http or https",
		"{port: 80, test: curl}":          "unknown field",
		"{port: 80, path: healthz}":       "must be a URL path",
		"{port: 80, path: 'http://a/'}":   "must be a URL path",
		"{port: 80, path: /%zz}":          "must be a URL path",
		`{port: 80, path: "/\r\nA: b"}`:   "must be a URL path",
		`{port: 80, path: "/ HTTP/1.0"}`:  "must be a URL path",
	} {
		_, err := compileNodeCheck(check, checkedRoute+"{domain: b.test, service: web, port: 81}", Options{})
		wantProblem(t, err, "compose.yaml:4", want)
	}
}

// TestWildcardCheckKeepsItsHash guards the hash of 0.7.0, which used only the first route.
func TestWildcardCheckKeepsItsHash(t *testing.T) {
	var hashes []string
	for _, routes := range []string{wildcardRoute, wildcardRoute + checkedRoute} {
		d, err := compileNodeCheck("{path: /}", routes, Options{})
		if err != nil {
			t.Fatal(err)
		}
		hashes = append(hashes, d.Services[0].SpecHash)
	}
	if hashes[0] != hashes[1] {
		t.Error("the second route changes the spec hash")
	}
}

func TestOnlyCheckDiffers(t *testing.T) {
	const (
		plain   = "image: web"
		command = "image: web, healthcheck: {test: check}"
		checked = "image: web, x-jaco-healthcheck: {port: 80}"
	)
	for _, test := range []struct {
		old, new string
		want     ChangeKind
	}{
		{plain, checked, UpdatedPolicy},
		{command, checked, UpdatedPolicy},
		{checked, "image: web, x-jaco-healthcheck: {port: 80, path: /}", UpdatedPolicy},
		{checked, command, Replaced},
		{plain, command, Replaced},
		{plain, checked + ", user: app", Replaced},
		{plain, "image: next, x-jaco-healthcheck: {port: 80}", Replaced},
	} {
		var revisions []*Deployment
		for _, service := range []string{test.old, test.new} {
			d, err := compose("services: {web: {" + service + "}}")
			if err != nil {
				t.Fatal(err)
			}
			revisions = append(revisions, d)
		}
		if got := Diff(revisions[0], revisions[1]); len(got) != 1 || got[0].Kind != test.want {
			t.Errorf("from {%s} to {%s}: got %+v, want %s", test.old, test.new, got, test.want)
		}
	}
}

func TestDisableInheritedNodeCheck(t *testing.T) {
	const file = `services:
  web: {image: web, x-jaco-healthcheck: {port: 80}}
  worker:
    extends: {service: web}
    healthcheck: {disable: true}
`
	d, err := compose(file)
	if err != nil || len(d.Ignored) != 1 || !d.Ignored[0].Warning {
		t.Fatalf("got %+v and %v, want one warning", d, err)
	}
	d, err = compose(file + "    " + strings.Split(d.Ignored[0].Message, "`")[1])
	if err != nil || len(d.Ignored) > 0 {
		t.Fatalf("the warning's line gives %+v and %v", d, err)
	}
	if d.Service("worker").Container.NodeCheck != nil || d.Service("web").Container.NodeCheck == nil {
		t.Error("the warning's line must turn off only the worker's check")
	}
}
