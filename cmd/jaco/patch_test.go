package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/scheduler/preview"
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
func newPatchTeam(t *testing.T, l patchLayout) *team {
	t.Helper()
	m := newTeam(t, "# who may approve\n"+teamRules(1), l.environments...)
	files := map[string]string{}
	for name, text := range l.files {
		files["deployments/shop/"+name] = text
	}
	m.commit(t, m.keys["alice"], files)
	m.push()
	return m
}

// streams runs jaco, and returns its standard output, and its standard error with the error.
func (m *team) streams(line string) (stdout, stderr string) {
	m.t.Helper()
	m.run("", "version") // sets the environment and the directory
	var out, notes strings.Builder
	root := newRoot()
	root.SetArgs(strings.Fields("--socket " + m.socket + " " + line))
	root.SetOut(&out)
	root.SetErr(&notes)
	if err := root.ExecuteContext(m.t.Context()); err != nil {
		notes.WriteString("error: " + err.Error())
	}
	return out.String(), notes.String()
}

// applyPatch applies the output of a command with git, and returns the patch and the notes.
func (m *team) applyPatch(line string) (patch, notes string) {
	m.t.Helper()
	before := m.sh("git status --porcelain && git diff")
	patch, notes = m.streams(line)
	if !strings.HasPrefix(patch, "diff --git ") || m.sh("git status --porcelain && git diff") != before {
		m.t.Fatalf("jaco %s printed no patch, or changed the clone:\n%s\n%s", line, patch, notes)
	}
	m.t.Logf("$ jaco %s\n%s%s", line, patch, notes)
	file := filepath.Join(m.t.TempDir(), "patch")
	check(m.t, os.WriteFile(file, []byte(patch), 0o600))
	m.sh("git apply " + file)
	return patch, notes
}

func (m *team) wantNoPatch(line string, parts ...string) {
	m.t.Helper()
	patch, notes := m.streams(line)
	if patch != "" {
		m.t.Errorf("jaco %s printed:\n%s", line, patch)
	}
	m.t.Logf("$ jaco %s\n%s", line, notes)
	wantParts(m.t, notes, append(parts, "error: ")...)
}

func (m *team) offlinePlan(flags string) (plan preview.Plan) {
	m.t.Helper()
	out, _ := m.streams("status plan --offline -o json " + flags)
	check(m.t, json.Unmarshal([]byte(out), &plan))
	return plan
}

// wantCleanPlan checks that nothing is refused or held in any environment.
func (m *team) wantCleanPlan() {
	m.t.Helper()
	out, notes := m.streams("status plan --offline")
	wantParts(m.t, out+notes, "!error: ", "!would be held", "!--patch")
}

// runPrinted runs the printed git commands that start with the given text.
func (m *team) runPrinted(notes, start string) {
	m.t.Helper()
	_, rest, found := strings.Cut(notes, "\n  "+start)
	if !found {
		m.t.Fatalf("no command %q in:\n%s", start, notes)
	}
	line, _, _ := strings.Cut(rest, "\n")
	m.sh("git branch -q -u origin/main && " + start + line)
	m.sync()
}

const renameVolume = `sed -i 's/"data:/"orders:/; s/^  data:/  orders:/' `

func TestPatchContinuesWithRenamedVolume(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			m.sh(renameVolume + "$(find deployments -name 'compose*.yaml')")
			wantParts(t, m.run("", "status plan --offline"), "would be held", "jaco status plan --offline --patch")
			patch, _ := m.applyPatch("status plan --offline --patch")
			m.wantCleanPlan()
			wantParts(t, patch, "x-jaco-from: shop/data", "!none", "!\n-  #", "!\n-\n", "!\n-    image")
			switch name {
			case "imported":
				wantParts(t, patch, "+  orders: {labels: {a: b}} # keep", "shop/compose.yaml")
			case "environments":
				wantParts(t, patch, "env/prod/override.yaml", "env/staging/compose.yaml", "!shop/compose.yaml")
			}
			m.wantNoPatch("status plan --offline --patch")
		})
	}
}

