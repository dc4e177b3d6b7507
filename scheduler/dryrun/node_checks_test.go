package dryrun

import (
	"strings"
	"testing"
)

func TestPlanSuggestsNodeCheckOnce(t *testing.T) {
	const compose = "deployments/wiki/compose.yaml"
	base := fleet{"trust.yaml": environmentTrust, compose: "services: {web: {image: web}}", "deployments/wiki/env/prod/jaco.yaml": "{}"}
	warnings := func(before, change fleet) string {
		p := planEnvironments(t, before, change, "prod", "staging")
		if len(p.Refused) > 0 {
			t.Fatalf("%v is refused: %+v", change, p.Refused)
		}
		return strings.Join(p.Warnings, "\n")
	}
	for check, want := range map[string]string{
		`test: "wget -q -O /dev/null http://127.0.0.1/", interval: 5s`:             "{path: /, port: 80, interval: 5s}",
		`test: "wget --no-verbose --tries=1 --spider localhost:3000/up || exit 1"`: "{path: /up, port: 3000}",
		`test: "wget -qO- http://localhost:81 >/dev/null 2>&1", retries: 5`:        "{path: /, port: 81, retries: 5}",
		`test: [CMD, curl, -fsS, "http://localhost/a.php"], start_period: 40s`:     "{path: /a.php, port: 80, start_period: 40s}",
		`test: "curl -s http://localhost:9200"`:                                    "",
		`test: "curl -f http://localhost/ | grep ok"`:                              "",
		`test: "curl -f -H 'Token: 1' http://localhost/"`:                          "",
		`test: "curl -f http://api/"`:                                              "",
		`test: "curl -f https://localhost/"`:                                       "",
	} {
		file := "services:\n  web:\n    image: web\n    healthcheck: {" + check + "}\n"
		got := warnings(base, fleet{compose: file})
		if want == "" {
			if got != "" {
				t.Errorf("%s: got the warning %q", check, got)
			}
			continue
		}
		line := "x-jaco-healthcheck: " + want
		if strings.Count(got, "`"+line+"`") != 1 {
			t.Errorf("%s: got %q, want %s", check, got, line)
		}
		if got := warnings(base, fleet{compose: file + "    " + line}); got != "" {
			t.Errorf("%s: the suggested line gives the warning %q", check, got)
		}
		later := fleet{compose: file + "    init: true", "deployments/wiki/env/staging/jaco.yaml": "{}"}
		if got := warnings(base.with(fleet{compose: file}), later); got != "" {
			t.Errorf("%s: a later change gives the warning %q", check, got)
		}
	}
}
