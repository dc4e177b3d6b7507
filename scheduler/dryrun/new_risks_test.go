package dryrun

import (
	"strings"
	"testing"
)

func TestPlanWarnsAboutNewRisks(t *testing.T) {
	const (
		compose = "deployments/wiki/compose.yaml"
		prod    = "deployments/wiki/env/prod/jaco.yaml"
		staging = "deployments/wiki/env/staging/jaco.yaml"
		amber   = "deployments/wiki/env/amber/jaco.yaml"
		guest   = "preview: {reach: []}\n"
		allow   = ", allow: [192.0.2.0/24]"
		admin   = "wiki.test, path: /admin" + allow
		job     = "jobs: {mail: {image: mail, triggers: {schedule: ['* * * * *']}}}\n"
		proxies = "ingress: {trusted_proxies: [10.0.0.0/8]}\n"
	)
	web := func(fields string) string { return "services: {web: {image: web, " + fields + "}}\n" }
	routes := func(domains ...string) string {
		return "routes: [{service: web, port: 80, domain: " + strings.Join(domains, "}, {service: web, port: 80, domain: ") + "}]\n"
	}
	base := fleet{
		"trust.yaml": strings.Replace(environmentTrust, "[staging, prod]", "[prod, staging, amber]", 1),
		compose:      web(""), prod: "{}", staging: "{}", amber: guest,
		"deployments/blog/compose.yaml": web(""), "deployments/blog/env/prod/jaco.yaml": "{}",
	}
	clash := fleet{amber: guest + routes("amber.test"), "deployments/blog/env/amber/jaco.yaml": guest + routes("amber.test")}
	const override = "deployments/wiki/env/amber/compose.override.yaml"
	const withOverride = "files: [compose.yaml, compose.override.yaml]\n"
	limited := fleet{amber: guest + withOverride, override: "services: {web: {mem_limit: 512m}}"}
	worker := func(fields string) string {
		return "services: {web: {image: web}, worker: {image: worker, " + fields + "}}\n"
	}
	threeWorkers := worker("mem_limit: 1g, deploy: {replicas: 3}")
	for name, test := range map[string]struct {
		before, change fleet
		want           string // in the only warning, or "" for none
	}{
		"new job":            {nil, fleet{compose: web("") + job}, "job mail also runs in wiki@amber, wiki@staging\n"},
		"new job, one off":   {fleet{staging: "schedules: false"}, fleet{compose: web("") + job}, "job mail also runs in wiki@amber\n"},
		"unlimited service":  {limited, fleet{compose: worker("")}, "worker has no memory limit in wiki@amber\nGive the service `mem_limit: 512m`"},
		"limited service":    {limited, fleet{compose: worker(""), override: "services: {web: {mem_limit: 512m}, worker: {mem_limit: 512m}}"}, ""},
		"replicated service": {limited, fleet{compose: threeWorkers}, "worker runs 3 replicas in wiki@amber\nAdd `{name: worker, replicas: 1}`"},
		"single replica":     {limited, fleet{compose: threeWorkers, amber: guest + withOverride + "services: [{name: worker, replicas: 1}]"}, ""},
		"old job":            {fleet{compose: web("") + job}, fleet{compose: web("init: true") + job}, ""},
		"wide reach":         {fleet{amber: "preview: true"}, fleet{compose: web("init: true")}, "your LAN from wiki@amber\n"},
		"reach of another":   {fleet{amber: "preview: true"}, fleet{prod: routes("wiki.test")}, ""},
		"known domain":       {fleet{prod: routes("www.wiki.test", admin)}, fleet{compose: web("init: true")}, ""},
		"only in production": {fleet{staging: routes("s.test")}, fleet{prod: routes(admin)}, "of wiki@prod protects, in wiki@staging\n"},
		"also in staging":    {nil, fleet{prod: routes(admin), staging: routes("s.wiki.test", "s."+admin)}, ""},
		"trusted pool":       {nil, fleet{"cluster.yaml": proxies}, "trusted_proxies has 10.0.0.0/8"},
		"known proxies":      {fleet{"cluster.yaml": proxies}, fleet{"cluster.yaml": proxies + "# edited"}, ""},
		"trusted proxy":      {nil, fleet{"cluster.yaml": "ingress: {trusted_proxies: [10.0.0.1]}"}, ""},
		"clash":              {nil, clash, "its domain: amber.test (blog@amber, wiki@amber)\n"},
		"clash of others":    {clash, fleet{prod: routes("wiki.test")}, ""},
		"wildcard":           {fleet{prod: routes("'*.wiki.test', tls: 'off'")}, fleet{amber: guest + routes("a.wiki.test")}, "a.wiki.test (wiki@amber, wiki@prod)"},
	} {
		p := planEnvironments(t, base.with(test.before), test.change, "prod", "staging", "amber")
		got := strings.Join(p.Warnings, "\n")
		if len(p.Refused) > 0 || len(p.Warnings) != min(len(test.want), 1) || !strings.Contains(got, test.want) {
			t.Errorf("%s: want %q, got the warnings %q and the refusals %+v", name, test.want, got, p.Refused)
		}
	}
}
