package plan_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

// riskyWeb has a writable folder from the repository in each syntax, and replicas with separate copies of a volume.
const riskyWeb = `  web:
    image: web:1
    deploy: {replicas: 2}
    volumes:
      - ./config:/a   # the settings
      - ./config:/b:rw,z
      - {type: bind, source: ./config, target: /c}
      - ./uploads:/uploads
`

var riskyShop = strings.Replace(patchShop, "services:\n", "services:\n"+riskyWeb, 1)

// addRisks is a script that writes the text in place of %s to the compose files of shop.
const addRisks = "cd deployments/shop && mkdir config && echo a > config/app.ini && " +
	"for f in $(find . -name compose.yaml); do cat > $f <<'END'\n%sEND\ndone"

func TestPatchAnswersRisks(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			m.Sh(strings.Replace(addRisks, "%s", riskyShop, 1))
			out, _ := m.Streams("status plan --offline")
			wantParts(t, out, "compose.yaml:7", ":ro", "x-jaco-leave-data", "x-jaco-shared", "plan --offline --patch")
			m.WantNoPatch("status plan --offline --patch", "7. To share files", "--choose")
			share := "7"
			if l.environments != nil {
				share = "7,15"
			}
			patch, _ := m.ApplyPatch("status plan --offline --patch --choose " + share)
			wantCleanPlan(m)
			wantParts(t, patch, "./config:/a:ro", "x-jaco-shared: true", "!leave-data")
			if name == "plain" {
				wantParts(t, patch, "# the settings", "./config:/b:ro,z", "target: /c, read_only: true")
			}
		})
	}
}

func TestOnePatchGrantsAndAcceptsRisks(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	m.Sh(strings.Replace(addRisks, "%s", strings.Replace(riskyShop, "web:1\n", "web:1\n    pid: host\n", 1), 1))
	patch, _ := m.ApplyPatch("status plan --offline --patch --choose 2 --choose 4 --choose 8")
	wantParts(t, patch, "pid:host", "x-jaco-leave-data: [/a, /b]", "read_only: true", "x-jaco-shared: false")
	m.As("root").Sh("git commit -qm Grant trust.yaml")
	wantCleanPlan(m)
}

// TestStatusPatchAnswersRisks pushes the risks without a plan. If they already run, :ro is not the default.
func TestStatusPatchAnswersRisks(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	node := serveReports(m)
	m.As("alice").Sh(strings.Replace(addRisks, "%s", riskyShop, 1) + "\ngit add . && git commit -qm Risks")
	m.Push()

	node.report("shop", status.AxisSynced)
	m.WantNoPatch("status shop --patch", "1. To forbid writes", "--choose")
	chosen, _ := m.Streams("status shop --patch --choose 1,3,5,7")

	node.report("shop", status.AxisInvalid)
	wantParts(t, m.Run("", "status shop"), "jaco status shop --patch")
	patch, notes := m.ApplyPatch("status shop --patch --choose 7")
	if patch != chosen {
		t.Errorf("the patch for the running revision is\n%s\nbut for the refused revision\n%s", chosen, patch)
	}
	node.report("", status.AxisSynced)
	m.SignPrinted(notes)
	wantParts(t, m.Run("", "status plan --offline --base HEAD~2"), "!is lost", "!own copy")
}

func TestPatchAnswersRouteRisks(t *testing.T) {
	const (
		site  = "  - {domain: a.test, service: web, port: 80}\n"
		admin = "  - {domain: a.test, path: /admin, service: web, port: 80, auth: {oidc: {groups: [ops]}}}\n"
		other = "  - domain: b.test # the old name\n    service: web\n    port: 80\n"
		label = "labels: [\"traefik.http.routers.w.rule=Host(`a.test`)\", traefik.http.routers.w.middlewares=m, " +
			"traefik.http.middlewares.m.ipallowlist.sourcerange=192.0.2.0/24]"
	)
	for name, test := range map[string]struct{ service, routes, protected, accepted string }{
		"domain":    {"", site + admin + other, "+    auth: {oidc: {groups: [ops]}}", "+    auth: none"},
		"port":      {"ports: ['${PORT:-81}:80', 22]", admin, "'127.0.0.1:${PORT:-81}:80', 22", "0.0.0.0:${PORT:-81}:80"},
		"long port": {"ports: [{target: 80}]", admin, "host_ip: 127.0.0.1", "host_ip: 0.0.0.0"},
		"variable":  {"ports: ['81:${PORT:-80}']", admin, "127.0.0.1:81:80", "0.0.0.0:81:80"},
		"label":     {label, site, "192.0.2.0/24", "auth: none"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, patchLayouts["plain"])
			for flags, want := range map[string]string{"": test.protected, "--choose 2": test.accepted} {
				check(t, m.Write(map[string]string{
					"deployments/blog/compose.yaml": "services:\n  web: {image: web, " + test.service + "}\n",
					"deployments/blog/jaco.yaml":    "routes:\n" + test.routes,
				}))
				out, _ := m.Streams("status plan --offline")
				wantParts(t, out, "refused", "plan --offline --patch")
				m.ApplyPatch("status plan --offline --patch " + flags)
				wantParts(t, strings.ReplaceAll(m.Sh("sed s/^/+/ deployments/blog/*"), `"`, ""), want)
				wantParts(t, m.Run("", "status plan --offline"), "!refused", "!error")
			}
		})
	}
}
