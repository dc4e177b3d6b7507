package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/browser"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// deployTime is the timeout for a deploy on a busy machine, and showTime is the timeout for a
	// page update.
	deployTime = 3 * time.Minute
	showTime   = 30 * time.Second

	local  = "http://127.0.0.1:7080"
	domain = "status.example.com"
	// markup is an XSS payload. It changes the page title if it is not escaped.
	markup = `<img src=x onerror="document.title='taken'"><script>document.title='taken'</script>`
	// secret is the value of an environment variable. No page may show it.
	secret = "hunter2-is-no-password"
)

const trust = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
  - {paths: ["deployments/bank/**"], approvals: 2}
`

const settings = `dashboard: {domain: status.example.com, login: token, tls: internal}
`

const routes = `routes:
  - {domain: shop.example.com, service: web, port: 8080, tls: internal}
`

// suite holds the cluster under test and a browser that runs on its first node.
type suite struct {
	*stage.Cluster
	page *browser.Browser
	bob  *rig.Key
}

func shop(tag string, replicas int) string {
	return stage.Compose(stage.Service{
		Name: "web", Tag: tag, Replicas: replicas, Check: time.Second,
		// The service logs its version, which puts the markup on the log page.
		Env: map[string]string{"PASSWORD": secret, "VERSION": markup},
	})
}

const store = `services:
  db:
    image: ` + stage.Image + `:1
    pull_policy: never
    volumes: ["data:/data"]
