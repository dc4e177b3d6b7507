package scheduler

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// onDataPath mounts /srv/db where the function volume mounts its volume.
func onDataPath(s *desired.Service) {
	s.Container.Mounts = append(s.Container.Mounts, desired.Mount{Kind: desired.BindMount, Source: "/srv/db", Target: "/data"})
}

// newConversionSim returns a cluster in which the services of shop write to /srv/db on n2.
func newConversionSim(t *testing.T, others ...desired.Service) *sim {
	m := newPathSim(t, "n2/srv/db")
	m.accept("shop", append(others, svc("db", "path", 1, onDataPath, stopFirst))...)
	m.settledReplicas()
	return m
}

// convert accepts a revision in which db mounts the given volume.
func (m *sim) convert(version string, v desired.Volume, others ...desired.Service) {
	m.accept("shop", append(others, svc("db", version, 1, volume(v.Name), stopFirst))...)
	m.options("shop", v)
}

func fromPath(name string) desired.Volume { return desired.Volume{Name: name, From: "/srv/db"} }

// wantCopies checks the volume records, in the form "n2/jaco_shop_data".
func (m *sim) wantCopies(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, v := range m.state.Read().Volumes() {
		got = append(got, cluster.VolumeKey(v.Node, v.DockerName))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the volumes are %q, want %q\n%s", got, want, m.log.String())
	}
}

// wantObstacle checks why shop's newest revision is held or waits.
func (m *sim) wantObstacle(t *testing.T, want string) {
	t.Helper()
	in := m.input()
	if got := m.services["shop/db"].Reason + in.statusOf("shop").Failure + in.statusOf("shop").Hold.Reason; !strings.Contains(got, want) {
		t.Fatalf("the reason is %q, want %q in it\n%s", got, want, m.log.String())
	}
}

func TestConvertedVolumeStartsOnThePathsNodeAndMoves(t *testing.T) {
	for _, together := range []bool{false, true} {
		m, moved := newConversionSim(t), fromPath("data")
		moved.Node = "n3"
		if !together {
			m.convert("volume", fromPath("data"))
			m.wantPlacement(t, "db@n2")
		}
		m.convert("volume", moved)
		if err := m.settleData(&simData{holds: map[string]int{}, acked: map[string]int{}}); err != nil {
			t.Fatal(err)
		}
		m.wantPlacement(t, "db@n3")
		m.wantCopies(t, "n2/jaco_shop_data", "n3/jaco_shop_data")
		if first := m.state.Read().Volumes()[0]; first.Origin != cluster.OriginPath || first.Parent != "/srv/db" {
			t.Errorf("the first copy has the lineage %+v", first.Lineage)
		}
	}
}

// TestHostPathIsCopiedOnce checks that the outdated path never fills a second volume.
func TestHostPathIsCopiedOnce(t *testing.T) {
	m := newPathSim(t, "n2/srv/db")
	m.accept("shop", svc("postgres", "path", 1, onDataPath, stopFirst))
	m.wantPlacement(t, "postgres@n2")
	m.convert("volume", fromPath("data")) // the service is renamed too
	m.wantPlacement(t, "db@n2")
	if slices.ContainsFunc(m.state.Read().HostPaths(), func(h cluster.HostPath) bool { return len(h.Writers) > 0 }) {
		t.Errorf("the path is still in use: %+v", m.state.Read().HostPaths())
	}
	m.accept("blog", svc("wiki", "v1", 1, volume("data")))
	m.options("blog", fromPath("data"))
	m.wantPlacement(t, "db@n2")
	m.wantPathReason(t, "blog/wiki", "no service keeps its data there", "x-jaco-from: none")
	m.accept("blog", svc("wiki", "v1", 1, volume("data"), onHost("n1")))
	m.options("blog", desired.Volume{Name: "data", From: desired.FromNothing})
	m.wantPlacement(t, "db@n2 wiki@n1")

	m = newConversionSim(t)
	m.view.GiveUps = []verified.GiveUp{{}}
	m.view.GiveUps[0].Node, m.view.GiveUps[0].Volume = "n2", "jaco_shop_data"
	m.convert("volume", fromPath("data"))
	m.wantPlacement(t, "db@n2")
	m.wantObstacle(t, "only once")
	m.wantCopies(t)
}

func TestConversionWaitsWhileTheOldServiceRuns(t *testing.T) {
	for name, c := range map[string]struct {
		from         string
		block, clear func(*sim)
		want         string
	}{
		"a mistyped path": {from: "/srv/bd", block: func(*sim) {}, clear: func(m *sim) { m.convert("volume", fromPath("data")) }, want: "correct x-jaco-from"},
		"an empty path": {
			from: "/srv/db", want: "the path is empty or not mounted",
			block: func(m *sim) { m.paths["n2/srv/db"] = cluster.PathEmpty }, clear: func(m *sim) { m.paths["n2/srv/db"] = cluster.PathFilled },
		},
		"another writer": {
			from:  "/srv/db",
			want:  "files/browser still writes there; remove its mount or make it read-only, and add the mount's target to x-jaco-leave-data",
			block: func(m *sim) { m.accept("files", svc("browser", "rw", 1, writes("/srv"))); m.settledReplicas() },
			clear: func(m *sim) { m.accept("files", svc("browser", "ro", 1, reads("/srv"), leavesDataAt("/srv"))) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newConversionSim(t)
			c.block(m)
			old := m.get(t, "shop", "db", 1).ID
			m.convert("volume", desired.Volume{Name: "data", From: c.from})
			m.settledReplicas()
			m.wantObstacle(t, c.want)
			m.wantCopies(t)
			if r := m.replicas[old]; r == nil || r.Stop {
				t.Fatalf("the old replica was stopped\n%s", m.log.String())
			}
			c.clear(m)
			m.settledReplicas()
			m.wantCopies(t, "n2/jaco_shop_data")
		})
	}
}

