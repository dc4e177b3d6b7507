package scheduler

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func writes(path string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Container.Mounts = append(s.Container.Mounts, desired.Mount{Kind: desired.BindMount, Source: path, Target: path})
	}
}

func reads(path string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Container.Mounts = append(s.Container.Mounts, desired.Mount{Kind: desired.BindMount, Source: path, Target: path, ReadOnly: true})
	}
}

func onHost(node string) func(*desired.Service) { return constraint("node.hostname", true, node) }

// newPathSim returns a cluster of the nodes n1, n2 and n3. The arguments are the paths that have
// content, such as "n2/srv/db".
func newPathSim(t failer, filled ...string) *sim {
	m := newSim(t, "n1", "n2", "n3")
	m.paths = map[string]cluster.PathContent{}
	for _, key := range filled {
		m.paths[key] = cluster.PathFilled
	}
	return m
}

// checkPaths makes each Ready node report the writable host paths of the view, as its agent would.
func (m *sim) checkPaths() {
	wanted := map[string]bool{}
	for _, a := range m.view.Deployments {
		for d := range a.Revisions() {
			for i := range d.Services {
				for _, p := range d.HostPaths(&d.Services[i], &m.view.Cluster) {
					wanted[p.Path] = wanted[p.Path] || !p.ReadOnly
				}
			}
		}
	}
	records := map[string]cluster.HostPath{}
	for _, h := range m.state.Read().HostPaths() {
		records[h.Key()] = h
	}
	for _, node := range slices.Sorted(maps.Keys(m.nodes)) {
		for _, path := range slices.Sorted(maps.Keys(wanted)) {
			content := m.paths[node+path]
			if content == "" {
				content = cluster.PathEmpty
			}
			if h := records[node+path]; wanted[path] && m.nodes[node].State == cluster.NodeReady && (h.Content != content || h.Claim != m.view.Claim) {
				m.mustEarlier(&cluster.ReportVolumes{Node: node, Paths: []cluster.PathReport{{Path: path, Content: content, Claim: m.view.Claim}}})
			}
		}
	}
}

// writePaths fills the writable host paths of a replica that starts.
func (m *sim) writePaths(r *cluster.Replica) {
	spec, a := m.view.Spec(r.Deployment, r.Service, r.SpecHash)
	if m.paths == nil || spec == nil {
		return
	}
	for _, p := range a.Desired.HostPaths(spec, &m.view.Cluster) {
		if !p.ReadOnly && m.paths[r.Node+p.Path] == "" {
			m.paths[r.Node+p.Path] = cluster.PathFilled
		}
	}
}