volumes: {data: {}}
`

// TestDashboard runs all dashboard subtests in order on one cluster.
func TestDashboard(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2})
	s := &suite{Cluster: c, bob: c.NewKey("bob")}
	s.commit("Let bob sign", map[string]string{"trust.yaml": trust, "keys/bob.pub": s.bob.Public})
	s.commit("Show the dashboard", map[string]string{"cluster.yaml": settings})
	s.commit("Open the shop "+markup, map[string]string{stage.Path("shop"): shop("1", 1), "deployments/shop/jaco.yaml": routes, stage.Path("store"): store})
	s.Push()
	s.Converge()
	s.page = browser.Start(t, &s.Member(0).Node.Space, browser.Config{})

	t.Run("changes are seen", s.changes)
	t.Run("logs need a login", s.logsNeedLogin)
	t.Run("views", s.views)
	t.Run("keyboard", s.keyboard)
	t.Run("nothing changes", s.nothingChanges)
	t.Run("from outside", s.outside)
	t.Run("every view follows", s.follows)
	t.Run("revocation", s.revocation)
}

func (s *suite) commit(message string, files map[string]string) string {
	s.T.Helper()
	return rig.Must[string](s.T)(s.Repo.CommitFiles(s.T.Context(), files, rig.CommitOptions{Message: message, Key: s.Alice}))
}

// shows waits until the element at selector contains want. It logs waits of more than a second.
func (s *suite) shows(t *testing.T, selector, want string) {
	t.Helper()
	begin := time.Now()
	rig.Eventually(t, showTime, selector+" to show "+want, func(ctx context.Context) (bool, string) {
		text, err := s.page.Text(ctx, selector)
		return err == nil && strings.Contains(text, want), fmt.Sprintf("%q, %v", text, err)
	}, s.Cluster)
	if took := time.Since(begin); took > time.Second {
		t.Logf("%q appeared in %s after %s", want, selector, took.Round(10*time.Millisecond))
	}
}

// changes checks that the open start page shows cluster changes without a reload.
func (s *suite) changes(t *testing.T) {
	ctx := t.Context()
	must(t, s.page.See(ctx, "light", 1280))
	must(t, s.page.Open(ctx, local+"/"))
	s.shows(t, "#live", "live")
	s.shows(t, "#deployment-shop", "Healthy")
	must(t, s.page.Eval(ctx, "window.untouched = true", nil))

	s.commit("Open the bank", map[string]string{stage.Path("bank"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1, Check: time.Second})})
	s.Push()
	s.Eventually(deployTime, "bank to await approval", func(st *status.Status) (bool, string) {
		return len(st.Sync.Pending) == 1, stage.Summary(st)
	}, s.Member(0))
	s.shows(t, "main", "bank needs approval from bob")
	s.shows(t, "main pre", "jaco audit review --sign")

	s.commit("More room", map[string]string{stage.Path("shop"): shop("2", 1)})
	s.Push()
	s.Eventually(deployTime, "shop to be updated", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		return stage.Whole(d) && d.Services[0].Updated == 1 && strings.HasSuffix(d.Services[0].Image, ":2"), stage.Summary(st)
	}, s.Member(0))
	revision := stage.Deployment(s.Member(0).Status(), "shop").Revision
	s.shows(t, "#deployment-shop .commit", revision[:12])
	var untouched bool
	must(t, s.page.Eval(ctx, "window.untouched === true", &untouched))
	if !untouched {
		t.Error("the page was reloaded")
	}
}

// views navigates to every page by clicking links, and takes screenshots.
func (s *suite) views(t *testing.T) {
	for _, view := range []struct{ name, from, click, shows, want string }{
		{"fleet", "/", "", "h1", "Fleet"},
		{"deployment", "/", "#deployment-shop th a", "main", "More room"},
		{"log", "/deployments/shop", "a[href='/deployments/shop/logs']", ".lines", "listens on"},
		{"revision", "/deployments/shop", ".history .commit", "main", "all services healthy"},
		{"waiting", "/", ".card .commit", "main", "Eligible signers: bob"},
		{"nodes", "/", "nav a[href='/nodes']", "table.mesh", s.Member(1).Name()},
		{"routes", "/", "nav a[href='/routes']", "main", "shop.example.com"},
		{"data", "/", "nav a[href='/data']", "main", "jaco_store_data"},
		{"jobs", "/", "nav a[href='/jobs']", "main", "No jobs"},
		{"audit", "/", "nav a[href='/audit']", "table", "revision claimed"},
		{"entry", "/audit", "td.number a", "main", "verified the hash chain from this entry"},
	} {
		ctx := t.Context()
		must(t, s.page.See(ctx, "light", 1280))
		must(t, s.page.Open(ctx, local+view.from))
		s.shows(t, "#live", "live")
		if view.click != "" {
			must(t, s.page.Click(ctx, view.click))
		}
		s.shows(t, view.shows, view.want)
		s.shows(t, "#live", "live")
		s.harmless(t, s.page)
		pictures(t, s.page, view.name)
	}
}

// harmless checks that the page escapes user-supplied markup and does not contain the secret.
func (s *suite) harmless(t *testing.T, page *browser.Browser) {
	t.Helper()
	var found struct {
		Title string
		Alien int
		Text  string
	}
	must(t, page.Eval(t.Context(), `({title: document.title, alien: document.querySelectorAll("[onerror], main script, main img").length, text: document.documentElement.outerHTML})`, &found))
	if found.Title == "taken" || found.Alien > 0 {
		t.Errorf("user-supplied markup was interpreted on page %q", found.Title)
	}
	if strings.Contains(found.Text, secret) {
		t.Errorf("the page %q shows the value of a variable", found.Title)
	}
}

// pictureDirectory creates the directory for screenshots and returns its path.
func pictureDirectory(t *testing.T) string {
	t.Helper()
	directory := filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "tmp", "dashboard")
	must(t, os.MkdirAll(directory, 0o755))
	return directory
}

// pictures saves screenshots of the page in light mode, in dark mode and at phone width. It also checks
// that the page fits a phone.
func pictures(t *testing.T, page *browser.Browser, name string) {
	t.Helper()
	directory := pictureDirectory(t)
	for _, look := range []struct {
		name, scheme string
		width        int
	}{{"light", "light", 1280}, {"dark", "dark", 1280}, {"phone", "light", phoneWidth}} {
		must(t, page.See(t.Context(), look.scheme, look.width))
		path := filepath.Join(directory, name+"-"+look.name+".png")
		must(t, os.WriteFile(path, rig.Must[[]byte](t)(page.Picture(t.Context())), 0o644))
	}
	t.Logf("pictures: %s", filepath.Join(directory, name+"-*.png"))
	wantFitsPhone(t, page, name)
}

// phoneWidth is the width of a phone's screen, in pixels.
const phoneWidth = 390

// wantFitsPhone checks that neither the page nor any of its tables needs horizontal scrolling on a phone.
func wantFitsPhone(t *testing.T, page *browser.Browser, name string) {
	t.Helper()
	must(t, page.See(t.Context(), "light", phoneWidth))
	var wide []string
	must(t, page.Eval(t.Context(), fmt.Sprintf(`[document.documentElement, ...document.querySelectorAll(".scroll")]
		.filter(e => e.scrollWidth > e.clientWidth || e.clientWidth > %d)
		.map(e => (e.ariaLabel ?? e.tagName) + ": " + e.scrollWidth + " pixels")`, phoneWidth), &wide))
	if len(wide) > 0 {
		t.Errorf("%s does not fit a phone: %q", name, wide)
	}
}

// keyboard opens a deployment and filters the audit log using only the keyboard.
func (s *suite) keyboard(t *testing.T) {
	ctx := t.Context()
	must(t, s.page.See(ctx, "light", 1280))
	must(t, s.page.Open(ctx, local+"/"))
	s.shows(t, "#live", "live")
	s.tabTo(t, "/deployments/shop")
	must(t, s.page.Press(ctx, "Enter"))
	s.shows(t, "h1", "shop")
	s.shows(t, "#live", "live")
	s.tabTo(t, "/audit")
	must(t, s.page.Press(ctx, "Enter"))
	s.shows(t, "h1", "Audit log")
	s.shows(t, "#live", "live")
	s.tabTo(t, "type")
	must(t, s.page.Type(ctx, "cluster-initialized"))
	s.shows(t, "tbody tr:only-child", "cluster initialized")
	var focus string
	must(t, s.page.Eval(ctx, "document.activeElement.name", &focus))
	if focus != "type" {
		t.Errorf("focus after the page update = %q, want \"type\"", focus)
	}
}

// tabTo presses Tab until the focus is on the link with href want or the field named want. Every
// element on the way must show a focus outline.
func (s *suite) tabTo(t *testing.T, want string) {
	t.Helper()
	for range 100 {
		must(t, s.page.Press(t.Context(), "Tab"))
		var at struct {
			Name    string
			Visible bool
		}
		must(t, s.page.Eval(t.Context(), `(() => { const e = document.activeElement;
			return {name: e.getAttribute("href") || e.name || "", visible: getComputedStyle(e).outlineStyle !== "none"} })()`, &at))
		if !at.Visible {
			t.Errorf("the focus on %q has no visible indicator", at.Name)
		}
		if at.Name == want {
			return
		}
	}
	t.Fatalf("the Tab key does not reach %s", want)
}

// nothingChanges checks that the dashboard is read-only: the pages must reject POST, PUT, PATCH,
// DELETE and OPTIONS.
func (s *suite) nothingChanges(t *testing.T) {
	client := s.Member(0).Node.NetNS.HTTPClient()
	before := rig.Must[[]byte](t)(json.Marshal(s.Member(0).Status().Deployments))
	for _, path := range []string{"/", "/deployments/shop", "/deployments/shop/logs", "/nodes", "/routes", "/data", "/jobs", "/audit", "/audit/1", "/events", "/assets/live.js"} {
		for _, method := range []string{"POST", "PUT", "PATCH", "DELETE", "OPTIONS"} {
			if code, _ := ask(t, client, method, local+path); code != http.StatusMethodNotAllowed {
				t.Errorf("%s %s answers %d", method, path, code)
			}
		}
	}
	if after := rig.Must[[]byte](t)(json.Marshal(s.Member(0).Status().Deployments)); string(after) != string(before) {
		t.Errorf("deployments changed from\n%s\nto\n%s", before, after)
	}
}

func ask(t *testing.T, client *http.Client, method, url string) (int, string) {
	t.Helper()
	request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), method, url, strings.NewReader("token=x")))
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode, string(rig.Must[[]byte](t)(io.ReadAll(response.Body)))
}

// outside opens the dashboard from a machine outside the cluster, through the route in
// cluster.yaml, and tests the login.
func (s *suite) outside(t *testing.T) {
	ctx := t.Context()
	root := ""
	s.Eventually(deployTime, "a certificate for "+domain, func(st *status.Status) (bool, string) {
		for _, c := range st.Certificates {
			if c.Domain == domain && c.State == status.CertificateValid {
				root = c.Root
			}
		}
		return root != "", fmt.Sprintf("%+v", st.Certificates)
	}, s.Member(0))
	token := s.Member(0).Token("--read")
	page := browser.Start(t, &s.Rig.LAN.Space, browser.Config{Hosts: map[string]netip.Addr{domain: s.Member(0).Node.Address}, Root: []byte(root)})
	inside := s.page
	s.page = page
	defer func() { s.page = inside }()

	must(t, page.See(ctx, "light", 1280))
	rig.Eventually(t, showTime, "the login page", func(ctx context.Context) (bool, string) {
		err := page.Open(ctx, "https://"+domain+"/deployments/shop")
		return err == nil, fmt.Sprint(err)
	}, s.Cluster)
	s.shows(t, "h1", "Log in")
	var text string
	must(t, page.Eval(ctx, "document.documentElement.outerHTML", &text))
	for _, known := range []string{"shop", "bank", "alice", s.Member(1).Name(), "stage"} {
		if strings.Contains(text, known) {
			t.Errorf("the page contains %q without a login", known)
		}
	}
	pictures(t, page, "login")
	s.logIn(t, "jaco-read-1.wrong")
	s.shows(t, "#problem", "truncated or altered")
	s.logIn(t, token)
	s.shows(t, "#deployment-shop", "Healthy")
	s.shows(t, "#live", "live")
	s.harmless(t, page)
	var cookies string
	must(t, page.Eval(ctx, "document.cookie", &cookies))
	if cookies != "" {
		t.Errorf("the cookie is readable by scripts: %s", cookies)
	}
	must(t, page.Click(ctx, "footer button"))
	s.shows(t, "h1", "Log in")

	s.logIn(t, s.Member(0).Token("--read", "--name", "routed"))
	s.shows(t, "#live", "live")
	s.Member(0).Jaco("bootstrap", "token", "--revoke", "routed")
	s.shows(t, "#problem", "revoked")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
