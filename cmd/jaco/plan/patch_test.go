package plan_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const patchShop = `# The shop
services:
  db:
    image: postgres:17   # do not upgrade
    volumes: ["data:/var/lib/postgresql/data"]

volumes:
  # the orders
  data:
`

// patchLayout is a way to arrange the files of the deployment shop.
type patchLayout struct {
	environments []string
	files        map[string]string // below deployments/shop
	// edited is the file in which the user's change takes effect.
	edited string
}

var patchLayouts = map[string]patchLayout{
	"plain": {files: map[string]string{"compose.yaml": patchShop}, edited: "compose.yaml"},
	"imported": {edited: "compose.jaco.yaml", files: map[string]string{
		"compose.yaml": patchShop, "jaco.yaml": "files: [compose.yaml, compose.jaco.yaml]\n",
		"compose.jaco.yaml": "# Written by the import\nvolumes:\n  data: !override {labels: {a: b}} # keep\n",
	}},
	"environments": {environments: []string{"prod", "staging"}, edited: "env/staging/compose.yaml", files: map[string]string{
		"compose.yaml": patchShop, "env/staging/compose.yaml": patchShop,
	}},
}

// newPatchTeam pushes the deployment shop in a layout.
func newPatchTeam(t *testing.T, l patchLayout) *clitest.Team {
	t.Helper()
	m := clitest.NewTeam(t, "# who may approve\n"+clitest.TeamRules(1), l.environments...)
	files := map[string]string{}
	for name, text := range l.files {
		files["deployments/shop/"+name] = text
	}
	m.Commit(t, m.Keys["alice"], files)
	m.Push()
	return m
}

// wantCleanPlan checks that nothing is refused or held in any environment.
func wantCleanPlan(m *clitest.Team) {
	m.T.Helper()
	out, notes := m.Streams("status plan --offline")
	wantParts(m.T, out+notes, "!error: ", "!would be held", "!--patch")
}

const renameVolume = `sed -i 's/"data:/"orders:/; s/^  data:/  orders:/' `

func TestPatchContinuesWithRenamedVolume(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			m.Sh(renameVolume + "$(find deployments -name 'compose*.yaml')")
			wantParts(t, m.Run("", "status plan --offline"), "would be held", "jaco status plan --offline --patch")
			patch, _ := m.ApplyPatch("status plan --offline --patch")
			wantCleanPlan(m)
			wantParts(t, patch, "x-jaco-from: shop/data", "!none", "!\n-  #", "!\n-\n", "!\n-    image")
			switch name {
			case "imported":
				wantParts(t, patch, "+  orders: {labels: {a: b}} # keep", "shop/compose.yaml")
			case "environments":
				wantParts(t, patch, "env/prod/override.yaml", "env/staging/compose.yaml", "!shop/compose.yaml")
			}
			m.WantNoPatch("status plan --offline --patch")
		})
	}
}

func TestPatchChangesOneEnvironment(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["environments"])
	m.Sh(renameVolume + "$(find deployments -name 'compose*.yaml')")
	staging := m.Run("", "status plan --config shop@staging")
	m.ApplyPatch("status plan --offline --environment prod --patch")
	if len(m.OfflinePlan("--environment prod").DataWaits) > 0 || m.Run("", "status plan --config shop@staging") != staging {
		t.Error("want prod fixed, and staging unchanged")
	}
}

// The user removes the name that an import has written, so the volume would start empty.
func TestPatchEditsTheOverlayThatWins(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["imported"])
	m.As("root").Edit("trust.yaml", `s/^version: 1/version: 2\nallow: [{deployment: shop, privileges: ["volume:shop_data"]}]/`)
	m.As("alice").Edit("deployments/shop/compose.jaco.yaml", "s/labels: {a: b}/name: shop_data, external: true/")
	m.Sh("sed -i 's/name: shop_data, external: true//' deployments/shop/compose.jaco.yaml")
	patch, _ := m.ApplyPatch("status plan --offline --patch")
	wantParts(t, patch, "+  data: !override {name: shop_data} # keep", "!shop/compose.yaml")
	wantCleanPlan(m)
}

