package delivery

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

// office is a cluster with the environments prod and staging. Each change of production needs two of its three signers.
type office struct {
	*stage.Cluster
	keys   map[string]*rig.Key
	clones map[string]*rig.Repo
}

// marker is part of the name, the log and the commit message of a deployment that a limited token must not see.
const marker = "zebra"

// TestFirstWeek runs the steps in order. Each step builds on the state that the previous steps left.
func TestFirstWeek(t *testing.T) {
	o := newOffice(t)
	for _, step := range []struct {
		name string
		play func(*office, *testing.T)
	}{
		{"the approver sees every commit", (*office).reviewTwoCommits},
		{"one person rolls back", (*office).rollBackAlone},
		{"a limited token", (*office).limitedToken},
		{"the webhook's secret is in cluster.yaml", (*office).webhookSecret},
		{"a colleague leaves", (*office).colleagueLeaves},
		{"a context outlives its server", (*office).loseServer},
	} {
		if !t.Run(step.name, func(t *testing.T) { o.In(t); step.play(o, t) }) {
			return
		}
	}
}

func newOffice(t *testing.T) *office {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Transport: stage.HTTP, NoInit: true})
	o := &office{Cluster: c, keys: map[string]*rig.Key{"bob": c.NewKey("bob"), "carol": c.NewKey("carol")}, clones: map[string]*rig.Repo{}}
	c.Commit(map[string]string{"trust.yaml": officeTrust(2, "bob", "carol"), "keys/bob.pub": o.keys["bob"].Public, "keys/carol.pub": o.keys["carol"].Public})
	c.Push()
	c.InitOn(c.Member(0), "office", "--environment", "prod", "--environment", "staging")
	c.Join(c.Member(1))
	o.clones["alice"], o.clones["bob"], o.clones["carol"] = c.Repo, c.Clone(o.keys["bob"]), c.Clone(o.keys["carol"])
	users := stage.Reencrypt(t, "../ingress/testdata/users.sops.txt", "../../../desired/sops/testdata/identity.txt", c.Member(0).Jaco("status", "recipient", "shop@prod"))
	o.publish("Open the shop", map[string]string{
		shop + "compose.yaml": release("1", nil), shop + "env/staging/.env": "", shop + "env/prod/users.sops.txt": users,
		shop + "env/prod/login.yaml": "secrets:\n  users: {file: env/prod/users.sops.txt}\n", shop + "env/prod/jaco.yaml": adminRoutes(", auth: {basic: users}"),
		stage.Path("hello"): release("1", nil),
	})
	wantInOrder(t, o.approve("bob", "shop@prod"), "Change of hello", "Change of shop")
	c.Member(0).Converge()
	return o
}

func officeTrust(version int, colleagues ...string) string {
	signers := ""
	for _, name := range colleagues {
		signers += fmt.Sprintf("  %s: {keys: [keys/%[1]s.pub]}\n", name)
	}
	return trustfile.Extend(stage.TrustFile, version, signers, `  - {paths: ["deployments/**"], environments: [prod], approvals: 2}
environments: [prod, staging]
`)
}

func release(tag string, env map[string]string) string {
	return stage.Compose(stage.Service{Name: "web", Tag: tag, Replicas: 1, Env: env})
}

func adminRoutes(auth string) string {
	open := strings.Replace(route(prodHost), "{domain:", "{auth: none, domain:", 1)
	return "files: [compose.yaml, login.yaml]\n" + open + "  - {domain: " + prodHost + ", path: /admin, strip_path: true, service: web, port: 8080, tls: off" + auth + "}\n"
}

// publish pushes a commit as alice, and waits until both nodes have accepted it.
func (o *office) publish(message string, files map[string]string) {
	o.T.Helper()
	commit := rig.Must[string](o.T)(o.Repo.CommitFiles(o.T.Context(), files, rig.CommitOptions{Message: message, Key: o.Alice}))
	o.Push()
	o.Deliver(o.Member(0))
	o.Eventually(deployTime, "both nodes to accept "+message, func(st *status.Status) (bool, string) { return st.Sync.Accepted == commit, stage.Summary(st) })
}

