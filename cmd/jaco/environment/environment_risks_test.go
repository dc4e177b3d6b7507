package environment_test

import (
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
