package environment_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// newBlogTeam returns a team whose blog calls outside systems, and has one route.
func newBlogTeam(t *testing.T, route string) *clitest.Team {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"]}]\n")
	m.As("root").Sh("git branch -qu origin/main")
	m.Serve()
	check(t, m.Write(map[string]string{
		"deployments/blog/compose.yaml": `services:
  web: {image: blog, environment: {ORDERS_URL: "${ORDERS_URL}", SMTP_HOST: mail.example.com, CACHE_HOST: web}}
  worker: {image: blog, environment: [ORDERS_URL], command: [poll, "https://feed.example.com"]}
`,
		"deployments/blog/.env":      "ORDERS_URL=http://192.0.2.1/live\n",
		"deployments/blog/jaco.yaml": "routes: [{service: web, port: 80, " + route + "}]\n",
	}))
	m.PushAll("root")
	return m.As("root")
}

const blogAnswers = " --set ORDERS_URL=http://{env}.test --set SMTP_HOST= --keep worker.command"

func wantAnsweredBlog(t *testing.T, m *clitest.Team) {
	t.Helper()
	m.WantWaiting()
	d := m.MustBeApproved("blog--staging", true)
	web := d.Service("web").Container
	worker := d.Service("worker").Container
	got := []string{web.Environment["ORDERS_URL"], web.Environment["SMTP_HOST"], worker.Environment["ORDERS_URL"]}
	const want = "http://staging.test||http://staging.test|poll|https://feed.example.com"
	if text := strings.Join(append(got, worker.Command...), "|"); text != want || len(d.Risks) > 0 {
		t.Errorf("staging has %s, and the risks %+v", text, d.Risks)
	}
}

func TestScriptAnswersForInheritedValues(t *testing.T) {
	const command = "bootstrap environment add blog staging"
	m := newBlogTeam(t, "domain: blog.example.com")
	wantParts(t, m.Run("", command), "error: ", "ORDERS_URL, SMTP_HOST, command", "--set ORDERS_URL=VALUE", "!CACHE_HOST")
	wantParts(t, m.Run("", command+blogAnswers+" --keep SMTP"), "error: ", `"SMTP"`)
	m.WantClean()
	m.SignPrinted(m.Run("", command+blogAnswers))
	wantAnsweredBlog(t, m)

	m.Sh("sed -i 's|CACHE_HOST: web|PAY_URL: https://pay.example.com|' deployments/blog/compose.yaml")
	wantParts(t, m.Run("", "status plan --offline"), "error: ", "blog@staging inherits PAY_URL", "--patch")
	kept, _ := m.Streams("status plan --offline --patch --choose 2")
	wantParts(t, kept, "env/staging/override.yaml", "PAY_URL: ", "https://pay.example.com")
	m.ApplyPatch("status plan --offline --patch")
	wantParts(t, m.Run("", "status plan --offline"), "!error: ")
	m.PushAll("root")
	for name, want := range map[string]string{"blog": "https://pay.example.com", "blog--staging": ""} {
		if got := m.MustBeApproved(name, true).Service("web").Container.Environment["PAY_URL"]; got != want {
			t.Errorf("%s has PAY_URL=%s", name, got)
		}
	}
}

func TestPersonAnswersForInheritedValues(t *testing.T) {
	m := newBlogTeam(t, "domain: blog.example.com")
	answers := map[string]string{"ORDERS_URL": "http://{env}.test", "command": "="}
	person := clitest.Person{Secret: func(prompt string) string { return answers[strings.Fields(prompt)[1]] }}
	out := m.AtTerminal(t.Context(), person, strings.Fields("bootstrap environment add blog staging --sign")...)
	clitest.WantOnce(t, out, "New ORDERS_URL", "New SMTP_HOST")
	wantAnsweredBlog(t, m)
}

func TestProposedDomainsReceiveNoCookieOfProduction(t *testing.T) {
	m := newBlogTeam(t, "domain: blog.example.com")
	for _, test := range []struct{ route, flags, want string }{
		{"domain: blog.example.com", "", "record for blog-qa.example.com."},
		{"domain: www.blog.example.com", "", "record for www.blog-qa.example.com."},
		{"domain: '*.blog.example.com', tls: internal", "", "record for *.blog-qa.example.com."},
		{"domain: blog.test", " --preview", "record for blog-qa.test."},
		{"domain: example.co.uk", "", "choose one with --domain"},
		{"domain: www.example.com", "", "choose one with --domain"},
		{"domain: blog.example.com, redirect_from: [example.com]", "", "choose one with --domain"},
		{"domain: example.com", " --domain qa.example.com", "record for qa.example.com."},
		{"domain: blog.example.com", " --preview", "accept that with --share-cookies"},
		{"domain: blog.example.com", " --preview --domain qa.example.com", "accept that with --share-cookies"},
		{"domain: blog.example.com", " --preview --share-cookies", "record for blog-qa.example.com."},
	} {
		m.Sh("git checkout -q . && git clean -qfd")
		routes := "routes: [{service: web, port: 80, " + test.route + "}]\n"
		check(t, m.Write(map[string]string{"deployments/blog/jaco.yaml": routes}))
		wantParts(t, m.Run("", "bootstrap environment add blog qa"+blogAnswers+test.flags), test.want)
	}
}

