package main

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// importedShop has every kind of setting that ties a deployment to production.
var importedShop = map[string]string{
	"compose.yaml": `services:
  web:
    image: shop:${TAG}
    x-jaco-update: {tag: set}
    ports: ["8080:80"]
    environment: {DATABASE_URL: "postgres://app:${DB}@db/app", SITE: "https://shop.example.com", SMTP_HOST: mail.example.com, CACHE_HOST: db, VIRTUAL_HOST: shop.example.com}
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

// newImportedTeam returns a team without environments that runs importedShop. The user is a root signer.
func newImportedTeam(t *testing.T) *team {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := newTeam(t, "rules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/*/images.env\"], signers: [bot, alice, root]}\n"+
		"allow: [{deployment: shop, privileges: [env-secrets]}]\n")
	m.as("root").sh("git branch -qu origin/main")
	m.serve()
	for name, text := range importedShop {
		check(t, m.Write(map[string]string{"deployments/shop/" + name: text}))
	}
	m.setSecret("production", "deployments/shop/app.sops.env DB")
	m.setSecret("admin:x", "deployments/shop/users.sops.txt")
	m.pushAll("root")
	return m.as("root")
}

// followSteps runs the printed commands up to the approval.
func (m *team) followSteps(output string) {
	m.t.Helper()
	for _, match := range regexp.MustCompile(`(?m)^ {5}((?:git|jaco) .*)`).FindAllStringSubmatch(output, -1) {
		switch arguments, isSecret := strings.CutPrefix(match[1], "jaco bootstrap secret "); {
		case isSecret:
			m.setSecret("test", arguments)
		case strings.HasPrefix(match[1], "git "):
			m.sh(match[1])
			m.sync()
		case strings.HasPrefix(match[1], "jaco audit"):
			m.run(strings.Repeat("y\n", 5), strings.TrimPrefix(match[1], "jaco "))
		}
	}
}

// approved compiles the revision that the node has approved. If gate is set, it also checks the privileges.
func (m *team) approved(name string, gate bool) (*desired.Deployment, error) {
	m.t.Helper()
	objects := maps.Clone(m.node.computed)
	for _, object := range allObjects(m.t, m.origin) {
		objects[object.ID] = object.Object
	}
	src, at := objects.Over(noObjects{}), m.node.at
	options := claimcheck.CompileOptions(signing.RulesRelease7, rig.Must[*signing.Trust](m.t)(at.Trust(src)), at, name)
	options.Ungated = !gate
	return claimcheck.Compile(signing.NewTreeFS(src, at.Units[name].Tree), name, at.Units[name], options)
}

func (m *team) mustBeApproved(name string, gate bool) *desired.Deployment {
	m.t.Helper()
	return rig.Must[*desired.Deployment](m.t)(m.approved(name, gate))
}

func TestEnvironmentAdd(t *testing.T) {
	m := newImportedTeam(t)
	before := m.mustBeApproved("shop", false)
	out := m.run("", "bootstrap environment add shop staging")
	wantParts(t, out, "shop@staging needs a DNS record for staging.api.shop.example.com, staging.shop.example.com.",
		"web: SITE=https://staging.shop.example.com", "web: SMTP_HOST=mail.example.com",
		"scheduled jobs run only on demand", "!same schedule", "it has no route for 5432/tcp", "must now name shop@prod", "Production does not restart.",
		"secret deployments/shop/env/staging/app.sops.env DB\n", "For users.sops.txt, enter the output of: htpasswd")
	wantParts(t, out, "it runs on production's nodes")
	if strings.Contains(out, "CACHE_HOST") || strings.Contains(out, "DATABASE_URL") {
		t.Errorf("an address inside the environment is listed:\n%s", out)
	}
	m.followSteps(out)
	m.wantWaiting()
	m.wantClean()

	after, staging := m.mustBeApproved("shop", false), m.mustBeApproved("shop--staging", true)
	if after.Environment != "prod" || after.Replaces != "shop" || len(after.Routes) != len(before.Routes) {
		t.Errorf("production has changed: %+v", after)
	}
	for _, change := range desired.Diff(before, after) {
		if !slices.Equal(change.Fields, []string{"routes.shop.example.com/admin"}) { // its password file has moved
			t.Errorf("production has changed: %+v", change)
		}
	}
	web := staging.Service("web").Container
	if len(web.Ports) > 0 || web.Environment["VIRTUAL_HOST"] != "" || !maps.Equal(web.Labels, map[string]string{"traefik.enable": "false", "team": "a$b"}) {
		t.Errorf("staging can get production's traffic: %+v", web)
	}
	if uploads := staging.Service("files").Container.Mounts[0]; !uploads.ReadOnly || !slices.ContainsFunc(web.Mounts, func(m desired.Mount) bool { return m.Volume == uploads.Volume }) {
		t.Errorf("the reader mounts %+v, and the writer %+v", uploads, web.Mounts)
	}
	if uploads := staging.Volume(staging.Service("files").Container.Mounts[0].Volume); !uploads.Folder {
		t.Errorf("a service without root could not write to %+v", uploads)
	}
	if len(staging.BackedUp()) > 0 || staging.Replaces != "" || slices.ContainsFunc(staging.Ignored, func(n desired.Note) bool { return n.Warning }) {
		t.Errorf("staging has the backups %v, and the notes %v", staging.BackedUp(), staging.Ignored)
	}
	if admin := staging.Routes[len(staging.Routes)-1]; len(staging.Routes) != 3 || admin.Key() != "staging.shop.example.com/admin" || admin.Auth == nil || admin.Allow == nil {
		t.Errorf("staging has the routes %+v", staging.Routes)
	}
	wantParts(t, m.sh("cat trust.yaml deployments/shop/env/prod/jaco.yaml"), "service_names: environment", "# The shop itself",
		`{paths: ["deployments/shop/env/prod/images.env"], signers: [bot, alice, root]}`)

	wantParts(t, m.run("x", "bootstrap secret deployments/shop/app.sops.env DB --environment prod"), "error: ", "deployments/shop/env/prod/app.sops.env")

	out = m.run("", "bootstrap environment add shop pr1 pr2 --preview --domain {env}.example.net")
	wantParts(t, out, "api.pr2.example.net, pr2.example.net", "secret deployments/shop/env/@previews/app.sops.env DB\n")
	if count := strings.Count(out, "jaco bootstrap secret"); count != 2 {
		t.Errorf("two secrets take %d commands", count)
	}
	m.followSteps(strings.Replace(out, " DB\n", " DB --generate\n", 1))
	m.wantWaiting()
	out = m.run("", "bootstrap environment add shop coral --preview")
	wantParts(t, out, "secret deployments/shop/env/coral/app.sops.env DB\n", "!@previews")
	m.followSteps(out)
	m.wantWaiting()
	if p := m.mustBeApproved("shop--pr2", true).Preview; p == nil || p.URL != "https://pr2.example.net" {
		t.Errorf("the preview is %+v", p)
	}
	m.sh("git checkout -qb change && sed -i s/nginx/nginx:2/ deployments/shop/compose.yaml && git commit -qam Change")
	for _, command := range []string{"bootstrap secret deployments/shop/env/prod/app.sops.env DB", "status plan --offline", "audit review --head change"} {
		if out := m.run("x", command); strings.Contains(out, "is invalid") || strings.Contains(out, "first environment") {
			t.Errorf("%s takes a preview for a first environment:\n%s", command, out)
		}
	}
}

// A user may push the deployment before the policy is in force. Production must not run without its routes then.
func TestEnvironmentAddInTheWrongOrder(t *testing.T) {
	m := newTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.as("root").sh("git branch -qu origin/main")
	m.serve()
	check(t, m.Write(map[string]string{"deployments/shop/jaco.yaml": "routes: [{domain: shop.example.com, service: web, port: 80}]\n"}))
	m.pushAll("root")
	m.as("root").run("", "bootstrap environment add shop staging")
	wantParts(t, m.run("x", "bootstrap secret deployments/shop/env/staging/a.sops.txt"), "Push that policy first")
	m.pushAll("root")
	if d, err := m.approved("shop", false); err == nil || !strings.Contains(err.Error(), "first push and approve the trust.yaml") {
		t.Fatalf("production would run %+v: %v", d, err)
	}
	for range 2 {
		m.as("root").run("y\ny\ny\n", "audit review --sign")
		m.sync()
	}
	if m.wantWaiting(); len(m.mustBeApproved("shop", true).Routes) != 1 {
		t.Error("production has lost its route")
	}
}

func TestEnvironmentAddRefusals(t *testing.T) {
	m := newImportedTeam(t)
	for arguments, want := range map[string]string{
		"blog staging":                           "no deployment blog",
		"shop prod":                              "first environment",
		"shop a a":                               "named twice",
		"shop staging --domain shop.example.com": "would be used twice",
		"shop a b --domain test.example.com":     "would be used twice",
		"shop staging --domain x.test=y.test":    "where OLD is api.shop.example.com or shop.example.com",
		"shop staging --domain https://x.test":   "is not a domain",
	} {
		wantParts(t, m.run("", "bootstrap environment add "+arguments), "error: ", want)
		m.wantClean()
	}
	check(t, m.Write(map[string]string{"deployments/blog/compose.yaml": "services: {web: {image: web, env_file: env/staging/a.env}}", "deployments/blog/env/staging/a.env": "A=1\n"}))
	m.pushAll("root")
	wantParts(t, m.as("root").run("", "bootstrap environment add shop staging"), "deployments/blog/env would become")
	m.wantClean()
}

func TestEnvironmentAddReplacesDomains(t *testing.T) {
	m := newImportedTeam(t)
	check(t, m.Write(map[string]string{
		"deployments/shop/.env":    "DOMAIN=shop.example.com\n",
		"deployments/shop/web.env": "ALLOWED_HOSTS=www.shop.example.com,api.shop.example.com\n",
		"deployments/shop/compose.yaml": `services:
  web:
    image: web
    command: [serve, shop.example.com]
    env_file: web.env
    environment:
      - APP_URL=https://${DOMAIN}/$$page
      - HOOK=https://app:${DB}@${DOMAIN}
      - PLAIN=https://app:hunter2@${DOMAIN}
      - MIXED=https://app:hunter2@shop.example.com/${DB}
      - SENDER=info@shop.example.com
      - RELAY=mail.shop.example.com
`,
		"deployments/shop/jaco.yaml": `environment: [.env, app.sops.env]
routes:
  - {domain: shop.example.com, service: web, port: 80, redirect_from: [www.shop.example.com], headers: {Link: "<https://cdn.shop.example.com>"}}
  - domain: api.shop.example.com
    service: web
    port: 81
    headers: {Access-Control-Allow-Origin: "http://shop.example.com"}
    auth: {forward: {service: web, port: 82, path: "/check?rd=https://shop.example.com"}, cors_origins: ["https://shop.example.com"]}
`,
	}))
	m.pushAll("root")
	out := m.as("root").run("", "bootstrap environment add shop qa demo --domain {env}.test")
	replaced, inherited, _ := strings.Cut(out, "These settings are inherited")
	wantParts(t, replaced, "web: APP_URL=https://qa.test", "the route api.qa.test/: headers", "no route for www.shop.example.com")
	wantParts(t, inherited, "env/{qa,demo}/override.yaml", "PLAIN", "MIXED", "SENDER", "RELAY", "the command", "the route qa.test/", "!APP_URL", "!HOOK", "!ALLOWED_HOSTS", "!api.qa.test")
	wantParts(t, out+m.sh("cat deployments/shop/env/qa/*"), "!hunter2")
	m.followSteps(out)
	m.wantWaiting()
	for _, name := range []string{"qa", "demo"} {
		d := m.mustBeApproved("shop--"+name, true)
		web := d.Service("web").Container
		api := d.Routes[0]
		for _, value := range []struct{ got, want string }{
			{web.Environment["APP_URL"], "https://ENV.test/$page"},
			{web.Environment["ALLOWED_HOSTS"], "ENV.test,api.ENV.test"},
			{web.Environment["SENDER"], "info@shop.example.com"},
			{web.Environment["RELAY"], "mail.shop.example.com"},
			{web.SecretValues["HOOK"].String(), "https://app:${DB}@ENV.test"},
			{api.Options.Headers[0].Value, "http://ENV.test"},
			{api.Auth.CORS.Origins[0], "https://ENV.test"},
			{api.Auth.Forward.Path, "/check?rd=https://ENV.test"},
		} {
			if want := strings.ReplaceAll(value.want, "ENV", name); value.got != want {
				t.Errorf("got %q, want %q", value.got, want)
			}
		}
	}
}

func TestEnvironmentAddLimitsPreviews(t *testing.T) {
	m := newImportedTeam(t)
	check(t, m.Write(map[string]string{
		"deployments/blog/compose.yaml": `services:
  web: {image: web, deploy: {replicas: 3, resources: {limits: {memory: 2g, pids: 9}, reservations: {memory: 1g, cpus: "2"}}}}
  db: {image: db, mem_reservation: 1g}
  idle: {image: idle, scale: 0}
jobs: {mail: {image: mail, triggers: {schedule: ["0 4 * * *"]}}}
`,
		"deployments/blog/jaco.yaml": "services: [{name: db, replicas: 2}]\nroutes: [{domain: blog.example.co.uk, service: web, port: 80}]\n",
	}))
	m.pushAll("root")
	out := m.as("root").run("", "bootstrap environment add blog amber --preview --domain {env}.other.co.uk")
	wantParts(t, out, "idle has `mem_limit: 512m`", "write `schedules: true` in deployments/blog/env/amber/jaco.yaml", "!cookies")
	m.followSteps(out)
	m.edit("deployments/blog/compose.yaml", "s/scale: 0/&, deploy: {resources: {limits: {memory: 4g}, reservations: {memory: 3g}}}/").push()

	free := m.mustBeApproved("blog--amber", true)
	d := free.WhenOpen
	if d == nil || !d.NoSchedules || d.Preview.Reach == nil {
		t.Fatalf("the preview is %+v", free)
	}
	for name, want := range map[string]struct {
		replicas        int
		memoryMiB, pids int64
	}{"web": {1, 2048, 9}, "db": {1, 1024, 512}, "idle": {0, 512, 512}, "mail": {1, 512, 512}} {
		s := d.Service(name)
		if s.Replicas != want.replicas || !reflect.DeepEqual(s.Container.Resources, desired.Resources{MemoryLimit: want.memoryMiB << 20, PidsLimit: want.pids}) {
			t.Errorf("%s has %d replicas with %+v, want %+v", name, s.Replicas, s.Container.Resources, want)
		}
	}

	out = m.run("", "bootstrap environment add shop amber --preview --domain {env}.other.co.uk")
	wantParts(t, out, "error: ", "amber.other.co.uk (blog@amber, shop@amber)", "--domain 'shop-{env}.example.net'")
	m.wantClean()
	wantParts(t, m.run("", "bootstrap environment add blog blue --preview"), "production's cookies for example.co.uk")
}

// upgradingPlanner is an upgradingNode that computes plans.
type upgradingPlanner struct{ *planningNode }

func (n upgradingPlanner) Position() rpc.Position { return upgradingNode{n.verifyingNode}.Position() }

// The command writes no field that an upgrading cluster would refuse.
func TestEnvironmentAddDuringUpgrade(t *testing.T) {
	m := newTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.as("root").sh("git branch -qu origin/main")
	n := upgradingPlanner{m.planningNode()}
	server := rpc.NewServer(n, n)
	server.Attach(n, n, n, n)
	m.listen(server)
	out := m.run("", "bootstrap environment add shop amber blue --preview")
	wantParts(t, out, "scheduled jobs run as in production", "previews reach the nodes", "!only on demand", "!only public")
	wantParts(t, m.sh("cat deployments/shop/env/amber/jaco.yaml"), "preview: true", "!schedules")
	m.followSteps(out)
	m.wantNoPatch("status plan deployments/shop --patch", "nothing to edit")
}

func TestPatchLimitsReach(t *testing.T) {
	const warning = "your LAN from shop@amber, shop@blue\n"
	m := newTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n", "prod", "amber", "blue")
	m.sh("for e in amber blue; do echo 'preview: true' > deployments/shop/env/$e/jaco.yaml; done")
	m.pushAll("root")
	m.servePlans()
	m.sh("echo '# edited' >> deployments/shop/compose.yaml")
	wantParts(t, m.run("", "status plan"), warning, "jaco status plan deployments/shop --patch | git apply", "`preview: {reach: [0.0.0.0/0]}`")
	m.wantNoPatch("status plan --patch", "nothing to edit")
	m.sh("sed -i 's|preview: true|preview: {reach: [0.0.0.0/0]}|' deployments/shop/env/blue/jaco.yaml")
	m.applyPatch("status plan deployments/shop --patch")
	wantParts(t, m.run("", "status plan"), "!your LAN", "!error: ")
	m.pushAll("root")
	for name, prefixes := range map[string]int{"shop--amber": 0, "shop--blue": 1} {
		if reach := m.mustBeApproved(name, true).Preview.Reach; reach == nil || len(reach.Prefixes) != prefixes {
			t.Errorf("%s has the reach %+v", name, reach)
		}
	}
}