// run runs a printed command in a signer's clone, against the follower, and confirms every question.
func (o *office) run(signer, command string) string {
	o.T.Helper()
	out := o.Member(1).Obey(o.clones[signer], command)
	o.Deliver(o.Member(0))
	return out
}

// obey runs the review command that a status command prints.
func (o *office) obey(signer string, args ...string) string {
	o.T.Helper()
	out := o.Member(1).Jaco(append([]string{"status"}, args...)...)
	commands := regexp.MustCompile(`(?m)jaco audit review .*$`).FindAllString(out, -1)
	if len(commands) == 0 {
		o.T.Fatal("status prints no review command:\n" + out)
	}
	return o.run(signer, commands[len(commands)-1])
}

func (o *office) approve(signer, deployment string) string {
	o.T.Helper()
	return o.run(signer, regexp.MustCompile(`jaco audit review --sign`).FindString(o.Member(1).Jaco("status", deployment)))
}

// request sends a request from a node's own network namespace, and returns the status code and the body.
func (o *office) request(ctx context.Context, address string, header http.Header, form url.Values) (int, string) {
	method := map[bool]string{true: http.MethodGet, false: http.MethodPost}[form == nil]
	request := rig.Must[*http.Request](o.T)(http.NewRequestWithContext(ctx, method, address, strings.NewReader(form.Encode())))
	request.Header, request.Host = header, header.Get("Host")
	response, err := o.Member(1).Node.NetNS.HTTPClient().Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // a part of the body fails the caller's check
	return response.StatusCode, string(body)
}

// answers waits until production answers a request for a path with the code and the text.
func (o *office) answers(path string, code int, text string) {
	o.T.Helper()
	rig.Eventually(o.T, deployTime, fmt.Sprintf("%s to answer %d %q", path, code, text), func(ctx context.Context) (bool, string) {
		got, body := o.request(ctx, "http://"+o.Member(1).Node.Address.String()+path, http.Header{"Host": {prodHost}}, nil)
		return got == code && strings.Contains(body, text), fmt.Sprint(got, " ", body)
	}, o)
}

// wantInOrder checks that the text has all the parts, in their order.
func wantInOrder(t *testing.T, text string, parts ...string) {
	t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%q is missing or out of order in:\n%s", part, text)
		}
	}
}

const dashboard = "http://127.0.0.1:7080"

func (o *office) reviewTwoCommits(t *testing.T) {
	o.publish("Open the admin page", map[string]string{shop + "env/prod/jaco.yaml": adminRoutes("")})
	o.publish("Fix a comment", map[string]string{shop + "env/prod/.env": "# a comment\n"})
	o.answers("/admin", http.StatusUnauthorized, "")
	wantInOrder(t, o.Member(1).Jaco("status"), "shop@prod:", "bob or carol must approve it; signed by alice")
	const danger = "route shop.test/admin no longer requires a login"
	for _, path := range []string{"/", "/deployments/shop@prod", "/revisions/" + o.Head()} {
		_, page := o.request(t.Context(), dashboard+path, http.Header{}, nil)
		wantInOrder(t, page, danger, "Open the admin page", "Fix a comment", "jaco audit review --sign")
	}
	wantInOrder(t, o.approve("carol", "shop@prod"),
		"alice  Open the admin page", "alice  Fix a comment", "+# a comment", "auth: {basic: users}", danger, "Pushed")
	o.answers("/admin", http.StatusOK, "version 1")
}