// TestConversionStopsAllWriters has a writer whose update waits for the service that waits for the copy.
func TestConversionStopsAllWriters(t *testing.T) {
	afterDB := func(s *desired.Service) {
		s.DependsOn, s.Depth = []desired.Dependency{{Service: "db", Condition: desired.Healthy, Required: true}}, 1
	}
	m := newConversionSim(t, svc("web", "path", 1, onDataPath, afterDB, stopFirst))
	m.convert("volume", fromPath("data"), svc("web", "volume", 1, volume("data"), afterDB, stopFirst))
	onPath := func(r *cluster.Replica) bool { return strings.Contains(r.SpecHash, "path") && active(r) }
	for range 50 { // like the agent, do not start on the volume while the path has a writer
		m.plan()
		for _, id := range m.byAge() {
			if r := m.replicas[id]; onPath(r) {
				m.advance(r)
			}
		}
	}
	for _, r := range m.replicas {
		if onPath(r) {
			t.Fatalf("replica %s still writes to the path", r.ID)
		}
	}
	m.wantPlacement(t, "db@n2 web@n2")
}

func TestRolledBackConversionIsNotUsedLater(t *testing.T) {
	for name, c := range map[string]struct {
		fate     fate
		reverted bool
	}{"never started": {fate: crashes}, "exited": {fate: exitsAfterStart}, "exited and reverted": {exitsAfterStart, true}, "worked and reverted": {reverted: true}} {
		t.Run(name, func(t *testing.T) {
			m := newConversionSim(t)
			m.fate[svc("db", "first", 1, volume("data"), stopFirst).SpecHash] = c.fate
			m.convert("first", fromPath("data"))
			m.wantPlacement(t, "db@n2")
			if c.reverted {
				if c.fate != exitsAfterStart { // the service runs on the volume, and may leave it only once it is stopped
					m.accept("shop", svc("db", "first", 0, volume("data"), stopFirst))
					m.options("shop", fromPath("data"))
					m.settle(100)
				}
				m.accept("shop", svc("db", "path", 1, onDataPath, stopFirst))
				m.wantPlacement(t, "db@n2")
			}
			onPath := m.get(t, "shop", "db", 1).ID
			m.convert("fixed", fromPath("data"))
			m.wantPlacement(t, "db@n2")
			m.wantObstacle(t, "has been used since; to copy the path, give the volume a new name")
			if m.replicas[onPath].Stop {
				t.Fatalf("the service has left the path\n%s", m.log.String())
			}
			m.convert("renamed", fromPath("db"))
			m.wantPlacement(t, "db@n2")
			m.wantCopies(t, "n2/jaco_shop_data", "n2/jaco_shop_db")
		})
	}
}

// TestRenamedConvertedVolumeIsNotCopiedAgain keeps the line, which must not select the outdated path.
func TestRenamedConvertedVolumeIsNotCopiedAgain(t *testing.T) {
	m := newConversionSim(t)
	m.convert("volume", fromPath("data"))
	m.wantPlacement(t, "db@n2")
	m.convert("renamed", fromPath("db"))
	m.wantPlacement(t, "db@n2")
	m.wantCopies(t, "n2/jaco_shop_data")
	m.wantObstacle(t, "x-jaco-from: shop/data")
}

// TestRollbackKeepsAConvertedVolume fails one of two services, after the other has served from the volume.
func TestRollbackKeepsAConvertedVolume(t *testing.T) {
	m := newConversionSim(t, svc("web", "path", 1, onDataPath, stopFirst))
	broken := svc("web", "broken", 1, volume("data"), stopFirst)
	m.fate[broken.SpecHash] = crashes
	m.convert("volume", fromPath("data"), broken)
	m.settle(300)
	for _, r := range m.replicas {
		if active(r) && strings.Contains(r.SpecHash, "path") {
			t.Fatalf("replica %s has returned to the outdated path\n%s", r.ID, m.log.String())
		}
	}
}

func TestLostHostPathNamesItsBackups(t *testing.T) {
	m := newPathSim(t, "n2/srv/db")
	m.accept("shop", svc("db", "path", 1, onDataPath, stopFirst, func(s *desired.Service) {
		s.PathBackups = []desired.Volume{{Name: "host-srv-db", Backup: &desired.VolumeBackup{}, HostPath: &desired.BackedUpPath{Path: "/srv/db", Service: "db"}}}
	}))
	m.wantPlacement(t, "db@n2")
	m.backups = []cluster.Backup{{Deployment: "shop", Volume: "host-srv-db", Saved: m.now}}
	m.node("n2", cluster.NodeDown)
	m.settledReplicas()
	m.wantPathReason(t, "shop/db", "which is down", "to restore a backup of /srv/db instead, see jaco status backups shop")
}
