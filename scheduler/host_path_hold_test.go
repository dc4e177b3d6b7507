package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// mountsAt mounts a host path for writing at a place in the container.
func mountsAt(path, target string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Container.Mounts = append(s.Container.Mounts, desired.Mount{Kind: desired.BindMount, Source: path, Target: target})
		s.Update.Order = desired.StopFirst
	}
}

// wantHold checks that shop is held for the given reason, and that settling the cluster replaces no replica.
func (m *sim) wantHold(t *testing.T, placement string, parts ...string) {
	t.Helper()
	created := len(m.created)
	if m.wantPlacement(t, placement); len(m.created) != created {
		t.Fatalf("a held revision has started replicas:\n%s", m.log.String())
	}
	all := Health(m.input())
	h := all[len(all)-1]
	if h.Problem == nil {
		t.Fatalf("the deployment has no problem, but is %s: %q", h.State, h.Reason)
	}
	for _, part := range append(parts, "is held") {
		if !strings.Contains(h.Reason, part) || h.State != status.HealthDegraded {
			t.Fatalf("the deployment is %s: %q; want %q in the reason", h.State, h.Reason, part)
		}
	}
}

func (m *sim) wantHealthy(t *testing.T, placement, specHash string) {
	t.Helper()
	m.wantPlacement(t, placement)
	for _, r := range m.replicas {
		if active(r) && r.SpecHash != specHash {
			t.Errorf("a replica has spec %s, want %s", r.SpecHash, specHash)
		}
	}
	if h := Health(m.input())[0]; h.State != status.HealthHealthy {
		t.Fatalf("the deployment is %s: %s", h.State, h.Reason)
	}
}

// TestSwitchToEmptyHostPathIsHeld applies each remedy to each way of leaving the data in /srv/db on n2.
func TestSwitchToEmptyHostPathIsHeld(t *testing.T) {
	data := mountsAt("/srv/db", "/data")
	first := svc("db", "v1", 1, data, onHost("n2"))
	for name, c := range map[string]struct {
		next       desired.Service
		node, path string
	}{
		"another node":               {svc("db", "v1", 1, data, onHost("n1")), "n1", "/srv/db"},
		"another node and version":   {svc("db", "v2", 1, data, mountsAt("/srv/logs", "/logs"), onHost("n1")), "n1", "/srv/db"},
		"another path":               {svc("db", "v2", 1, mountsAt("/srv/new", "/data"), mountsAt("/srv/logs", "/logs")), "n2", "/srv/new"},
		"a path inside":              {svc("db", "v2", 1, mountsAt("/srv/db/17", "/data")), "n2", "/srv/db/17"},
		"another path and node":      {svc("db", "v2", 1, mountsAt("/srv/new", "/data"), onHost("n3")), "n3", "/srv/new"},
		"the old path stays mounted": {svc("db", "v2", 1, mountsAt("/srv/new", "/data"), mountsAt("/srv/db", "/old")), "n2", "/srv/new"},
		"another name and node":      {svc("pg", "v2", 1, data, onHost("n1")), "n1", "/srv/db"},
		"another name and path":      {svc("pg", "v2", 1, mountsAt("/srv/new", "/data")), "n2", "/srv/new"},
	} {
		unfinished := strings.TrimSuffix(c.path, "/17") + ".new" // cp cannot copy a directory into itself
		held := func(t *testing.T) *sim {
			m := newPathSim(t)
			m.accept("shop", first)
			m.wantPlacement(t, "db@n2")
			for range 2 { // a later commit does not end the hold
				m.accept("shop", c.next)
				m.wantHold(t, "db@n2", "empty host path "+c.path+" on node "+c.node, "mv -T "+unfinished+" "+c.path)
			}
			return m
		}
		placement := c.next.Name + "@" + c.node
		t.Run(name+"/undo", func(t *testing.T) {
			m := held(t)
			m.accept("shop", first)
			m.wantHealthy(t, "db@n2", first.SpecHash)
		})
		t.Run(name+"/copy", func(t *testing.T) {
			m, stopped := held(t), c.next
			stopped.Replicas = 0
			m.accept("shop", stopped)
			m.wantPlacement(t, "")
			m.paths[c.node+c.path] = cluster.PathFilled
			m.accept("shop", c.next)
			m.wantHealthy(t, placement, c.next.SpecHash)
		})
		t.Run(name+"/create a file", func(t *testing.T) {
			m := held(t)
			m.paths[c.node+c.path] = cluster.PathFilled
			m.wantHealthy(t, placement, c.next.SpecHash)
		})
		t.Run(name+"/stopped without a copy", func(t *testing.T) {
			m := held(t)
			m.accept("shop", svc("db", "v1", 0, data, onHost("n2")))
			m.wantPlacement(t, "")
			m.accept("shop", c.next)
			m.wantHold(t, "", "empty host path "+c.path)
		})
	}
}

// TestSwitchOfHostPathAndTargetIsHeld leaves the old target without a mount, so content in the new path is not enough.
func TestSwitchOfHostPathAndTargetIsHeld(t *testing.T) {
	m := newPathSim(t)
	m.accept("shop", svc("db", "v1", 1, mountsAt("/srv/db", "/data"), onHost("n2")))
	m.wantPlacement(t, "db@n2")
	next := svc("db", "v2", 1, mountsAt("/srv/new", "/var/db"), onHost("n2"))
	m.accept("shop", next)
	m.wantHold(t, "db@n2", "empty host path /srv/new on node n2", "mv -T /srv/new.new /srv/new")
	m.paths["n2/srv/new"] = cluster.PathFilled
	m.wantHold(t, "db@n2", "x-jaco-leave-data: [/data]")
	leavesDataAt("/data")(&next)
	m.accept("shop", next)
	m.wantHealthy(t, "db@n2", next.SpecHash)
}

