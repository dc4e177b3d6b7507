package ingress

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// usersFixture is the output of `htpasswd -nbB -C 10 ada first-password`, encrypted by sops to the
	// key in fixtureKey.
	usersFixture = "testdata/users.sops.txt"
	fixtureKey   = "../../../desired/sops/testdata/identity.txt"
	usersFile    = "deployments/admin/users.sops.txt"
)

const loginTrust = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
allow:
  - {deployment: admin, privileges: ["auth:check.sso"]}
`

const loginRoutes = `routes:
  - {domain: open.example.com, tls: off, service: web, port: 8080, auth: none}
  - {domain: basic.example.com, tls: off, service: web, port: 8080, auth: none}
  - {domain: basic.example.com, path: /admin, strip_path: true, tls: off, service: web, port: 8080, auth: {basic: users}}
  - {domain: forward.example.com, tls: off, service: web, port: 8080, auth: none}
  - domain: forward.example.com
    path: /admin
    strip_path: true
    tls: off
    service: web
    port: 8080
    auth: {forward: {service: check.sso, port: 8080, path: /auth, headers: [Remote-User]}}
`

func adminCompose(flag string) string {
	return stage.PeerCompose(stage.Peers{Name: "web", Replicas: 1, Networks: []string{"front"}, Extra: "    command: [" + flag + "]\n"}) +
		"secrets:\n  users: {file: users.sops.txt}\n"
}

func ssoCompose(replicas int) string {
	return stage.PeerCompose(stage.Peers{Name: "check", Replicas: replicas, Networks: []string{"private"}, Extra: "    command: [-login]\n"})
}

// TestLogins checks basic and forward auth on every node. One node is not a voter, and at least two
// nodes run no replica. The subtests share one cluster and depend on each other.
func TestLogins(t *testing.T) {
	stage.Full(t)
	f := &trial{t: t, Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: nodes, Transport: stage.HTTP, Images: []rig.Image{stage.NewPeerImage(t)}})}
	f.Commit(map[string]string{"trust.yaml": loginTrust})
	f.Deploy(map[string]string{
		stage.Path("admin"): adminCompose("-login"), "deployments/admin/jaco.yaml": loginRoutes, stage.Path("sso"): ssoCompose(1),
		usersFile: stage.Reencrypt(t, usersFixture, fixtureKey, f.Any().Jaco("status", "recipient", "admin")),
	})
	f.Settle(settleTime)
	for _, step := range []struct {
		name string
		run  func(*trial)
	}{
		{"the service receives only the real identity", checkIdentity},
		{"no request passes without a login", checkRefusals},
		{"the edge restarts without jacod", checkLoginsWithoutJacod},
		{"the password file changes", checkPasswordChanges},
		{"the auth service stops", checkStoppedAuthService},
	} {
		t.Run(step.name, func(t *testing.T) {
			f.In(t)
			step.run(&trial{Cluster: f.Cluster, t: t})
		})
	}
}

func passwordHeader(password string) http.Header {
	return http.Header{"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte("ada:"+password))}}
}

func sessionHeader() http.Header { return http.Header{"Cookie": {"user=ada"}} }

// send sends a request for a raw target to one node.
func (f *trial) send(ctx context.Context, m stage.Member, method, host, target string, header http.Header) (answer, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+host, nil)
	if err != nil {
		return answer{}, fmt.Errorf("create request: %w", err)
	}
	request.URL.Opaque, request.Header = target, header
	return f.clientOf(m, nil).do(request)
}

// expectAdmin waits until each member responds to a request for /admin/headers with a status. It returns
// the bodies.
func (f *trial) expectAdmin(members []stage.Member, host string, header http.Header, status int) (bodies []string) {
	f.t.Helper()
	for _, m := range members {
		var a answer
		rig.Eventually(f.t, settleTime, fmt.Sprintf("%s on %s to answer %d", host, m.Name(), status), func(ctx context.Context) (bool, string) {
			var err error
			if a, err = f.send(ctx, m, http.MethodGet, host, "/admin/headers", header); err != nil {
				return false, err.Error()
			}
			return a.StatusCode == status, a.Status + " " + a.body + f.trouble(m)
		}, f)
		bodies = append(bodies, a.body)
	}
	return bodies
}

// expectWarning waits until `jaco status` prints text.
func (f *trial) expectWarning(text string) {
	f.t.Helper()
	rig.Eventually(f.t, settleTime, "jaco status to print "+text, func(context.Context) (bool, string) {
		out := f.Any().Jaco("status")
		return strings.Contains(strings.Join(strings.Fields(out), " "), text), out
	}, f)
}

func checkIdentity(f *trial) {
	for host, header := range map[string]http.Header{"basic.example.com": passwordHeader("first-password"), "forward.example.com": sessionHeader()} {
		header["Remote-User"], header["Remote_User"], header["Connection"] = []string{"forged"}, []string{"forged"}, []string{"Remote-User"}
		for _, body := range f.expectAdmin(f.Members(), host, header, http.StatusOK) {
			if !strings.Contains(body, "Remote-User: ada\r\n") || strings.Contains(body, "forged") || strings.Contains(body, "Authorization") {
				f.t.Errorf("%s: the service received\n%s", host, body)
			}
		}
	}
	a, err := f.send(f.t.Context(), f.Any(), http.MethodGet, "open.example.com", "/headers", http.Header{"Remote-User": {"forged"}, "X-Other": {"kept"}})
	if err != nil || strings.Contains(a.body, "forged") || !strings.Contains(a.body, "kept") {
		f.t.Errorf("open route: the service received %q, %v", a.body, err)
	}
}

func checkRefusals(f *trial) {
	type attempt struct {
		method, target string
		header         http.Header
	}
	attempts := []attempt{
		{http.MethodGet, "/admin", passwordHeader("wrong")},
		{http.MethodGet, "/admin", http.Header{"Remote-User": {"ada"}, "X-Forwarded-Uri": {"/"}}},
		{http.MethodGet, "/admin/socket", http.Header{
			"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="},
		}},
	}
	for _, target := range []string{"/Admin", "/%61dmin", "/%2561dmin", "/x/../admin", "/x/..;/admin", "/admin;a", `/x\..\admin`, "/admin%2Fx", "/admin/../x"} {
		attempts = append(attempts, attempt{http.MethodGet, target, http.Header{}})
	}
	for _, method := range []string{http.MethodHead, http.MethodOptions, http.MethodPost, http.MethodConnect} {
		attempts = append(attempts, attempt{method, "/admin", http.Header{}})
	}
	for _, m := range f.Members() {
		for host, want := range map[string]int{"basic.example.com": http.StatusUnauthorized, "forward.example.com": http.StatusFound} {
			for _, try := range attempts {
				if a, err := f.send(f.t.Context(), m, try.method, host, try.target, try.header); err != nil {
					f.t.Errorf("%s, %s, %v: %v", m.Name(), host, try, err)
				} else if a.StatusCode != want {
					f.t.Errorf("%s, %s, %v: status %d, want %d", m.Name(), host, try, a.StatusCode, want)
				}
			}
		}
	}
}

func checkLoginsWithoutJacod(f *trial) {
	m := f.Members()[nodes-1]
	f.Kill(m)
	f.Check(m.KillEdge(f.t.Context()))
	rig.Must[*rig.Proc](f.t)(m.StartEdge(f.t.Context()))
	only := []stage.Member{m}
	f.expectAdmin(only, "basic.example.com", passwordHeader("first-password"), http.StatusOK)
	f.expectAdmin(only, "basic.example.com", passwordHeader("wrong"), http.StatusUnauthorized)
	f.expectAdmin(only, "forward.example.com", sessionHeader(), http.StatusOK)
	f.expectAdmin(only, "forward.example.com", http.Header{}, http.StatusFound)
	f.Start(m)
	f.Settle(settleTime)
}

func checkPasswordChanges(f *trial) {
	recipient := f.Any().Jaco("status", "recipient", "admin")
	encrypted := func(text string) string { return stage.SecretFile(f.t, recipient, map[string]string{"data": text}) }
	hash := rig.Must[[]byte](f.t)(bcrypt.GenerateFromPassword([]byte("second-password"), bcrypt.MinCost))
	before := f.Started("admin")
	for problem, content := range map[string]string{
		"line 1: the password is not hashed with bcrypt": encrypted("ada:first-password\n"),
		"sops rotate --in-place --add-age " + recipient:  string(rig.Must[[]byte](f.t)(os.ReadFile(usersFixture))),
	} {
		f.Commit(map[string]string{usersFile: content})
		f.Push()
		f.expectWarning(problem)
		f.expectWarning("admin Synced Degraded")
		f.expectAdmin(f.Members(), "basic.example.com", passwordHeader("first-password"), http.StatusServiceUnavailable)
	}
	f.Deploy(map[string]string{usersFile: encrypted("ada:" + string(hash) + "\n")})
	f.expectAdmin(f.Members(), "basic.example.com", passwordHeader("second-password"), http.StatusOK)
	f.expectAdmin(f.Members(), "basic.example.com", passwordHeader("first-password"), http.StatusUnauthorized)
	if after := f.Started("admin"); fmt.Sprint(before) != fmt.Sprint(after) {
		f.t.Errorf("containers changed from %v to %v", before, after)
	}
	// A rollback must not restore a password that the failed commit revoked.
	hash = rig.Must[[]byte](f.t)(bcrypt.GenerateFromPassword([]byte("third-password"), bcrypt.MinCost))
	f.Commit(map[string]string{
		usersFile:           encrypted("ada:" + string(hash) + "\n"),
		stage.Path("admin"): strings.Replace(adminCompose("-invalid"), "monitor: 1s", "monitor: 10s, failure_action: rollback", 1),
	})
	f.Push()
	f.expectWarning("admin Held")
	f.expectAdmin(f.Members(), "basic.example.com", passwordHeader("third-password"), http.StatusOK)
	f.expectAdmin(f.Members(), "basic.example.com", passwordHeader("second-password"), http.StatusUnauthorized)
	for _, m := range f.Members() {
		f.expectNoFileWith(m.Node.Dir, hash)
	}
}

// expectNoFileWith fails the test if a file below directory contains secret.
func (f *trial) expectNoFileWith(directory string, secret []byte) {
	var names []string
	f.Check(filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			names = append(names, entry.Name())
			if data, _ := os.ReadFile(path); bytes.Contains(data, secret) { // the file may have been deleted
				f.t.Errorf("%s contains a password hash in plaintext", path)
			}
		}
		return nil
	}))
	if !slices.Contains(names, "state.json") {
		f.t.Errorf("%s does not contain the edge's state", directory)
	}
}

func checkStoppedAuthService(f *trial) {
	f.Commit(map[string]string{stage.Path("sso"): ssoCompose(0)})
	f.Push()
	f.Any().JacoFails(3, "status", "--wait", "unknown") // only triggers a fetch
	f.expectAdmin(f.Members(), "forward.example.com", sessionHeader(), http.StatusServiceUnavailable)
	f.expectWarning("route forward.example.com/admin responds with 503: no replica of the auth service check of deployment sso is ready")
}