// settledReplicas settles the cluster, and returns its active replicas in the form "db@n1 web@n2".
func (m *sim) settledReplicas() string {
	if !m.settle(400) {
		m.t.Fatalf("the cluster does not settle:\n%s", m.log.String())
	}
	var all []string
	for _, r := range m.replicas {
		if active(r) {
			all = append(all, r.Service+"@"+r.Node)
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (m *sim) wantPlacement(t *testing.T, want string) {
	t.Helper()
	if got := m.settledReplicas(); got != want {
		t.Fatalf("the replicas are %q, want %q\n%s", got, want, m.log.String())
	}
}

// wantPathReason checks that a service's reason contains all the parts, and returns the reason.
func (m *sim) wantPathReason(t *testing.T, service string, parts ...string) string {
	t.Helper()
	got := m.services[service].Reason
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Fatalf("the reason of %s is %q, want %q in it", service, got, part)
		}
	}
	return got
}

func pathDB(version string, change ...func(*desired.Service)) desired.Service {
	return svc("db", version, 1, append(change, writes("/srv/db"), stopFirst)...)
}

func TestHostPathFromBeforeARecoveryWaits(t *testing.T) {
	recovered := func() (*sim, func(deployment string, age time.Duration, s desired.Service)) {
		m := newPathSim(t)
		m.must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventRecovered, Epoch: 1}}})
		return m, func(deployment string, age time.Duration, s desired.Service) {
			dates := verified.NewPathDates(&desired.Deployment{Services: []desired.Service{s}}, m.input().Era.Since.Add(-age), m.view.PathDates)
			m.accept(deployment, s)
			m.view.Deployments[deployment].PathDates = dates
		}
	}
	m, commit := recovered()
	commit("shop", time.Hour, pathDB("v1"))
	for range 6 {
		commit("shop", 0, pathDB("v2"))
	}
	m.wantPlacement(t, "")
	m.wantPathReason(t, "shop/db", "may have data on a node that was lost in the recovery", "node.hostname == NODE")
	commit("shop", 0, pathDB("v3", onHost("n2")))
	commit("blog", 0, svc("wiki", "v1", 1, writes("/srv/wiki")))
	m.wantPlacement(t, "db@n2 wiki@n1")

	m, commit = recovered()
	commit("shop", time.Hour, pathDB("v1", onHost("n1")))
	m.wantPlacement(t, "")
	m.wantPathReason(t, "shop/db", "create any file in the path; then push any commit")
	m.paths["n1/srv/db"] = cluster.PathFilled
	commit("shop", 0, pathDB("v1", onHost("n1")))
	m.wantPlacement(t, "db@n1")

	// The state knows only the writes from before a move.
	m, commit = recovered()
	m.paths["n1/srv/db"] = cluster.PathFilled
	commit("shop", 2*time.Hour, pathDB("v1", onHost("n1")))
	m.wantPlacement(t, "db@n1")
	commit("shop", time.Hour, pathDB("v2", onHost("n2")))
	m.wantPlacement(t, "db@n1")
	m.wantPathReason(t, "shop/db", "on node n2 may have lost its data in the recovery")
	m.view.PastChoices = m.view.PastChoices.WithPaths(m.view.Deployments["shop"].Desired)
	commit("shop", 0, pathDB("v3"))
	m.wantPlacement(t, "db@n1")
	m.wantPathReason(t, "shop/db", "may have moved to node n2 before the recovery", "has content on n1")
	m.paths["n2/srv/db"] = cluster.PathFilled
	commit("shop", 0, pathDB("v2", onHost("n2")))
	m.wantPlacement(t, "db@n2")

	// The state knows no writes at all, and only the node from before the move has content.
	for filled, want := range map[string]string{"n1": "", "n2": "db@n2"} {
		m, commit = recovered()
		m.paths[filled+"/srv/db"] = cluster.PathFilled
		m.view.PastChoices = m.view.PastChoices.WithPaths(&desired.Deployment{Services: []desired.Service{pathDB("v1", onHost("n2"))}})
		commit("shop", time.Hour, pathDB("v2"))
		m.wantPlacement(t, want)
	}
}

// TestRenamedFolderWaitsForUnconfirmedRemoval checks that two databases never run on one directory.
func TestRenamedFolderWaitsForUnconfirmedRemoval(t *testing.T) {
	m := newPathSim(t, "n2/srv/db")
	m.accept("shop", pathDB("v1"))
	m.wantPlacement(t, "db@n2")
	m.view.Approved = map[string]verified.ApprovedRevision{"shop": {Removed: true}}
	m.accept("store", svc("pg", "v1", 1, writes("/srv/db")))
	m.wantPlacement(t, "db@n2")
	m.wantPathReason(t, "store/pg", "host path /srv/db is still in use by shop, whose removal waits for confirmation")
	delete(m.view.Deployments, "shop")
	m.view.Approved = nil
	m.accept("store", svc("pg", "v1", 1, writes("/srv/db")))
	m.wantPlacement(t, "pg@n2")
}

func TestHostPathKeepsServiceOnItsNode(t *testing.T) {
	m := newPathSim(t, "n2/srv/db")
	m.accept("shop", pathDB("v1"))
	m.wantPlacement(t, "db@n2")
	m.paths["n1/srv/db"], m.paths["n3/srv/db"] = cluster.PathFilled, cluster.PathFilled // content no longer decides

	m.setAvailability("n2", desired.NodeDrain)
	m.wantPlacement(t, "db@n2")
	if stays := Drains(m.input())["n2"].Stays; len(stays) != 1 || !strings.Contains(stays[0].Reason, "host path /srv/db is on this node") {
		t.Errorf("the drain reports %+v", stays)
	}
	m.accept("shop", pathDB("v2"))
	m.wantPlacement(t, "db@n2")
	m.fate["v3-db"] = crashes
	m.accept("shop", pathDB("v3"))
	m.wantPlacement(t, "db@n2")
	m.accept("shop", pathDB("v2", constraint("node.hostname", false, "n2")))
	m.wantPlacement(t, "db@n2")
	m.wantPathReason(t, "shop/db", "host path /srv/db is on node n2, which is excluded")

	delete(m.view.Deployments, "shop")
	m.wantPlacement(t, "")
	m.accept("store", svc("pg", "v1", 1, writes("/srv/db/main")))
	m.wantPlacement(t, "pg@n2")
}