func (o *office) rollBackAlone(t *testing.T) {
	o.Member(1).Converge()
	o.Check(o.Repo.Write(map[string]string{shop + "compose.yaml": release("2", map[string]string{"MESSAGE": "wrong"})}))
	wantInOrder(t, o.run("alice", "jaco status plan"), "shop@prod", "image: "+stage.Image+":1 → 2")
	o.publish("Release 2", nil)
	o.approve("bob", "shop@prod")
	o.Member(1).Converge()
	o.answers("/", http.StatusOK, "version 2")

	wantInOrder(t, o.obey("alice", "shop@prod"), "Rollback of shop@prod", "Release 2", ":2 → 1", "runs until a commit")
	o.answers("/", http.StatusOK, "version 1")
	o.publish("An unrelated change", map[string]string{"README.md": "text\n"})
	wantInOrder(t, o.Member(0).Jaco("status", "--wait"), "shop@prod", "Held", "Healthy", "alice requested it", "Running now:")
	wantInOrder(t, o.Member(0).Jaco("audit"), "rollback-requested", "alice", "shop@prod", "taken-back")
	if d := stage.Deployment(o.Member(0).Status(), "shop--staging"); d.Sync != status.AxisSynced {
		t.Errorf("staging is %s: %s", d.Sync, d.Reason)
	}

	// A review needs no webhook, and the fix has kept a part of the faulty release.
	o.Check(o.Repo.Write(map[string]string{shop + "compose.yaml": release("3", map[string]string{"MESSAGE": "wrong", "FIX": "on"})}))
	wantInOrder(t, o.run("alice", "jaco status plan"), "this ends the requested rollback of shop@prod", "MESSAGE: (none) → wrong")
	o.Commit(nil)
	o.Push()
	wantInOrder(t, o.run("carol", "jaco audit review shop@prod --sign"),
		"Net change of shop@prod", ":1 → 3", "brings back web environment.MESSAGE: (none) → wrong")
	o.Member(1).Converge()
	o.answers("/", http.StatusOK, "version 3")
}

// limitedToken calls every command and follows every link with a token for staging.
func (o *office) limitedToken(t *testing.T) {
	o.publish("Add "+marker, map[string]string{
		stage.Path(marker): release("1", map[string]string{"VERSION": marker}), "deployments/" + marker + "/env/staging/jaco.yaml": route(marker + ".test"),
	})
	hidden, node := o.Head(), o.Member(1)
	node.Converge()
	wantInOrder(t, node.Jaco("status", "logs", marker+"@staging"), marker)
	token, file := o.Member(0).Token("--read", "--deployment", "shop@staging"), filepath.Join(node.Node.Dir, "token")
	o.Check(os.WriteFile(file, []byte(token), 0o600))
	replica := stage.FindService(node.Status(), marker+"--staging", "web").Replicas[0].ID
	for command, allowed := range map[string]bool{
		"status": true, "status -o json": true, "status --wait --revision " + hidden: true, "status shop@staging --wait --revision " + hidden: true,
		"status events -o json": true, "audit -o json": true, "audit --all": true, "status logs shop@staging": true, "status usage shop@staging -o json": true,
		"status shop@staging --receipt": true, "status recipient shop@staging": true,
		"status logs shop@prod": false, "status usage shop@prod": false, "status shop@prod --receipt": false, "status recipient cluster": false,
		"audit show " + hidden: false, "audit trace " + replica: false, "audit export --output " + file + ".bundle": false, "status plan " + o.Repo.Dir: false,
	} {
		out, err := node.Run(t.Context(), append([]string{"--server", node.Server(), "--token-file", file}, strings.Fields(command)...)...)
		if all := fmt.Sprint(out, err); strings.Contains(all, marker) || (err == nil) != allowed && !strings.HasPrefix(command, "audit show") {
			t.Errorf("jaco %s: %s", command, all)
		}
	}

	form := http.Header{"Accept": {"text/plain"}, "Content-Type": {"application/x-www-form-urlencoded"}}
	_, session := o.request(t.Context(), dashboard+"/login", form, url.Values{"token": {token}})
	queue, seen := []string{"/", "/audit?all=1", "/revisions/" + hidden, "/deployments/shop"}, map[string]bool{}
	for entry := range 300 {
		queue = append(queue, fmt.Sprint("/audit/", entry))
	}
	for ; len(queue) > 0; queue = queue[1:] {
		if !seen[queue[0]] {
			seen[queue[0]] = true
			_, page := o.request(t.Context(), dashboard+queue[0], http.Header{"Jaco-Session": {session}}, nil)
			if strings.Contains(page, marker) {
				t.Fatalf("the page %s has the marker:\n%s", queue[0], page)
			}
			for _, link := range regexp.MustCompile(`href="(/[^"#]*)`).FindAllStringSubmatch(page, -1) {
				queue = append(queue, strings.ReplaceAll(link[1], "&amp;", "&"))
			}
		}
	}
	if !seen["/deployments/shop--staging/logs"] {
		t.Errorf("no page links to the log of shop@staging: %v", seen)
	}
	if code, page := o.request(t.Context(), dashboard+"/deployments/"+marker+"@staging/logs", http.Header{"Jaco-Session": {session}}, nil); code != http.StatusNotFound {
		t.Errorf("the hidden log answers %d:\n%s", code, page)
	}
}

