package dashboard

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// tableRow returns the HTML of the table row with the given id.
func tableRow(t *testing.T, handler http.Handler, path, id string) string {
	t.Helper()
	w := get(handler, http.MethodGet, path)
	row := regexp.MustCompile(`(?s)<tr id="` + regexp.QuoteMeta(id) + `">.*?</tr>`).FindString(w.Body.String())
	if row == "" {
		t.Fatalf("%s (status %d) has no row %s:\n%s", path, w.Code, id, w.Body)
	}
	return row
}

func wantParts(t *testing.T, html string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(html, part) {
			t.Errorf("missing %q in:\n%s", part, html)
		}
	}
}

func TestNodeList(t *testing.T) {
	s := example(t)
	wantParts(t, tableRow(t, serve(t, s), "/nodes", "node-node-1"), `<a href="/nodes/node-1">`, "leader",
		"1.5 of 4 cores", `width="38%"`, "7.0 GiB of 8.0 GiB", `<span class="warn">88 %`, "122 GiB of 200 GiB", "1 replica</a><small>shop</small>")
	if row := tableRow(t, serve(t, s), "/nodes", "node-node-2"); strings.Contains(row, "%") || strings.Contains(row, "shop") {
		t.Errorf("a node without measurements or replicas shows some:\n%s", row)
	}

	s.status.Nodes[1].State = cluster.NodeReady
	for i := range maxNodeDeployments + 2 {
		replicas := []status.Replica{{Node: "node-2", Phase: cluster.Running}, {Node: "node-2", Phase: cluster.Running}}
		s.status.Deployments = append(s.status.Deployments, status.Deployment{Name: fmt.Sprint("app", i), Services: []status.Service{{Replicas: replicas}}})
	}
	wantParts(t, tableRow(t, serve(t, s), "/nodes", "node-node-2"), "<small>app0, app1,", "app7 and 2 more")
}

func TestNodePage(t *testing.T) {
	s := example(t)
	s.status.Deployments = append(s.status.Deployments, status.Deployment{Name: "wiki", Services: []status.Service{{Name: "web", Replicas: []status.Replica{
		{ID: "crashed", Slot: 1, Node: "node-1", Phase: cluster.Failed},
		{ID: "finished", Slot: 2, Node: "node-1", Phase: cluster.Complete},
		{ID: "elsewhere", Slot: 3, Node: "node-2", Phase: cluster.Running},
	}}}})
	handler := serve(t, s)
	wantParts(t, tableRow(t, handler, "/nodes/node-1", "replica-r1abcdefghij"), `href="/deployments/shop"`, "api.1", "shop:1@", "/deployments/shop/logs?service=api&amp;slot=1")
	body := get(handler, http.MethodGet, "/nodes/node-1").Body.String()
	wantParts(t, body, "1.5 of 4 cores", "zone=a", "-1.2 s", "memory 40 %", "volume-node-1-jaco_shop_data", "&lt; 1 MiB")
	if crashed := strings.Index(body, "replica-crashed"); crashed < 0 || crashed > strings.Index(body, "replica-r1abcdefghij") {
		t.Error("the failed replica is not listed first")
	}
	for _, other := range []string{"replica-finished", "replica-elsewhere", "volume-node-2"} {
		if strings.Contains(body, other) {
			t.Errorf("the page lists %s", other)
		}
	}
	if w := get(handler, http.MethodGet, "/nodes/none"); w.Code != http.StatusNotFound {
		t.Errorf("unknown node: status %d", w.Code)
	}
}
