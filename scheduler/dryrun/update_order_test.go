package dryrun

import "testing"

func TestPlanShowsStopFirst(t *testing.T) {
	for lines, want := range map[string]struct{ offline, online bool }{
		"init: true": {},
		"volumes: [data:/data]\nvolumes: {data: {}}":                     {true, true},
		`ports: ["8080:80"]`:                                             {true, true},
		"deploy: {replicas: 3, resources: {reservations: {memory: 6g}}}": {false, true},
	} {
		file := func(tag string) string { return "services:\n  web:\n    image: web:" + tag + "\n    " + lines + "\n" }
		if got := offline(t, shopTree(t, file("1")), shopTree(t, file("2")), func(*Input) {}).Deployments[0].Services[0]; got.StopFirst != want.offline {
			t.Errorf("%s: offline: %+v", lines, got)
		}
		if got := newHistory(t, file("1")).push(file("2")).Deployments[0].Services[0]; got.StopFirst != want.online {
			t.Errorf("%s: %+v", lines, got)
		}
	}
}

// TestPlanIgnoresCanary checks that the simulated rollout, which has no traffic, causes no warning.
func TestPlanIgnoresCanary(t *testing.T) {
	file := func(tag string) string {
		return "services:\n  web: {image: 'web:" + tag + "', x-jaco-canary: 1h, deploy: {replicas: 3}}\n"
	}
	h := newHistory(t, file("1"))
	h.routes = "routes: [{domain: shop.example.com, service: web, port: 80}]\n"
	h.apply(file("1"))
	if p := h.push(file("2")); !p.Settled || len(p.Warnings) > 0 || len(p.Replicas) != 3 {
		t.Errorf("the plan has the warnings %q and the replicas %+v", p.Warnings, p.Replicas)
	}
}