func TestHostPathWaitsForItsNode(t *testing.T) {
	losses := map[string]func(*sim){
		"which is down":              func(m *sim) { m.node("n2", cluster.NodeDown) },
		"which cluster.yaml removes": func(m *sim) { m.setAvailability("n2", desired.NodeRemoved) },
		"no longer a cluster member": func(m *sim) { m.must(&cluster.RemoveNode{Name: "n2"}) },
	}
	services := func(change ...func(*desired.Service)) []desired.Service {
		return []desired.Service{svc("app", "v1", 1, append(change, writes("/srv/db/files"))...), svc("backup", "v1", 1, reads("/srv")), pathDB("v1", change...)}
	}
	remedies := map[string]func(*testing.T, *sim, string){
		"constraint": func(t *testing.T, m *sim, reason string) {
			m.wantPathReason(t, "shop/db", "`node.hostname == NODE` in deploy.placement.constraints of shop/app and shop/db")
			m.paths["n3/srv/db"], m.paths["n3/srv/db/files"] = cluster.PathFilled, cluster.PathFilled
			m.accept("shop", services(onHost("n3"))...)
			m.wantPlacement(t, "app@n3 backup@n3 db@n3")
		},
		"shared_paths": func(t *testing.T, m *sim, reason string) {
			settings, err := desired.ParseCluster([]byte(regexp.MustCompile("`(shared_paths.*)`").FindStringSubmatch(reason)[1]))
			if err != nil {
				t.Fatal(err)
			}
			m.view.Cluster.SharedPaths = settings.SharedPaths
			if got := m.settledReplicas(); strings.Count(got, "@") != 3 || strings.Contains(got, "n2") {
				t.Errorf("the replicas are %q", got)
			}
		},
	}
	for why, lose := range losses {
		for name, remedy := range remedies {
			t.Run(why+"/"+name, func(t *testing.T) {
				m := newPathSim(t, "n2/srv/db")
				m.accept("shop", services()...)
				m.wantPlacement(t, "app@n2 backup@n2 db@n2")
				lose(m)
				if why == "which is down" {
					m.wantPlacement(t, "app@n2 backup@n2 db@n2")
				} else {
					m.wantPlacement(t, "")
				}
				if h := Health(m.input())[0]; h.State == status.HealthHealthy {
					t.Errorf("the deployment is %+v", h)
				}
				remedy(t, m, m.wantPathReason(t, "shop/db", "host path /srv/db is on node n2", why))
			})
		}
	}
}

func TestHostPathBeforeFirstStart(t *testing.T) {
	t.Run("several nodes have content", func(t *testing.T) {
		m := newPathSim(t, "n1/srv/db", "n3/srv/db")
		m.accept("shop", svc("backup", "v1", 1, reads("/srv/db")), pathDB("v1"))
		m.wantPlacement(t, "")
		m.wantPathReason(t, "shop/db", "has data on nodes n1, n3", "node.hostname == NODE", `shared_paths: ["/srv/db"]`)
		m.accept("shop", svc("backup", "v1", 1, reads("/srv/db")), pathDB("v1", onHost("n3")))
		m.wantPlacement(t, "backup@n3 db@n3")
	})
	t.Run("a node is down", func(t *testing.T) {
		m := newPathSim(t, "n3/srv/db")
		m.wantPlacement(t, "")
		m.node("n3", cluster.NodeDown)
		m.accept("shop", pathDB("v1"))
		m.wantPlacement(t, "")
		m.wantPathReason(t, "shop/db", "may have data on node n3, which is down")
		m.node("n3", cluster.NodeReady)
		m.wantPlacement(t, "db@n3")
	})
	t.Run("the checks are older than the revision", func(t *testing.T) {
		m := newPathSim(t)
		m.accept("shop", svc("db", "v1", 0, writes("/srv/db")))
		m.wantPlacement(t, "")
		in := m.input()
		m.accept("shop", pathDB("v1"))
		if r := Compute(in); len(r.Plan.Create) > 0 || !strings.Contains(r.String(), "waiting for node n1 to check host path /srv/db") {
			t.Errorf("the plan is:\n%s", r)
		}
	})
	t.Run("no node has content", func(t *testing.T) {
		m := newPathSim(t)
		m.accept("backup", svc("backup", "v1", 1, reads("/srv")))
		m.accept("blog", svc("web", "v1", 2, writes("/srv/blog")))
		m.accept("shop", pathDB("v1", constraint("node.hostname", false, "n1")))
		m.wantPlacement(t, "backup@n2 db@n2 web@n2 web@n2")
	})
	t.Run("a volume binds the path", func(t *testing.T) {
		m := newPathSim(t, "n3/srv/db")
		m.accept("shop", svc("db", "v1", 1, volume("data")))
		m.view.Deployments["shop"].Desired.Volumes = []desired.Volume{{Name: "data", Options: map[string]string{"type": "none", "o": "bind", "device": "/srv/db/"}}}
		m.accept("backup", svc("backup", "v1", 1, reads("/srv/db")))
		m.wantPlacement(t, "backup@n3 db@n3")
	})
	t.Run("the service has a volume elsewhere", func(t *testing.T) {
		m := newPathSim(t, "n3/srv/db")
		m.accept("shop", svc("db", "v1", 1, volume("data")))
		m.wantPlacement(t, "db@n1")
		m.accept("shop", pathDB("v2", volume("data")))
		m.wantPlacement(t, "db@n1")
		m.wantPathReason(t, "shop/db", "host path /srv/db is on node n3, but the service's volume or network is on node n1", "node.hostname == n1")
		m.accept("shop", pathDB("v2", volume("data"), onHost("n1")))
		if m.wantPlacement(t, "db@n1"); m.get(t, "shop", "db", 1).SpecHash != "v2-db" {
			t.Error("the remedy did not let the update start")
		}
	})
}

