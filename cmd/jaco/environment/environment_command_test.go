package environment_test

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestEnvironmentAdd(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	before := m.MustBeApproved("shop", false)
	out := m.Run("", "bootstrap environment add shop staging")
	wantParts(t, out, "shop@staging needs a DNS record for api.shop-staging.example.com, shop-staging.example.com.",
		"web: SITE=https://shop-staging.example.com", "route api.shop-staging.example.com/ is open",
		"scheduled jobs run only on demand", "!same schedule", "it has no route for 5432/tcp", "must now name shop@prod", "Production does not restart.",
		"The review asks for the secrets", "For users.sops.txt, enter the output of: htpasswd")
	wantParts(t, out, "it runs on production's nodes")
	if strings.Contains(out, "CACHE_HOST") || strings.Contains(out, "DATABASE_URL") {
		t.Errorf("an address inside the environment is listed:\n%s", out)
	}
	wantParts(t, m.SignPrinted(out), "Value of shop/env/staging/app.sops.env DB ")
	m.WantWaiting()
	m.WantClean()

	after, staging := m.MustBeApproved("shop", false), m.MustBeApproved("shop--staging", true)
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
	if admin := staging.Routes[len(staging.Routes)-1]; len(staging.Routes) != 4 || admin.Key() != "shop-staging.example.com/admin" || admin.Auth == nil || admin.Allow == nil {
		t.Errorf("staging has the routes %+v", staging.Routes)
	}
	wantParts(t, m.Sh("cat trust.yaml deployments/shop/env/prod/jaco.yaml"), "# The shop itself",
		`{paths: ["deployments/shop/env/prod/images.env"], signers: [bot, alice, root]}`)

	wantParts(t, m.Run("x", "bootstrap secret deployments/shop/app.sops.env DB --environment prod"), "error: ", "deployments/shop/env/prod/app.sops.env")

	out = m.Run("", "bootstrap environment add shop pr1 pr2 --preview --domain {env}.example.net")
	wantParts(t, out, "api.pr2.example.net, pr2.example.net")
	out = m.SignPrinted(out)
	wantParts(t, out, "Value of shop/env/@previews/app.sops.env DB ")
	if count := strings.Count(out, "Value of "); count != 2 {
		t.Errorf("two secrets take %d questions", count)
	}
	m.WantWaiting()
	out = m.Run("", "bootstrap environment add shop coral --preview --share-cookies")
	wantParts(t, m.SignPrinted(out), "Value of shop/env/coral/app.sops.env DB ", "!@previews")
	m.WantWaiting()
	if p := m.MustBeApproved("shop--pr2", true).Preview; p == nil || p.URL != "https://pr2.example.net" {
		t.Errorf("the preview is %+v", p)
	}
	m.Sh("git checkout -qb change && sed -i s/nginx/nginx:2/ deployments/shop/compose.yaml && git commit -qam Change")
	for _, command := range []string{"bootstrap secret deployments/shop/env/prod/app.sops.env DB", "status plan --offline", "audit review --head change"} {
		if out := m.Run("x", command); strings.Contains(out, "is invalid") || strings.Contains(out, "first environment") {
			t.Errorf("%s takes a preview for a first environment:\n%s", command, out)
		}
	}
}

func TestEnvironmentAddAsksForACopyOfAFile(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.Node.HostPaths = []status.HostPath{{Path: "/srv/uploads", File: true}}
	const command, copied = "bootstrap environment add shop staging", "deployments/shop/env/staging/uploads"
	wantParts(t, m.Run("", command), "error: ", copied+" in place of /srv/uploads")
	m.WantClean()

	check(t, m.Write(map[string]string{copied: "for staging\n"}))
	m.SignPrinted(m.Run("", command))
	m.WantWaiting()
	m.WantClean()
	mount := m.MustBeApproved("shop--staging", true).Service("files").Container.Mounts[0]
	if mount.Kind != desired.FilesMount {
		t.Errorf("staging mounts %+v, want the file of the repository", mount)
	}
}

// A user may push the deployment before the policy is in force. Production must not run without its routes then.
func TestEnvironmentAddInTheWrongOrder(t *testing.T) {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.As("root").Sh("git branch -qu origin/main")
	m.Serve()
	check(t, m.Write(map[string]string{"deployments/shop/jaco.yaml": "routes: [{domain: shop.example.com, service: web, port: 80}]\n"}))
	m.PushAll("root")
	m.As("root").Run("", "bootstrap environment add shop staging")
	wantParts(t, m.Run("x", "bootstrap secret deployments/shop/env/staging/a.sops.txt"), "Push that policy first")
	m.PushAll("root")
	if d, err := m.Approved("shop", false); err == nil || !strings.Contains(err.Error(), "first push and approve the trust.yaml") {
		t.Fatalf("production would run %+v: %v", d, err)
	}
	for range 2 {
		m.As("root").Run("y\ny\ny\n", "audit review --sign")
		m.Sync()
	}
	if m.WantWaiting(); len(m.MustBeApproved("shop", true).Routes) != 1 {
		t.Error("production has lost its route")
	}
}