func TestPatchStartsEmptyOnlyOnRequest(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			m.Sh(renameVolume + "$(find deployments -name 'compose*.yaml')")
			m.WantNoPatch("status plan --offline --patch --choose 1,2", "same problem")
			m.WantNoPatch("status plan --offline --patch --choose 9", "no remedy has the number 9")
			patch, notes := m.ApplyPatch("status plan --offline --patch --choose 2")
			wantParts(t, patch+notes, "x-jaco-from: none", "--choose 2 | git apply")
			wantCleanPlan(m)
		})
	}
}

func TestPatchAsksWhichDataBelongsToAVolume(t *testing.T) {
	two := "services:\n  db: {image: db:1, volumes: ['one:/a', 'two:/b']}\nvolumes:\n  one:\n  two:\n"
	m := newPatchTeam(t, patchLayout{files: map[string]string{"compose.yaml": two}})
	check(t, os.WriteFile(filepath.Join(m.Dir, "deployments/shop/compose.yaml"), []byte(patchShop), 0o600))
	m.WantNoPatch("status plan --offline --patch", "  1. To continue", "  2. To continue", "  3. To start empty", "--patch --choose NUMBER", "!the default")
	m.ApplyPatch("status plan --offline --patch --choose 2,4,5") // both earlier paths lose their mounts
	wantCleanPlan(m)
}

func TestPatchLeavesDataOnlyOnRequest(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			m.Sh("sed -i 's|postgresql/data|postgresql|' deployments/shop/" + strings.Replace(l.edited, ".jaco", "", 1))
			m.WantNoPatch("status plan --offline --patch", "at /var/lib/postgresql instead of")
			patch, _ := m.ApplyPatch("status plan --offline --patch --choose 1")
			wantParts(t, patch, "x-jaco-leave-data")
			wantCleanPlan(m)
		})
	}
}

// TestPatchGivesStagingItsOwnVolume adds staging to an imported database.
func TestPatchGivesStagingItsOwnVolume(t *testing.T) {
	const oneCluster = "clusters: {main: {id: 0123456789abcdef, environments: [prod, staging]}}\n"
	const db = "services:\n  db:\n    image: postgres:17\n    volumes: [\"%s:/data\"]\n"
	for privilege, compose := range map[string]string{
		"bind:/srv/shop":   fmt.Sprintf(db, "/srv/shop"),
		"volume:shop_data": fmt.Sprintf(db, "data") + "volumes:\n  data: {external: true, name: shop_data}\n",
	} {
		m := clitest.NewTeam(t, clitest.TeamRules(1)+oneCluster+"allow:\n  - {deployment: shop, privileges: ['"+privilege+"']}\n", "prod", "staging")
		m.Sh("git rm -rq deployments/shop/env/staging")
		m.Commit(t, m.Keys["alice"], map[string]string{"deployments/shop/compose.yaml": compose})
		m.Push()
		m.Sh("cp -r deployments/shop/env/prod deployments/shop/env/staging")
		out, notes := m.Streams("status plan --offline")
		wantParts(t, out+notes, "shop@prod/db keeps its data in", "!can grant it")
		patch, _ := m.ApplyPatch("status plan --offline --patch")
		wantParts(t, patch, "env/staging/override.yaml", "!trust.yaml", "!shop/compose.yaml")
		wantCleanPlan(m)
	}
}

// TestPatchGrantsPrivilegesBesideAConflict adds the stacks of two hosts, which both back up /srv.
func TestPatchGrantsPrivilegesBesideAConflict(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	const backup = `volumes: ["/srv:/userdata/srv"]`
	for name, setting := range map[string]string{"clock": "cap_add: [SYS_TIME]", "backup-a": backup, "backup-b": backup} {
		m.Sh("cd deployments && mkdir " + name + ` && echo 'services: {tool: {image: "tool:1", ` + setting + "}}' > " + name + "/compose.yaml")
	}
	wantParts(t, m.Run("", "status plan --offline"), "needs the privilege cap:SYS_TIME", "Conflict: backup-b: ")
	patch, notes := m.ApplyPatch("status plan --offline --patch")
	wantParts(t, patch, "cap:SYS_TIME", "backup-a", "!backup-b")
	wantParts(t, notes, "  1. ", "Run: jaco status plan --offline --patch --choose NUMBER")
	m.As("root").PushPolicy()
	m.WantNoPatch("status plan --offline --patch", "choose a remedy")
	m.ApplyPatch("status plan --offline --patch --choose 1")
	wantCleanPlan(m)
}

