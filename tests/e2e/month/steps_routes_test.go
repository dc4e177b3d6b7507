package month

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// addRoute adds a route to the blog, and returns a function that removes it.
func addRoute(m *month, domain, tls string) (remove func()) {
	file := m.blog.file("jaco.yaml")
	m.edit(file, `(?m)^routes:.*\n( *)- `, "routes:\n${1}- {domain: "+domain+", service: web, port: 8080, tls: \""+tls+"\"}\n${1}- ")
	m.blog.pushApproved("Add " + domain)
	return func() {
		m.edit(file, `(?m)^.*`+domain+`.*\n`, "")
		m.blog.pushApproved("Remove " + domain)
		m.blog.waitForRollout()
	}
}

// addDomainWithoutDNS adds a domain for which no certificate can be issued. The pipeline passes, but every check says
// that the domain is not served.
func addDomainWithoutDNS(m *month) {
	remove := addRoute(m, "news.example.com", "auto")
	if out := m.alice.Run("jaco status blog --wait"); !strings.Contains(out, "clients cannot connect with HTTPS") {
		m.t.Errorf("--wait does not name the missing certificate:\n%s", out)
	}
	m.mustPrint("jaco status blog --exit-code || echo exit $?", "exit 3")
	m.mustPrint(printedCommand(m, m.alice.Run("jaco status"), "To see all certificates"), `news\.example\.com`)
	remove()
	m.alice.Run("jaco status blog --exit-code")
}

// addDomainWhileNodeStalls adds a domain while jacod stalls on a node, as on a busy disk. After --wait, every node that
// the command has not named must serve the domain.
func addDomainWhileNodeStalls(m *month) {
	isNeeded := func(n stage.Member) bool {
		return slices.Contains([]string{m.Member(0).Name(), m.Leader().Name(), m.blog.node().Name()}, n.Name())
	}
	stalled := append(slices.DeleteFunc(m.Running(), isNeeded), m.Member(1))[0]
	remove := addRoute(m, "news.test", "off")
	m.Check(stalled.Pause(m.t.Context()))
	resumed := make(chan error, 1)
	time.AfterFunc(1500*time.Millisecond, func() { resumed <- stalled.Resume(m.root.Context()) })
	out := m.alice.Run("jaco status blog --wait")
	news := site{deployment: deployment{m: m, name: "news"}}
	for _, n := range m.Running() {
		if _, err := news.request(m.t.Context(), n.Node, http.MethodGet, "/"); err != nil && !strings.Contains(out, n.Status().Cluster.Node+" is not live") {
			m.t.Errorf("%v\n%s", err, out)
		}
	}
	m.Check(<-resumed)
	remove()
}
