package upgrade

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	adminPage, blogPage = domain + "/admin", "blog.example.com/"
	// refused is the response of the auth service, which refuses every request.
	refused    = http.StatusInternalServerError
	openRoutes = routes + "  - {domain: blog.example.com, tls: off, service: blog, port: 8080}\n"
	loginRoute = "  - {domain: " + domain + ", path: /admin, tls: off, service: web, port: 8080, auth: {forward: {service: gate, port: 8080}}}\n"
)

// TestLoginWithOldNodes adds a login to an open route while some nodes run a release without logins.
func TestLoginWithOldNodes(t *testing.T) {
	stage.Full(t)
	for _, commit := range []string{rig.FirstRelease, rig.SecondRelease} {
		t.Run(commit, func(t *testing.T) {
			old := buildRelease(t, commit)
			present := presentRelease(t)
			newRollingWithSpares(t, old, 4, 1).addLoginAndUpgrade(old, present)
		})
	}
}

func (f *rolling) addLoginAndUpgrade(old, present release) {
	n1, n2, n3, late := f.Named("n1"), f.Named("n2"), f.Named("n3"), f.Named("n4")
	const onN2 = "      placement: {constraints: [\"node.hostname == n2\"]}\n"
	f.Deploy(map[string]string{routesFile: openRoutes, stage.Path("shop"): stage.Compose(
		stage.Service{Name: "web", Tag: "1", Replicas: 1, Extra: onN2},
		stage.Service{Name: "blog", Tag: "1", Replicas: 1, Extra: onN2},
		stage.Service{Name: "gate", Tag: "1", Replicas: 1, Extra: onN2, Env: map[string]string{"MESSAGE_FILE": "/missing"}},
	)})
	f.responds(adminPage, http.StatusOK, n1, n2, n3)
	running := f.Started("shop")

	f.Check(f.restart(n1, present))
	f.Check(f.restart(n2, present))
	f.Commit(map[string]string{routesFile: openRoutes + loginRoute})
	f.Push()
	n2.JacoFails(3, "status", "--wait", "--timeout", "20s") // triggers a fetch
	f.responds(adminPage, refused, n1, n2)
	f.responds(adminPage, http.StatusBadGateway, n3)
	f.responds(blogPage, http.StatusOK, n1, n2, n3)
	f.reports(n2, "node n3 runs jacod "+old.version)

	f.t.Log("an old node joins, and a node is downgraded")
	late.Jaco(stage.JoinArgs(n2.Server(), n2.Token())...)
	f.reports(n2, "node n4 runs jacod "+old.version)
	f.Check(f.restart(n1, old))
	f.reports(n2, "node n1 runs jacod "+old.version)
	f.staysClosed(n1, n3, late)

	f.t.Log("the last nodes are upgraded, at first without the edge of n3")
	f.Check(f.restart(n1, present))
	f.Check(f.restart(late, present))
	f.Check(link(n3.Node, present))
	f.Check(n3.Stop(f.t.Context()))
	f.Check(n3.Start(f.t.Context()))
	f.reports(n2, "restart jacod-edge` on n3")
	f.responds(adminPage, http.StatusServiceUnavailable, n3)
	f.responds(domain+"/x/..%2fadmin/../", http.StatusServiceUnavailable, n3)
	f.responds(blogPage, http.StatusOK, n3)
	f.Check(f.restart(n3, present))
	f.responds(adminPage, refused, n1, n2, n3, late)
	f.responds(domain+"/", http.StatusOK, n1, n2, n3, late)
	n2.Converge()

	f.t.Log("an old edge starts from the saved state")
	f.Check(n3.Stop(f.t.Context()))
	f.Check(n3.StopEdge(f.t.Context()))
	f.Check(link(n3.Node, old))
	rig.Must[*rig.Proc](f.t)(n3.StartEdge(f.t.Context()))
	f.responds(blogPage, http.StatusOK, n3)
	f.responds(adminPage, http.StatusServiceUnavailable, n3)
	if now := f.Started("shop"); !maps.Equal(now, running) {
		f.t.Errorf("containers changed from %q to %q", running, now)
	}
}

// responds waits until each member responds to a request for a page with the given status.
func (f *rolling) responds(page string, want int, members ...stage.Member) {
	f.t.Helper()
	for _, m := range members {
		rig.Eventually(f.t, settleTime, fmt.Sprintf("%s to respond to %s with %d", m.Name(), page, want), func(ctx context.Context) (bool, string) {
			code, body, err := get(ctx, f.Rig.LAN.NetNS, m.Node, page)
			return code == want, fmt.Sprintf("%d %.200q %v", code, body, err)
		}, m)
	}
}

// staysClosed checks that the members do not serve the protected page.
func (f *rolling) staysClosed(members ...stage.Member) {
	f.t.Helper()
	for _, m := range members {
		code, body, err := get(f.t.Context(), f.Rig.LAN.NetNS, m.Node, adminPage)
		if f.t.Logf("%s: %d %v", m.Name(), code, err); code == http.StatusOK {
			f.t.Errorf("%s serves the protected page: %q", m.Name(), body)
		}
	}
}

// reports waits until the member's status warns with the given text, and checks that the deployment
// does not count as rolled out.
func (f *rolling) reports(m stage.Member, text string) {
	f.t.Helper()
	f.Eventually(settleTime, "a warning with "+text, func(st *status.Status) (bool, string) {
		return slices.ContainsFunc(st.Cluster.Warnings, func(w string) bool { return strings.Contains(w, text) }), fmt.Sprint(st.Cluster.Warnings, summary(st))
	}, m)
	if out := m.JacoFails(3, "status", "--exit-code"); !strings.Contains(out, text) {
		f.t.Errorf("status does not show %q:\n%s", text, out)
	}
}