func TestPatchGrantsMissingPrivileges(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			file := "deployments/shop/" + l.edited
			m.Sh(`sed -i 's/^    image: .*/&\n    pid: host/' ` + file + ` && (grep -q pid: ` + file + ` || echo 'services: {db: {pid: host}}' >> ` + file + `)`)
			wantParts(t, m.Run("", "status plan --offline"), "needs the privilege pid:host", "jaco status plan --offline --patch")
			patch, notes := m.ApplyPatch("status plan --offline --patch")
			entry := map[bool]string{false: "shop", true: "shop, environments: [staging]"}[l.environments != nil]
			wantParts(t, patch, "+version: 2", "+  - {deployment: "+entry+`, privileges: ["pid:host"]}`, "!a/deployments/", "!prod]")
			wantParts(t, notes, "weakens isolation", "jaco audit review . --sign")
			m.Serve()
			clitest.WantOnce(t, m.As("root").SignPrinted(notes), "[y/N]")
			m.WantClean()
			wantParts(t, m.Sh("git show origin/main~1:trust.yaml"), "pid:host")
			m.WantWaiting(map[bool]string{false: "shop", true: "shop--staging"}[l.environments != nil])
			wantParts(t, m.Run("", "status plan --offline --base HEAD~1"), "host_pid: true", "!Refused", "!error: ")
		})
	}
}

func TestPatchCoversOnlyTheUsersWork(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	folder := func(name, field string) map[string]string {
		return map[string]string{"deployments/" + name + "/compose.yaml": "services: {web: {image: web:1, " + field + "}}\n"}
	}
	m.Commit(t, m.Keys["alice"], folder("theirs", "privileged: true"))
	m.Sh("git config commit.gpgsign false")
	m.Commit(t, nil, folder("guest", "pid: host"))
	m.Commit(t, m.Keys["bob"], folder("pushed", "ipc: host"))
	m.Push()
	m.Commit(t, nil, folder("local", "uts: host"))
	m.Commit(t, nil, folder("guest", "pid: host, cap_add: [NET_ADMIN]"))
	m.As("bob")
	patch, notes := m.ApplyPatch("status plan --offline --patch")
	wantParts(t, patch, "ipc:host", "uts:host", "cap:NET_ADMIN", "!privileged", "!pid:host")
	wantParts(t, notes, "leaves out the privilege pid:host for guest", "leaves out the privilege privileged for theirs")

	command := regexp.MustCompile(`jaco (status plan deployments/theirs .*)`).FindStringSubmatch(notes)
	if command == nil {
		t.Fatalf("no command for theirs in:\n%s", notes)
	}
	patch, _ = m.ApplyPatch(command[1])
	wantParts(t, patch, "privileged", "!pid:host")
}

func TestPatchRaisesForgottenVersion(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			if name == "plain" { // only a key changes
				m.Sh("mkdir keys")
				check(t, os.WriteFile(filepath.Join(m.Dir, "keys/erin.pub"), []byte(m.Keys["erin"].Public), 0o600))
			} else {
				m.Sh("sed -i 's/bob, carol/bob, erin/' trust.yaml")
			}
			wantParts(t, m.Run("", "status plan --offline"), "must increase the version", "--patch")
			patch, notes := m.ApplyPatch("status plan --offline --patch")
			wantParts(t, patch, "-version: 1\n+version: 2\n root:")
			wantCleanPlan(m)
			m.Serve()
			m.As("root").SignPrinted(notes)
			m.WantWaiting()
		})
	}
}

func TestPatchForAFleetInASubdirectory(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	m.Sh("mkdir 'my fleet' && git mv trust.yaml deployments 'my fleet' && git commit -qm Move && " + renameVolume + "'my fleet'/deployments/shop/compose.yaml")
	check(t, os.Symlink(filepath.Join(m.Dir, "my fleet"), filepath.Join(m.GitHome.Dir, "fleet")))
	_, notes := m.ApplyPatch("status plan --offline --patch " + filepath.Join(m.GitHome.Dir, "fleet"))
	wantParts(t, notes, "| git -C ")
	wantParts(t, string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(m.Dir, "my fleet/deployments/shop/compose.yaml")))), "x-jaco-from: shop/data")
}