func TestHeldServiceRestarts(t *testing.T) {
	m := newPathSim(t)
	m.accept("shop", pathDB("v1", onHost("n2")))
	m.wantPlacement(t, "db@n2")
	m.accept("shop", pathDB("v2", onHost("n1")))
	m.wantHold(t, "db@n2")
	r := m.get(t, "shop", "db", 1)
	m.mustEarlier(&cluster.ReportReplicas{Node: "n2", Reports: []cluster.ReplicaReport{{ID: r.ID, Phase: cluster.Failed, ExitCode: 1}}})
	delete(m.containers, r.ID)
	if m.wantPlacement(t, "db@n2"); m.get(t, "shop", "db", 1).ID == r.ID || m.get(t, "shop", "db", 1).SpecHash != "v1-db" {
		t.Errorf("the old service did not restart:\n%s", m.log.String())
	}
}

func TestHostPathHoldCoversOtherMoves(t *testing.T) {
	t.Run("the path changes while the service is stopped", func(t *testing.T) {
		m := newPathSim(t, "n2/srv/db")
		m.accept("shop", pathDB("v1"))
		m.wantPlacement(t, "db@n2")
		m.accept("shop", svc("db", "v2", 0, mountsAt("/srv/new", "/srv/db")))
		m.wantPlacement(t, "")
		m.accept("shop", svc("db", "v2", 1, mountsAt("/srv/new", "/srv/db")))
		m.wantHold(t, "", "empty host path /srv/new on node n2")
	})
	t.Run("the folder is renamed", func(t *testing.T) {
		m := newPathSim(t, "n2/srv/db")
		m.accept("old", pathDB("v1"))
		m.wantPlacement(t, "db@n2")
		delete(m.view.Deployments, "old")
		m.accept("shop", pathDB("v1", onHost("n1")))
		m.wantHold(t, "", "its data is in /srv/db on node n2")
		m.accept("shop", pathDB("v1"))
		m.wantHealthy(t, "db@n2", "v1-db")
	})
	t.Run("a volume takes the service along", func(t *testing.T) {
		m := newPathSim(t)
		for _, node := range []string{"n2", "n1"} {
			m.accept("shop", pathDB("v1", volume("data")))
			m.options("shop", desired.Volume{Name: "data", Node: node})
			m.wantPlacement(t, "db@n2")
		}
		m.wantHold(t, "db@n2", "empty host path /srv/db on node n1")
	})
	t.Run("the old path was deleted before a revert", func(t *testing.T) {
		m := newPathSim(t, "n2/srv/db", "n2/srv/new")
		m.accept("shop", svc("db", "v1", 1, mountsAt("/srv/db", "/data")))
		m.wantPlacement(t, "db@n2")
		m.accept("shop", svc("db", "v2", 1, mountsAt("/srv/new", "/var/db"), leavesDataAt("/data")))
		m.wantHealthy(t, "db@n2", "v2-db")
		delete(m.paths, "n2/srv/db")
		m.accept("shop", svc("db", "v1", 1, mountsAt("/srv/db", "/data")))
		m.wantHold(t, "db@n2", "its data is in /srv/new on node n2")
	})
	t.Run("the placement excludes the old node", func(t *testing.T) {
		m := newPathSim(t, "n2/srv/db", "n2/srv/new")
		m.accept("shop", pathDB("v1"))
		m.wantPlacement(t, "db@n2")
		m.accept("shop", svc("db", "v2", 1, writes("/srv/new"), constraint("node.hostname", false, "n2")))
		m.wantHold(t, "db@n2", "node.hostname == NODE")
	})
	t.Run("the new node is down", func(t *testing.T) {
		m := newPathSim(t, "n2/srv/db")
		m.accept("shop", pathDB("v1"))
		m.wantPlacement(t, "db@n2")
		m.node("n1", cluster.NodeDown)
		m.accept("shop", pathDB("v1", onHost("n1")))
		m.wantHold(t, "db@n2", "waits for node n1 to check host path /srv/db")
	})
}

func TestHonestHostPathChangesAreNotHeld(t *testing.T) {
	m := newPathSim(t, "n2/srv/db", "n2/srv/new")
	original := mountsAt("/srv/db", "/data")
	copied := mountsAt("/srv/new", "/data")
	for i, changes := range [][]func(*desired.Service){
		{original},
		{original, writes("/srv/logs")},
		{original, leavesDataAt("/srv/logs")},
		{original, writes("/srv/cache")},
		{copied, writes("/srv/cache")},
		{copied, writes("/srv/cache"), writes("/srv/tmp")},
	} {
		db := svc("db", fmt.Sprint("v", i+1), 1, changes...)
		m.accept("shop", db)
		m.wantHealthy(t, "db@n2", db.SpecHash)
	}
	m.accept("wiki", svc("wiki", "v1", 1, writes("/srv/db"), onHost("n3"))) // db has left that path
	m.wantPlacement(t, "db@n2 wiki@n3")
}

// TestNoAdviceToOverwriteHostPath starts a database empty on n1, and then excludes that node.
func TestNoAdviceToOverwriteHostPath(t *testing.T) {
	m := newPathSim(t, "n1/srv/db")
	for _, node := range []string{"n2", "n1"} {
		m.accept("shop", pathDB("v1", onHost(node)))
		m.wantPlacement(t, "db@"+node)
	}
	m.accept("shop", pathDB("v1", constraint("node.hostname", false, "n1")))
	m.wantPlacement(t, "db@n1")
	m.wantPathReason(t, "shop/db", "/srv/db has other content on n2: do not overwrite it")
}