func (o *office) colleagueLeaves(t *testing.T) {
	o.publish("Greet", map[string]string{stage.Path("hello"): release("2", nil), shop + "env/prod/.env": "# bob approves\n"})
	o.run("bob", "jaco audit review --sign")
	o.Member(1).Converge()
	o.Check(o.Repo.Write(map[string]string{"trust.yaml": officeTrust(3, "carol")}))
	wantInOrder(t, o.run("alice", "jaco status plan"), "this removes the signer bob", "incidents.md#a-colleague-leaves")
	o.publish("bob leaves", nil)
	wantInOrder(t, o.Member(1).Jaco("status"), "PolicyOutdated  hello@prod", "PolicyOutdated  shop@prod")

	// The revision that bob has approved is still the target of an automatic rollback.
	working := o.Head()
	o.publish("Break hello", map[string]string{stage.Path("hello"): release("2", map[string]string{"EXIT_AFTER": "0"})})
	o.run("carol", "jaco audit review hello --sign")
	o.Eventually(deployTime, "hello to be rolled back", func(st *status.Status) (bool, string) {
		return strings.Contains(stage.Deployment(st, "hello").Reason, "Healthy"), stage.Summary(st)
	})
	wantInOrder(t, o.Member(1).JacoFails(3, "status", "hello", "--wait"), "was rolled back", "Last log lines", "  | web 2 listens", "Running now: revision", "To fix it")
	rig.Must[string](t)(o.Repo.Git(t.Context(), "checkout", working, "--", "deployments"))
	o.publish("Repair hello", nil)

	wantInOrder(t, o.run("carol", "jaco audit review --sign"),
		"Change of hello@prod", "All files of shop@prod", "Approve hello@prod, shop@prod?")
	o.Member(1).Converge()
}

func (o *office) webhookSecret(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	encrypted := rig.Must[string](t)(stage.Encrypt(o.Member(0).Jaco("status", "recipient", "cluster"), []byte(secret+"\n")))
	o.publish("Add a webhook", map[string]string{"cluster.yaml": fmt.Sprintf("ingress: {webhook_secret: %q}\n", encrypted)})
	for _, on := range o.Members() {
		for token, want := range map[string]int{secret: http.StatusAccepted, "wrong": http.StatusUnauthorized} {
			if code, body := o.request(t.Context(), "http://"+on.WebhookAddress()+"/webhook", http.Header{"X-Gitlab-Token": {token}}, url.Values{"a": {token}}); code != want {
				t.Errorf("%s answers the token %s with %d: %s", on.Name(), token, code, body)
			}
		}
	}
}

func (o *office) loseServer(t *testing.T) {
	laptop := fmt.Sprintf("export XDG_CONFIG_HOME=%q JACO_CONTEXT=office; %q ", t.TempDir(), rig.Must[string](t)(rig.Bin("jaco")))
	rig.Must[string](t)(o.Repo.Shell(t.Context(), laptop+"bootstrap context create office --server "+o.Member(1).Server()+
		" --token-file - <<END\n"+o.Member(0).Token("--read")+"\nEND\n"+laptop+"status"))
	o.Kill(o.Member(1))
	wantInOrder(t, rig.Must[string](t)(o.Repo.Shell(t.Context(), laptop+"status -o json")), `"node": "`+o.Member(0).Name())
}