// pushBlogWithAddresses gives the blog an outside address in each place other than a variable.
func pushBlogWithAddresses(t *testing.T, m *clitest.Team) {
	check(t, m.Write(map[string]string{
		"deployments/blog/compose.yaml": `services:
  web:
    image: blog
    volumes: ["./app.ini:/app.ini:ro"]
    configs: [inline]
    extra_hosts: ["erp:203.0.113.7"]
    post_start: [{command: "wget ${ORDERS_URL} $$A", user: "1000", environment: {B: "1"}}]
    pre_stop: [{command: [wget, "${ORDERS_URL}"]}]
  worker: {image: blog, command: [worker, --db-host, db.acme.com]}
configs:
  inline: {content: "a=1\norders=${ORDERS_URL}\n"}
`,
		"deployments/blog/app.ini": "orders_url = https://orders.acme.com/live\n",
	}))
	m.PushAll("root")
	m.As("root")
}

func TestAnswersForAddressesOutsideVariables(t *testing.T) {
	const command = "bootstrap environment add blog staging --keep command --keep post_start"
	m := newBlogTeam(t, "domain: blog.example.com")
	pushBlogWithAddresses(t, m)
	wantParts(t, m.Run("", command), "error: ", "pre_stop, extra_hosts, inline, app.ini may", "an edited copy")

	const answers = " --set pre_stop=true --set extra_hosts=erp:192.0.2.9,crm:192.0.2.8 --set inline="
	wantParts(t, m.Run("", command+answers+" --set app.ini=a"), "error: ", "Create env/staging/app.ini")
	m.WantClean()
	m.Sh("mkdir -p deployments/blog/env/staging && echo a=1 >deployments/blog/env/staging/app.ini")
	wantParts(t, m.Run("", command+answers), "!error: ")
	config := m.Run("", "status plan --offline --config blog@staging")
	wantParts(t, config, "192.0.2.9", "192.0.2.8", "!203.0.113.7", "!orders=", "!error: ")

	m.Sh("git checkout -q . && git clean -qfd")
	m.SignPrinted(m.Run("", command+" --keep pre_stop --keep extra_hosts --keep inline --keep app.ini"))
	m.WantWaiting()
	staging := m.MustBeApproved("blog--staging", true)
	got := staging.Service("web").Container
	want := m.MustBeApproved("blog", true).Service("web").Container
	if !reflect.DeepEqual(
		[]any{got.PostStart, got.PreStop, got.ExtraHosts, got.Mounts},
		[]any{want.PostStart, want.PreStop, want.ExtraHosts, want.Mounts}) || len(staging.Risks) > 0 {
		t.Errorf("staging has %+v and the risks %+v, want %+v", got, staging.Risks, want)
	}

	m.Sh("cd deployments/blog && echo url=http://b.test >b.ini && sed -i s/app.ini/b.ini/ compose.yaml")
	wantParts(t, m.Run("", "status plan --offline"), "error: ", "b.ini:1", "copy the file to env/staging/b.ini")
	m.ApplyPatch("status plan --offline --patch --choose 1")
	wantParts(t, m.Run("", "status plan --offline"), "!error: ")
}

func TestSignRefusesSecretAnswerBeforeAnyPush(t *testing.T) {
	const command = "bootstrap environment add blog staging --set SMTP_HOST=mail.test"
	m := newBlogTeam(t, "domain: blog.example.com")
	check(t, m.Write(map[string]string{
		"deployments/blog/compose.yaml": "services: {web: {image: blog, env_file: .env}}\n",
		"deployments/blog/.env":         "# jaco:public\nMAPS_API_KEY=pk.4f9a1c\nPAY_TOKEN=4f9a1d\nSMTP_HOST=mail\n",
	}))
	m.PushAll("root")
	m.As("root")
	before := m.Sh("git ls-remote origin")
	wantParts(t, m.Run("", command+" --set PAY_TOKEN=77aa1c --sign --yes"), "error: ", "PAY_TOKEN looks like a secret")
	m.WantClean()
	if after := m.Sh("git ls-remote origin"); after != before {
		t.Errorf("origin changed from %s to %s", before, after)
	}

	out := m.Run("", command+" --set PAY_TOKEN=77aa1c")
	const override = "deployments/blog/env/staging/override.yaml"
	wantParts(t, m.Sh("grep PAY_TOKEN "+override), "77aa1c", "!SMTP_HOST", "!web")
	m.Sh("sed -i '/PAY_TOKEN/i # jaco:public' " + override)
	m.SignPrinted(out)
	m.WantWaiting()
	m.MustBeApproved("blog--staging", true)
}