func TestPatchChangesOneEnvironment(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["environments"])
	m.sh(renameVolume + "$(find deployments -name 'compose*.yaml')")
	staging := m.run("", "status plan --config shop@staging")
	m.applyPatch("status plan --offline --environment prod --patch")
	if len(m.offlinePlan("--environment prod").DataWaits) > 0 || m.run("", "status plan --config shop@staging") != staging {
		t.Error("want prod fixed, and staging unchanged")
	}
}

// The user removes the name that an import has written, so the volume would start empty.
func TestPatchEditsTheOverlayThatWins(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["imported"])
	m.as("root").edit("trust.yaml", `s/^version: 1/version: 2\nallow: [{deployment: shop, privileges: ["volume:shop_data"]}]/`)
	m.as("alice").edit("deployments/shop/compose.jaco.yaml", "s/labels: {a: b}/name: shop_data, external: true/")
	m.sh("sed -i 's/name: shop_data, external: true//' deployments/shop/compose.jaco.yaml")
	patch, _ := m.applyPatch("status plan --offline --patch")
	wantParts(t, patch, "+  data: !override {name: shop_data} # keep", "!shop/compose.yaml")
	m.wantCleanPlan()
}

func TestPatchStartsEmptyOnlyOnRequest(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			m.sh(renameVolume + "$(find deployments -name 'compose*.yaml')")
			m.wantNoPatch("status plan --offline --patch --choose 1,2", "same problem")
			m.wantNoPatch("status plan --offline --patch --choose 9", "no remedy has the number 9")
			patch, notes := m.applyPatch("status plan --offline --patch --choose 2")
			wantParts(t, patch+notes, "x-jaco-from: none", "--choose 2 | git apply")
			m.wantCleanPlan()
		})
	}
}

func TestPatchAsksWhichDataBelongsToAVolume(t *testing.T) {
	two := "services:\n  db: {image: db:1, volumes: ['one:/a', 'two:/b']}\nvolumes:\n  one:\n  two:\n"
	m := newPatchTeam(t, patchLayout{files: map[string]string{"compose.yaml": two}})
	check(t, os.WriteFile(filepath.Join(m.Dir, "deployments/shop/compose.yaml"), []byte(patchShop), 0o600))
	m.wantNoPatch("status plan --offline --patch", "  1. To continue", "  2. To continue", "  3. To start empty", "--patch --choose NUMBER", "!the default")
	m.applyPatch("status plan --offline --patch --choose 2,4,5") // both earlier paths lose their mounts
	m.wantCleanPlan()
}

func TestPatchLeavesDataOnlyOnRequest(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			m.sh("sed -i 's|postgresql/data|postgresql|' deployments/shop/" + strings.Replace(l.edited, ".jaco", "", 1))
			m.wantNoPatch("status plan --offline --patch", "at /var/lib/postgresql instead of")
			patch, _ := m.applyPatch("status plan --offline --patch --choose 1")
			wantParts(t, patch, "x-jaco-leave-data")
			m.wantCleanPlan()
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
		m := newTeam(t, teamRules(1)+oneCluster+"allow:\n  - {deployment: shop, privileges: ['"+privilege+"']}\n", "prod", "staging")
		m.sh("git rm -rq deployments/shop/env/staging")
		m.commit(t, m.keys["alice"], map[string]string{"deployments/shop/compose.yaml": compose})
		m.push()
		m.sh("cp -r deployments/shop/env/prod deployments/shop/env/staging")
		out, notes := m.streams("status plan --offline")
		wantParts(t, out+notes, "shop@prod/db keeps its data in", "!can grant it")
		patch, _ := m.applyPatch("status plan --offline --patch")
		wantParts(t, patch, "env/staging/override.yaml", "!trust.yaml", "!shop/compose.yaml")
		m.wantCleanPlan()
	}
}