func TestHostPathMovesWithConstraint(t *testing.T) {
	m := newPathSim(t, "n1/srv/db")
	m.accept("backup", svc("backup", "v1", 1, reads("/srv/db")))
	m.accept("tools", svc("cron", "v1", 1, writes("/srv/db")))
	m.accept("shop", svc("db", "v1", 1, writes("/srv/db")))
	m.wantPlacement(t, "backup@n1 cron@n1 db@n1")

	m.paths["n2/srv/db"] = cluster.PathFilled
	m.accept("shop", svc("db", "v1", 1, writes("/srv/db"), onHost("n2")))
	m.wantPlacement(t, "backup@n1 cron@n1 db@n1")
	m.wantPathReason(t, "shop/db", "`node.hostname == n2` in deploy.placement.constraints of tools/cron")

	delete(m.view.Deployments, "tools")
	for busy := true; busy; {
		_, busy = m.round()
		if n := len(slices.DeleteFunc(slices.Collect(maps.Values(m.replicas)), func(r *cluster.Replica) bool { return r.Service != "db" || !active(r) })); n > 1 {
			t.Fatal("db runs on both nodes at once")
		}
	}
	m.wantPlacement(t, "backup@n2 db@n2")

	// Neither the removed writer nor the removal of the constraint returns to the old data.
	m.accept("tools", svc("cron", "v1", 1, writes("/srv/db")))
	m.accept("shop", svc("db", "v2", 1, writes("/srv/db")))
	m.wantPlacement(t, "backup@n2 cron@n2 db@n2")
}

func TestFrozenServiceKeepsItsHostPath(t *testing.T) {
	m := newPathSim(t, "n1/srv/db")
	m.accept("shop", pathDB("v1"))
	m.wantPlacement(t, "db@n1")
	m.accept("tools", svc("cron", "v1", 1, writes("/srv/db"), onHost("n2")))
	in := m.input()
	in.frozen = map[string]bool{"shop": true}
	if err := m.apply(Compute(in).Plan); err != nil {
		t.Fatal(err)
	}
	m.wantPlacement(t, "cron@n2 db@n1")
}

func TestRollbackDoesNotReturnToOldHostPath(t *testing.T) {
	m := newPathSim(t, "n2/srv/db")
	m.accept("shop", pathDB("v1", onHost("n1")))
	m.wantPlacement(t, "db@n1")
	m.fate["v2-db"] = turnsUnhealthy
	m.accept("shop", pathDB("v2", onHost("n2")))
	if m.wantPlacement(t, "db@n2"); m.get(t, "shop", "db", 1).SpecHash != "v1-db" {
		t.Errorf("the revision was not rolled back:\n%s", m.log.String())
	}
}

