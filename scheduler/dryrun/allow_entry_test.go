package dryrun

import (
	"fmt"
	"strings"
	"testing"
)

// TestPrintedEntriesCanBePasted pastes each printed `allow` entry into trust.yaml, and checks that
// the plan then has no error and no note.
func TestPrintedEntriesCanBePasted(t *testing.T) {
	var mounts []string
	for i := range 40 {
		mounts = append(mounts, fmt.Sprintf(`"/srv/a long name/é%d:/m%d"`, i, i))
	}
	service := func(fields string) string { return `services: {web: {image: "web:1", ` + fields + "}}\n" }
	const routes = "routes:\n  - {domain: a.example.com, path: %[1]s, service: web, port: 80}\n  - {domain: b.example.com, path: %[1]s, service: web, port: 80}\n"
	trust := func(entry string) string {
		return strings.Replace(trust1, `"deployments/shop/**"`, `"deployments/**"`, 1) + "allow:\n  " + entry + "\n"
	}
	for _, test := range []struct{ name, granted, compose, overlay string }{
		{name: "2024", compose: service("pid: host")},
		{name: "null", compose: service("pid: host")},
		{name: "many", compose: service("volumes: [" + strings.Join(mounts, ", ") + "]")},
		{name: "more", granted: `"pid:host"`, compose: service("pid: host, cap_add: [sys_time]")},
		{name: "gateway", granted: `"pid:host"`, compose: service(`pid: host, extra_hosts: ["node:host-gateway"]`)},
		{name: "domains", compose: one, overlay: fmt.Sprintf(routes, "/api")},
	} {
		t.Run(test.name, func(t *testing.T) {
			messages := func(entry string) (all []string) {
				base := []string{"trust.yaml", trust(entry), "deployments/shop/compose.yaml", one, "deployments/shop/jaco.yaml", fmt.Sprintf(routes, "/")}
				folder := []string{"deployments/" + test.name + "/compose.yaml", test.compose, "deployments/" + test.name + "/jaco.yaml", test.overlay}
				plan := offline(t, fileTree(t, base...), fileTree(t, append(folder, base...)...), nil)
				for _, r := range plan.Refused {
					all = append(all, r.Message)
				}
				for _, d := range plan.Deployments {
					for _, n := range d.Ignored {
						all = append(all, n.Message)
					}
				}
				return all
			}
			entries := 0
			for _, message := range messages(fmt.Sprintf("- {deployment: %q, privileges: [%s]}", test.name, test.granted)) {
				if at := strings.Index(message, "- {deployment:"); at >= 0 {
					entries++
					if left := messages(message[at:]); len(left) > 0 {
						t.Errorf("after pasting %s: %q", message[at:], left)
					}
				}
			}
			if entries == 0 {
				t.Error("no entry was printed")
			}
		})
	}
}
