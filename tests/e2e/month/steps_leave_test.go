package month

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// leaveStep ends the cluster, so it runs after all other steps.
const leaveStep = "leave"

// departure follows the page "Leave JACO". The first node remains, with alice's shell.
type departure struct {
	*month
	nodes  []stage.Member
	shells map[string]*stage.Shell // by machine
	// names holds the node's name of each machine. A replacement server has the name of its predecessor.
	names map[string]string
}

// leave exports the deployments, and runs them under Docker Compose behind the old proxy. The customer
// keeps ordering.
func leave(m *month) {
	d := &departure{month: m, nodes: m.Running(), shells: map[string]*stage.Shell{}, names: map[string]string{}}
	kept := m.Member(0)
	for _, node := range d.nodes {
		shell := m.alice
		if node.Name() != kept.Name() {
			shell = m.NewShell(m.t, node, m.Alice, m.Repo)
		}
		shell.Write(map[string]string{"bin/systemctl": "#!/bin/sh\nexit 3\n"}) // the rig has no systemd
		d.shells[node.Name()] = shell
		d.names[node.Name()] = node.Status().Cluster.Node
	}
	d.checkOutdatedExport()

	d.follow("Export", []stage.Member{kept})
	d.checkComposeRefuses("shop", "beside JACO's containers")
	databaseNode, _ := m.RunningContainer(m.database.name, "db")
	d.follow("Stop JACO", d.nodes)
	if databaseNode.Name != kept.Name() {
		m.alice.Run("sh ~/stacks/leave.sh prepare")
		d.checkComposeRefuses(m.database.name, "without the live database")
	}
	d.follow("Collect the data", slices.DeleteFunc(slices.Clone(d.nodes), func(n stage.Member) bool { return n.Name() == kept.Name() }))
	d.follow("Start Compose", []stage.Member{kept})
	m.alice.Run("cd ~/srv/proxy && docker compose -f *.before-jaco up -d")
	d.checkServedByCompose(kept.Node)
	d.checkStagingUnderCompose()
}

// checkOutdatedExport checks that an export from before a release stops nothing.
func (d *departure) checkOutdatedExport() {
	d.alice.Run("git fetch -q && jaco bootstrap export ~/outdated")
	promoteBuild(d.month)
	node := d.shop.node().Name()
	out, code := d.shells[node].Try(fmt.Sprintf("sh %s/outdated/leave.sh stop %s", d.alice.Home, d.names[node]))
	if code == 0 || !strings.Contains(out, "the export is outdated") {
		d.t.Fatalf("leave.sh of an outdated export exited with %d:\n%s", code, out)
	}
	checkHealthyIsServed(d.month)
}

func (d *departure) checkComposeRefuses(folder, when string) {
	out, code := d.alice.Try("cd ~/stacks/" + folder + " && docker compose up -d")
	if code == 0 || !strings.Contains(out, "external volume") {
		d.t.Fatalf("docker compose up exited with %d %s:\n%s", code, when, out)
	}
}

// follow runs each command of a section on the given nodes. It replaces systemd and scp, which the rig lacks.
func (d *departure) follow(section string, nodes []stage.Member) {
	ctx := d.t.Context()
	for _, line := range stage.SectionCommands(d.t, "docs/operate/leave.md", section) {
		for _, node := range nodes {
			shell := d.shells[node.Name()]
			run := func(line string) { d.t.Logf("%s$ %s\n%s", node.Name(), line, shell.Run(line)) }
			switch {
			case line == "systemctl disable --now jacod":
				d.Check(node.Stop(ctx))
			case line == "systemctl disable --now jacod-edge":
				d.Check(node.StopEdge(ctx))
			case line == "jacod edge cleanup":
				rig.Must[string](d.t)(node.CleanUpEdge(ctx))
			case line == "scp -rp ~/stacks root@node-1:":
				for _, other := range d.shells {
					if other != shell {
						run("cp -rp ~/stacks " + other.Home)
					}
				}
			case line == "scp -rp ~/stacks/data root@node-1:stacks/":
				run("cp -rp ~/stacks/data " + d.alice.Home + "/stacks/")
			case strings.Contains(line, "@"):
				d.t.Fatalf("%s names an example host", line)
			case strings.Contains(line, "/shop"):
				for _, folder := range slices.Compact([]string{d.database.name, "shop", "blog", d.staging.name}) {
					run(strings.ReplaceAll(line, "/shop", "/"+folder))
				}
			default:
				run(strings.ReplaceAll(line, "node-1", d.names[node.Name()]))
			}
		}
	}
}

// checkStagingUnderCompose checks that staging runs its own release on its own volume. The proxy has no route to it.
func (d *departure) checkStagingUnderCompose() {
	container := d.alice.Run("cd ~/stacks/" + d.staging.name + " && docker compose up -d --wait && " +
		"docker inspect --format '{{.Config.Env}} {{range .Mounts}}{{.Name}} {{end}}' $(docker compose ps -q)")
	d.wantText(container, "BUILD="+d.staging.expected.build, "MESSAGE=staging", "jaco_shop--staging_receipts")
}

// checkServedByCompose checks the releases, a new order, and every order that was acknowledged before.
func (d *departure) checkServedByCompose(node *rig.Node) {
	c, placed := d.customer, d.customer.placed.Load()
	var acknowledged []string
	rig.Eventually(d.t, waitTimeout, "an order under Compose", func(context.Context) (bool, string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		acknowledged = slices.Clone(c.acknowledged)
		return c.newest[node.Name] > placed, fmt.Sprint("last failures: ", c.failures[max(0, len(c.failures)-3):])
	})
	for _, s := range []*site{d.shop, d.blog} {
		rig.Eventually(d.t, waitTimeout, s.name+" to serve its release", func(ctx context.Context) (bool, string) {
			body, err := s.request(ctx, node, http.MethodGet, "/")
			return strings.HasPrefix(body, s.expected.build+" "+s.expected.message+" "), fmt.Sprint(body, err)
		})
	}
	for _, path := range []string{"/orders", "/receipts"} {
		stored := map[string]bool{}
		for order := range strings.FieldsSeq(rig.Must[string](d.t)(d.shop.request(d.t.Context(), node, http.MethodGet, path))) {
			stored[order] = true
		}
		for _, order := range acknowledged {
			if isDropped := path == "/orders" && c.dropped[order]; stored[order] == isDropped {
				d.t.Fatalf("%s under Compose: order %s is stored: %t, want %t", path, order, stored[order], !isDropped)
			}
		}
	}
	d.t.Logf("%d orders acknowledged, %d dropped by restores", len(acknowledged), len(c.dropped))
}