func TestHostPathsWithSeparateData(t *testing.T) {
	m := newPathSim(t)
	m.accept("etcd", svc("a", "v1", 1, writes("/srv/etcd"), onHost("n1")), svc("b", "v1", 1, writes("/srv/etcd"), onHost("n2")))
	m.wantPlacement(t, "a@n1 b@n2")

	m = newPathSim(t, "n2/srv/ring", "n3/srv/ring")
	m.accept("ring", svc("ring", "v1", 2, writes("/srv/ring"), maxPerNode(1)))
	m.wantPlacement(t, "ring@n2 ring@n3")
	m.accept("ring", svc("renamed", "v1", 3, writes("/srv/ring"), maxPerNode(1)))
	m.wantPlacement(t, "renamed@n1 renamed@n2 renamed@n3")
}

func TestHostPathPinsNetworkOwner(t *testing.T) {
	m := newPathSim(t, "n3/srv/db")
	joins := func(s *desired.Service) {
		s.Container.Networks, s.Container.Isolation.Network = nil, "service:vpn"
		needs("vpn", desired.Started)(s)
	}
	m.accept("shop", pathDB("v1", joins), svc("vpn", "v1", 1))
	m.wantPlacement(t, "db@n3 vpn@n3")
	m.setAvailability("n3", desired.NodeDrain)
	m.wantPlacement(t, "db@n3 vpn@n3")
	m.paths["n1/srv/db"] = cluster.PathFilled
	m.accept("shop", pathDB("v1", joins, onHost("n1")), svc("vpn", "v1", 1))
	m.wantPlacement(t, "db@n1 vpn@n1")
}

func TestHostPathOfJob(t *testing.T) {
	m := newPathSim(t)
	job := func(version string) desired.Service {
		m.fate[version+"-import"] = succeedsF
		return svc("import", version, 1, writes("/srv/db"), noCheck, func(s *desired.Service) { s.Job, s.Restart.Condition = true, desired.RestartNone })
	}
	m.accept("shop", job("v1"))
	m.wantPlacement(t, "")
	first := m.get(t, "shop", "import", 1).Node
	m.paths["n3/srv/db"] = cluster.PathFilled
	m.setAvailability(first, desired.NodeDrain)
	m.accept("shop", job("v2"))
	m.wantPlacement(t, "")
	if r := m.get(t, "shop", "import", 1); r.Node != first || r.SpecHash != "v2-import" {
		t.Errorf("the second run is %+v, but the first ran on %s", r, first)
	}
}

func TestExemptHostPaths(t *testing.T) {
	for path, content := range map[string]cluster.PathContent{
		"/var/run/docker.sock": "", "/dev/dri": "", "/etc/localtime": "", "/srv/agent": cluster.PathSpecial, "/mnt/nfs": cluster.PathNetwork,
	} {
		t.Run(path, func(t *testing.T) {
			m := newPathSim(t)
			m.paths["n1"+path], m.paths["n3"+path] = content, content
			m.accept("shop", svc("web", "v1", 1, writes(path)))
			m.wantPlacement(t, "web@n1")
			m.node("n1", cluster.NodeDown)
			if content == cluster.PathNetwork {
				m.wantPlacement(t, "web@n3") // n2 has not mounted the file system
			} else {
				m.wantPlacement(t, "web@n2")
			}
		})
	}
	t.Run("global service", func(t *testing.T) {
		m := newPathSim(t, "n1/srv/logs", "n2/srv/logs")
		m.accept("logs", svc("agent", "v1", 1, global, writes("/srv/logs")))
		m.wantPlacement(t, "agent@n1 agent@n2 agent@n3")
	})
}

// Release 0.3 has spread the services. Its scheduler ignored host paths, as this one ignores shared paths.
func TestUpgradeKeepsServicesWithHostPaths(t *testing.T) {
	m := newPathSim(t)
	m.view.Cluster.SharedPaths = []string{"/srv"}
	m.accept("shop", svc("app", "v1", 2, writes("/srv/app")), svc("backup", "v1", 1, reads("/srv/app")),
		svc("worker", "v1", 1, writes("/srv/app/tmp")))
	const spread = "app@n1 app@n2 backup@n3 worker@n1"
	m.wantPlacement(t, spread)
	if paths := m.state.Read().HostPaths(); len(paths) > 0 {
		t.Fatalf("the state has records that release 0.3 did not store: %+v", paths)
	}
	created := len(m.created)
	m.view.Cluster.SharedPaths = nil
	m.wantPlacement(t, spread)
	if len(m.created) != created || Health(m.input())[0].State != status.HealthHealthy {
		t.Errorf("the upgrade disturbed the services:\n%s", m.log.String())
	}
	m.setAvailability("n2", desired.NodeDrain)
	m.accept("shop", svc("app", "v2", 2, writes("/srv/app")), svc("worker", "v2", 1, writes("/srv/app/tmp")))
	m.wantPlacement(t, "app@n1 app@n2 worker@n1")
}

