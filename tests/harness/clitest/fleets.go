package clitest

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// WantOnce checks that the text has each part exactly once.
func WantOnce(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if n := strings.Count(text, part); n != 1 {
			t.Errorf("want %q once, found it %d times in:\n%s", part, n, text)
		}
	}
}

// ProdImages is the file with production's image tags.
const ProdImages = "deployments/shop/env/prod/images.env"

// SetImages pushes production's images.env as a signer.
func (m *Team) SetImages(signer, text string) {
	m.T.Helper()
	m.Commit(m.T, m.Keys[signer], map[string]string{ProdImages: text})
	m.Push()
}

// AddSigner creates a key unless it exists, runs "signer add" as the root signer, and returns its output.
func (m *Team) AddSigner(name, flags string) string {
	m.T.Helper()
	if m.Keys[name] == nil {
		m.Keys[name] = rig.Must[*rig.Key](m.T)(m.GitHome.NewSSHKey(m.T.Context(), name, "ed25519"))
	}
	m.As("root").Sh("git branch -qu origin/main")
	return m.Run("", "bootstrap signer add "+name+" "+m.PublicKeyFile(name)+" "+flags)
}

// importedShop has every kind of setting that ties a deployment to production.
var importedShop = map[string]string{
	"compose.yaml": `services:
  web:
    image: shop:${TAG}
    x-jaco-update: {tag: set}
    ports: ["8080:80"]
    environment: {DATABASE_URL: "postgres://app:${DB}@db/app", SITE: "https://shop.example.com", CACHE_HOST: db, VIRTUAL_HOST: shop.example.com}
    labels: ["traefik.http.routers.shop.rule=Host(` + "`shop.example.com`" + `)", "team=a$$b"]
    volumes: ["/srv/uploads:/uploads", "/etc/localtime:/etc/localtime:ro", "cache:/cache"]
    networks: [default, proxy]
  files: {image: nginx, volumes: ["/srv/uploads:/www:ro"]}
  db:
    image: postgres:17
    volumes: [{type: bind, source: /srv/db, target: /data, x-jaco-backup: {schedule: "0 3 * * *"}}]
jobs:
  mail: {image: mail, triggers: {schedule: ["0 4 * * *"]}}
volumes:
  cache: {external: true, name: shop_cache, x-jaco-backup: {schedule: "0 3 * * *"}}
networks: {proxy: {external: true}}
secrets: {users: {file: users.sops.txt}}
`,
	"jaco.yaml": `environment: [app.sops.env]
replaces: shop
services: [{name: db, placement: hosts, hosts: [node-1]}]
routes:
  # The shop itself
  - &site {domain: shop.example.com, service: web, port: 80, redirect_from: [www.shop.example.com]}
  - {<<: *site, path: /admin, redirect_from: [], auth: {basic: users}, allow: [10.0.0.0/8]}
  - {domain: api.shop.example.com, service: web, port: 80}
  - {listen: 5432/tcp, service: db, port: 5432}
`,
}

// NewImportedTeam returns a team without environments that runs importedShop. The user is a root signer.
func NewImportedTeam(t *testing.T) *Team {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := NewTeam(t, "rules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/*/images.env\"], signers: [bot, alice, root]}\n"+
		"allow: [{deployment: shop, privileges: [env-secrets, \"bind:/srv/db\", \"bind:/srv/uploads\", \"network:proxy\", \"volume:shop_cache\"]}]\n")
	m.As("root").Sh("git branch -qu origin/main")
	m.Serve()
	for name, text := range importedShop {
		check(t, m.Write(map[string]string{"deployments/shop/" + name: text}))
	}
	m.SetSecret("production", "deployments/shop/app.sops.env DB")
	m.SetSecret("admin:x", "deployments/shop/users.sops.txt")
	m.PushAll("root")
	return m.As("root")
}

// Approved compiles the revision that the node has approved. If gate is set, it also checks the privileges.
func (m *Team) Approved(name string, gate bool) (*desired.Deployment, error) {
	m.T.Helper()
	objects := maps.Clone(m.Node.computed)
	for _, object := range signedlog.AllObjects(m.T, m.Origin) {
		objects[object.ID] = object.Object
	}
	src, at := objects.Over(noObjects{}), m.Node.At
	options := claimcheck.CompileOptions(rig.Must[*signing.Trust](m.T)(at.Trust(src)), at, name)
	options.Ungated = !gate
	return claimcheck.Compile(signing.NewTreeFS(src, at.Units[name].Tree), name, at.Units[name], options)
}

// MustBeApproved is like Approved, but fails the test on an error.
func (m *Team) MustBeApproved(name string, gate bool) *desired.Deployment {
	m.T.Helper()
	return rig.Must[*desired.Deployment](m.T)(m.Approved(name, gate))
}

// Files of the deployment shop, and the command that approves a pull request.
const (
	ShopFile   = "deployments/shop/compose.yaml"
	ShopImages = "deployments/shop/images.env"
	SignHead   = "audit review --head pr --sign"
)

// Streams runs jaco, and returns its standard output, and its standard error with the error.
func (m *Team) Streams(line string) (stdout, stderr string) {
	m.T.Helper()
	m.Run("", "version") // sets the environment and the directory
	var out, notes strings.Builder
	root := NewRoot()
	root.SetArgs(strings.Fields("--socket " + m.Socket + " " + line))
	root.SetOut(&out)
	root.SetErr(&notes)
	if err := root.ExecuteContext(m.T.Context()); err != nil {
		notes.WriteString("error: " + err.Error())
	}
	return out.String(), notes.String()
}

// ApplyPatch applies the output of a command with git, and returns the patch and the notes.
func (m *Team) ApplyPatch(line string) (patch, notes string) {
	m.T.Helper()
	before := m.Sh("git status --porcelain && git diff")
	patch, notes = m.Streams(line)
	if !strings.HasPrefix(patch, "diff --git ") || m.Sh("git status --porcelain && git diff") != before {
		m.T.Fatalf("jaco %s printed no patch, or changed the clone:\n%s\n%s", line, patch, notes)
	}
	m.T.Logf("$ jaco %s\n%s%s", line, patch, notes)
	file := filepath.Join(m.T.TempDir(), "patch")
	check(m.T, os.WriteFile(file, []byte(patch), 0o600))
	m.Sh("git apply " + file)
	return patch, notes
}

// WantNoPatch checks that a command prints no patch, and says why.
func (m *Team) WantNoPatch(line string, parts ...string) {
	m.T.Helper()
	patch, notes := m.Streams(line)
	if patch != "" {
		m.T.Errorf("jaco %s printed:\n%s", line, patch)
	}
	m.T.Logf("$ jaco %s\n%s", line, notes)
	WantParts(m.T, notes, append(parts, "error: ")...)
}

// OfflinePlan returns the result of "jaco status plan --offline".
func (m *Team) OfflinePlan(flags string) (plan dryrun.Plan) {
	m.T.Helper()
	out, _ := m.Streams("status plan --offline -o json " + flags)
	check(m.T, json.Unmarshal([]byte(out), &plan))
	return plan
}

// ServePlans makes a PlanningNode reachable on the team's socket.
func (m *Team) ServePlans() {
	n := m.PlanningNode()
	server := rpc.NewServer(n, n)
	server.Attach(n, n, n, n)
	listener := rig.Must[net.Listener](m.T)(new(net.ListenConfig).Listen(m.T.Context(), "unix", m.Socket))
	m.Background(func(ctx context.Context) error { return server.Serve(ctx, listener) })
}