func TestPatchGrantsMissingPrivileges(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			file := "deployments/shop/" + l.edited
			m.sh(`sed -i 's/^    image: .*/&\n    pid: host/' ` + file + ` && (grep -q pid: ` + file + ` || echo 'services: {db: {pid: host}}' >> ` + file + `)`)
			wantParts(t, m.run("", "status plan --offline"), "needs the privilege pid:host", "jaco status plan --offline --patch")
			patch, notes := m.applyPatch("status plan --offline --patch")
			entry := map[bool]string{false: "shop", true: "shop, environments: [staging]"}[l.environments != nil]
			wantParts(t, patch, "+version: 2", "+  - {deployment: "+entry+`, privileges: ["pid:host"]}`, "!a/deployments/", "!prod]")
			wantParts(t, notes, "weakens isolation", "needs its own commit")
			m.as("root").runPrinted(notes, "git add trust.yaml")
			m.wantWaiting()
			wantParts(t, m.sh("git status --porcelain"), file)
			m.wantCleanPlan()
		})
	}
}

func TestPatchCoversOnlyTheUsersWork(t *testing.T) {
	m := newTeam(t, teamRules(1))
	folder := func(name, field string) map[string]string {
		return map[string]string{"deployments/" + name + "/compose.yaml": "services: {web: {image: web:1, " + field + "}}\n"}
	}
	m.commit(t, m.keys["alice"], folder("theirs", "privileged: true"))
	m.sh("git config commit.gpgsign false")
	m.commit(t, nil, folder("guest", "pid: host"))
	m.commit(t, m.keys["bob"], folder("pushed", "ipc: host"))
	m.push()
	m.commit(t, nil, folder("local", "uts: host"))
	m.commit(t, nil, folder("guest", "pid: host, cap_add: [NET_ADMIN]"))
	m.as("bob")
	patch, notes := m.applyPatch("status plan --offline --patch")
	wantParts(t, patch, "ipc:host", "uts:host", "cap:NET_ADMIN", "!privileged", "!pid:host")
	wantParts(t, notes, "leaves out the privilege pid:host for guest", "leaves out the privilege privileged for theirs")

	command := regexp.MustCompile(`jaco (status plan deployments/theirs .*)`).FindStringSubmatch(notes)
	if command == nil {
		t.Fatalf("no command for theirs in:\n%s", notes)
	}
	patch, _ = m.applyPatch(command[1])
	wantParts(t, patch, "privileged", "!pid:host")
}

func TestPatchRaisesForgottenVersion(t *testing.T) {
	for name, l := range patchLayouts {
		t.Run(name, func(t *testing.T) {
			m := newPatchTeam(t, l)
			if name == "plain" { // only a key changes
				m.sh("mkdir keys")
				check(t, os.WriteFile(filepath.Join(m.Dir, "keys/erin.pub"), []byte(m.keys["erin"].Public), 0o600))
			} else {
				m.sh("sed -i 's/bob, carol/bob, erin/' trust.yaml")
			}
			wantParts(t, m.run("", "status plan --offline"), "must increase the version", "--patch")
			patch, notes := m.applyPatch("status plan --offline --patch")
			wantParts(t, patch, "-version: 1\n+version: 2\n root:")
			m.wantCleanPlan()
			m.as("root").runPrinted(notes, "git add trust.yaml")
			m.wantWaiting()
		})
	}
}

func TestPatchForAFleetInASubdirectory(t *testing.T) {
	m := newPatchTeam(t, patchLayouts["plain"])
	m.sh("mkdir 'my fleet' && git mv trust.yaml deployments 'my fleet' && git commit -qm Move && " + renameVolume + "'my fleet'/deployments/shop/compose.yaml")
	check(t, os.Symlink(filepath.Join(m.Dir, "my fleet"), filepath.Join(m.git.Dir, "fleet")))
	_, notes := m.applyPatch("status plan --offline --patch " + filepath.Join(m.git.Dir, "fleet"))
	wantParts(t, notes, "| git -C ")
	wantParts(t, string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(m.Dir, "my fleet/deployments/shop/compose.yaml")))), "x-jaco-from: shop/data")
}