func TestHostPathMissingOnReplacedNode(t *testing.T) {
	m := newPathSim(t, "n2/srv/db")
	m.accept("shop", pathDB("v1"))
	m.wantPlacement(t, "db@n2")
	m.must(&cluster.RemoveNode{Name: "n2"})
	m.wantPlacement(t, "")
	delete(m.paths, "n2/srv/db")
	m.must(&cluster.UpdateNode{Node: readyNode("n2")})
	m.wantPlacement(t, "")
	m.wantPathReason(t, "shop/db", "had data on node n2, but is empty", "put the data back")
	m.paths["n2/srv/db"] = cluster.PathFilled
	m.wantPlacement(t, "db@n2")
}

// Without hostname constraints, all services that share a tree of paths only ever run on one node, and
// run whenever that node is up.
func TestHostPathsStayOnOneNode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newPathSim(t)
		m.view.Cluster.NoRebalance = false
		nodes, home := []string{"n1", "n2", "n3"}, ""
		for step := range rapid.IntRange(1, 25).Draw(t, "steps") {
			node, name := rapid.SampledFrom(nodes).Draw(t, "node"), rapid.SampledFrom([]string{"blog", "shop"}).Draw(t, "deployment")
			switch rapid.IntRange(0, 7).Draw(t, "action") {
			case 0, 1, 2:
				version := fmt.Sprint("v", step)
				writer := svc(rapid.SampledFrom([]string{"db", "pg"}).Draw(t, "name"), version, rapid.IntRange(0, 2).Draw(t, "replicas"), writes("/srv/db"))
				if rapid.Bool().Draw(t, "stop-first") {
					stopFirst(&writer)
				}
				m.fate[writer.SpecHash] = rapid.SampledFrom([]fate{"", "", turnsUnhealthy}).Draw(t, "fate")
				m.accept(name, writer, svc("backup", version, 1, reads(rapid.SampledFrom([]string{"/srv", "/srv/db/wal"}).Draw(t, "path"))))
			case 3:
				delete(m.view.Deployments, name)
			case 4:
				m.setAvailability(node, rapid.SampledFrom([]desired.NodeAvailability{desired.NodeActive, desired.NodeDrain, desired.NodePause}).Draw(t, "availability"))
			case 5:
				m.node(node, rapid.SampledFrom([]cluster.NodeState{cluster.NodeReady, cluster.NodeSuspect, cluster.NodeDown}).Draw(t, "state"))
			case 6:
				if home != "" {
					m.paths[node+"/srv/db"] = cluster.PathFilled
				}
			}
			for range rapid.IntRange(0, 12).Draw(t, "rounds") {
				in, shuffled := m.input(), m.input()
				if shuffle(&shuffled, uint64(step)); !reflect.DeepEqual(Compute(in).Plan, Compute(shuffled).Plan) {
					t.Fatalf("the plan depends on the order of the input")
				}
				m.round()
				for _, r := range m.replicas {
					if r.Service != "backup" && home == "" {
						home = r.Node
					}
					if r.Service != "backup" && r.Node != home {
						t.Fatalf("%s/%s is on %s, but the data is on %s", r.Deployment, r.Service, r.Node, home)
					}
				}
			}
		}
		for _, node := range nodes {
			m.node(node, cluster.NodeReady)
		}
		for _, name := range slices.Sorted(maps.Keys(m.view.Deployments)) {
			db := svc("db", "last", 1, writes("/srv/db"))
			db.ShareWrites = []string{"/srv/db"}
			m.accept(name, svc("backup", "last", 1, reads("/srv")), db)
		}
		want := strings.Repeat("backup@"+home+" ", len(m.view.Deployments)) + strings.Repeat("db@"+home+" ", len(m.view.Deployments))
		if got := m.settledReplicas(); home != "" && got != strings.TrimSpace(want) {
			t.Fatalf("the replicas are %q, want %q\n%s", got, want, m.log.String())
		}
	})
}