func TestEnvironmentAddRefusals(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	for arguments, want := range map[string]string{
		"blog staging":                           "no deployment blog",
		"shop prod":                              "first environment",
		"shop a a":                               "named twice",
		"shop staging --domain shop.example.com": "would be used twice",
		"shop a b --domain test.example.com":     "would be used twice",
		"shop staging --domain x.test=y.test":    "where OLD is api.shop.example.com or shop.example.com",
		"shop staging --domain https://x.test":   "is not a domain",
	} {
		wantParts(t, m.Run("", "bootstrap environment add "+arguments), "error: ", want)
		m.WantClean()
	}
	check(t, m.Write(map[string]string{"deployments/blog/compose.yaml": "services: {web: {image: web, env_file: env/staging/a.env}}", "deployments/blog/env/staging/a.env": "A=1\n"}))
	m.PushAll("root")
	wantParts(t, m.As("root").Run("", "bootstrap environment add shop staging"), "deployments/blog/env would become")
	m.WantClean()
}

func TestEnvironmentAddReplacesDomains(t *testing.T) {
	m := clitest.NewImportedTeam(t)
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
	m.PushAll("root")
	out := m.As("root").Run("", "bootstrap environment add shop qa demo --domain {env}.test --set PLAIN= --set MIXED="+
		" --keep RELAY --keep command")
	replaced, inherited, _ := strings.Cut(out, "still name a domain of production")
	wantParts(t, replaced, "web: APP_URL=https://qa.test", "the route api.qa.test/: headers", "no route for www.shop.example.com")
	wantParts(t, inherited, "env/{qa,demo}", "the route qa.test/", "!api.qa.test")
	wantParts(t, out+m.Sh("cat deployments/shop/env/qa/*"), "!hunter2")
	m.SignPrinted(out)
	m.WantWaiting()
	for _, name := range []string{"qa", "demo"} {
		d := m.MustBeApproved("shop--"+name, true)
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
	m := clitest.NewImportedTeam(t)
	check(t, m.Write(map[string]string{
		"deployments/blog/compose.yaml": `services:
  web: {image: web, deploy: {replicas: 3, resources: {limits: {memory: 2g, pids: 9}, reservations: {memory: 1g, cpus: "2"}}}}
  db: {image: db, mem_reservation: 1g}
  idle: {image: idle, scale: 0}
jobs: {mail: {image: mail, triggers: {schedule: ["0 4 * * *"]}}}
`,
		"deployments/blog/jaco.yaml": "services: [{name: db, replicas: 2}]\nroutes: [{domain: blog.example.co.uk, service: web, port: 80}]\n",
	}))
	m.PushAll("root")
	out := m.As("root").Run("", "bootstrap environment add blog amber --preview --domain {env}.other.co.uk")
	wantParts(t, out, "idle has `mem_limit: 512m`", "write `schedules: true` in deployments/blog/env/amber/jaco.yaml", "!cookies")
	m.SignPrinted(out)
	m.Edit("deployments/blog/compose.yaml", "s/scale: 0/&, deploy: {resources: {limits: {memory: 4g}, reservations: {memory: 3g}}}/").Push()

	free := m.MustBeApproved("blog--amber", true)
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

	out = m.Run("", "bootstrap environment add shop amber --preview --domain {env}.other.co.uk")
	wantParts(t, out, "error: ", "amber.other.co.uk (blog@amber, shop@amber)", "--domain 'shop-{env}.example.net'")
	m.WantClean()
	wantParts(t, m.Run("", "bootstrap environment add blog blue --preview"), "error: ", "previews below example.co.uk")
}

func TestPatchLimitsReach(t *testing.T) {
	const warning = "your LAN from shop@amber, shop@blue\n"
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n", "prod", "amber", "blue")
	m.Sh("for e in amber blue; do echo 'preview: true' > deployments/shop/env/$e/jaco.yaml; done")
	m.PushAll("root")
	m.ServePlans()
	m.Sh("echo '# edited' >> deployments/shop/compose.yaml")
	wantParts(t, m.Run("", "status plan"), warning, "jaco status plan deployments/shop --patch | git apply", "`preview: {reach: [0.0.0.0/0]}`")
	m.WantNoPatch("status plan --patch", "nothing to edit")
	m.Sh("sed -i 's|preview: true|preview: {reach: [0.0.0.0/0]}|' deployments/shop/env/blue/jaco.yaml")
	m.ApplyPatch("status plan deployments/shop --patch")
	wantParts(t, m.Run("", "status plan"), "!your LAN", "!error: ")
	m.PushAll("root")
	for name, prefixes := range map[string]int{"shop--amber": 0, "shop--blue": 1} {
		if reach := m.MustBeApproved(name, true).Preview.Reach; reach == nil || len(reach.Prefixes) != prefixes {
			t.Errorf("%s has the reach %+v", name, reach)
		}
	}
}

func TestPatchInAScriptNamesGitAdd(t *testing.T) {
	const allow = "allow: [{deployment: shop, privileges: [\"pid:host\"]}]\n"
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n"+allow)
	m.As("root").Sh("git branch -qu origin/main")
	m.Serve()
	m.Edit(clitest.ShopFile, `s/^    image: .*/&\n    pid: host/`).Push()
	const patch = "status plan --patch --sign"
	wantParts(t, m.Run("", "bootstrap environment add shop staging"), "jaco "+patch)
	wantParts(t, m.Run("", patch+" --yes"), "error: ", "the untracked file deployments/shop/env/", "`git add`")
}
