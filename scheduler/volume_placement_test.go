package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// options sets the volume declarations of a deployment's newest revision.
func (m *sim) options(name string, volumes ...desired.Volume) {
	m.view.Deployments[name].Desired.Volumes = volumes
}

// found makes a node report a volume that has no record, as happens after the cluster state was
// lost.
func (m *sim) found(node, engine, service string, slot int) {
	m.index++
	key := cluster.VolumeKey(node, engine)
	m.volumes.disks[key] = true
	m.volumes.records[key] = &cluster.Volume{Node: node, DockerName: engine, Service: service, Slot: slot, State: cluster.VolumePresent, UsedAt: m.now, ModifyIndex: m.index}
}

// reasonOf returns a service's recorded reason without timestamps.
func (m *sim) reasonOf(key string) string { return undated(m.services[key].Reason) }

func readOnly(name string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Container.Mounts = append(s.Container.Mounts, desired.Mount{Kind: desired.VolumeMount, Volume: name, Target: "/" + name, ReadOnly: true})
	}
}

// TestDataStaysAtHome changes a service with a volume in every ordinary way, and checks that it
// stays on the node of its data.
func TestDataStaysAtHome(t *testing.T) {
	db := svc("db", "v1", 1, volume("data"))
	tests := map[string]struct {
		change func(t *testing.T, m *sim)
		want   []string
	}{
		"the service is renamed": {func(_ *testing.T, m *sim) {
			m.accept("shop", svc("postgres", "v1", 1, volume("data")))
		}, []string{"shop/postgres.1@n3"}},
		"the deployment is removed and added again": {func(t *testing.T, m *sim) {
			delete(m.view.Deployments, "shop")
			m.settled(t)
			m.accept("shop", db)
		}, []string{"shop/db.1@n3"}},
		"the folder is renamed": {func(_ *testing.T, m *sim) {
			delete(m.view.Deployments, "shop")
			m.accept("store", db)
			m.options("store", desired.Volume{Name: "data", From: "shop/data", Engine: "jaco_shop_data"})
		}, []string{"store/db.1@n3"}},
		"a backup is added": {func(_ *testing.T, m *sim) {
			m.accept("shop", db, svc("backup", "v1", 1, readOnly("data")))
		}, []string{"shop/backup.1@n3", "shop/db.1@n3"}},
		"a service that reads it is scaled": {func(_ *testing.T, m *sim) {
			m.accept("shop", db, svc("report", "v1", 2, readOnly("data")))
		}, []string{"shop/db.1@n3", "shop/report.1@n3", "shop/report.2@n3"}},
		"the state is lost": {func(_ *testing.T, m *sim) {
			clear(m.replicas)
			clear(m.services)
			clear(m.volumes.records)
			m.found("n3", "jaco_shop_data", "", 0)
		}, []string{"shop/db.1@n3"}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			m.accept("blog", svc("web", "v1", 2))
			m.settled(t)
			m.accept("shop", db)
			m.settled(t)
			delete(m.view.Deployments, "blog") // so that n1 and n2 have fewer replicas
			m.settled(t)
			tt.change(t, m)
			m.settled(t)
			if diff := cmp.Diff(tt.want, m.places()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// places lists the active replicas and their nodes.
func (m *sim) places() []string {
	var out []string
	for _, id := range m.byAge() {
		if r := m.replicas[id]; !r.Phase.Final() {
			out = append(out, r.Deployment+"/"+r.Service+"."+string(rune('0'+r.Slot))+"@"+r.Node)
		}
	}
	return out
}

// dataWaitCase is a case in which a service must not start on an empty volume, with the action that
// unblocks it.
type dataWaitCase struct {
	before  func(m *sim)
	want    string // a prefix of the reason
	unblock func(m *sim)
	then    []string
}

func waits() map[string]dataWaitCase {
	return map[string]dataWaitCase{
		"the disk is empty": {
			func(m *sim) {
				m.found("n2", "jaco_shop_data", "db", 1)
				m.volumes.wipe("n2")
				m.volumes.reportAll(m, "n2")
			},
			"volume jaco_shop_data is missing from node n2; if you have its files, restore the volume on that node; to start empty, give up the data",
			func(m *sim) { m.giveUp("n2", "jaco_shop_data") }, []string{"shop/db.1@n1"},
		},
		"a node has not reported its volumes": {
			func(m *sim) { m.volumes.inventoried["n2"] = false; m.node("n2", cluster.NodeNotReady) },
			"volume jaco_shop_data may be on node n2, which has not reported its volumes yet",
			func(m *sim) { m.node("n2", cluster.NodeReady) }, []string{"shop/db.1@n1"},
		},
		"the folder was renamed without x-jaco-from": {
			func(m *sim) {
				m.found("n2", "jaco_store_data", "db", 1)
				m.record("n2", "jaco_store_data").HasData = true
				m.options("shop", desired.Volume{Name: "data"})
				m.view.LeftVolumes = []verified.LeftVolume{{Deployment: "shop", Volume: "data", From: "store", DockerName: "jaco_store_data", Commit: signing.Hash{1}}}
			},
			"volume data would start empty, and no service would use the data in jaco_store_data on node n2",
			func(m *sim) {
				m.view.LeftVolumes = nil
				m.options("shop", desired.Volume{Name: "data", From: "store/data", Engine: "jaco_store_data"})
			}, []string{"shop/db.1@n2"},
		},
		"an external volume does not exist yet": {
			func(m *sim) { m.options("shop", desired.Volume{Name: "data", Engine: "old_data", External: true}) },
			"volume old_data is external, but exists on no node; run `docker volume create old_data` on the node where the service should run",
			func(m *sim) { m.found("n2", "old_data", "", 0) }, []string{"shop/db.1@n2"},
		},
		"x-jaco-from is mistyped": {
			func(m *sim) {
				m.found("n2", "jaco_store_data", "db", 1)
				m.options("shop", desired.Volume{Name: "data", From: "stoer/data", Engine: "jaco_stoer_data"})
			},
			"volume jaco_stoer_data, which `x-jaco-from: stoer/data` refers to, exists on no node",
			func(m *sim) {
				m.options("shop", desired.Volume{Name: "data", From: "store/data", Engine: "jaco_store_data"})
			}, []string{"shop/db.1@n2"},
		},
		"x-jaco-home names a node without the volume": {
			func(m *sim) { m.options("shop", desired.Volume{Name: "data", Home: "n2"}) },
			"volume jaco_shop_data does not exist on node n2, which x-jaco-home names",
			func(m *sim) { m.found("n2", "jaco_shop_data", "", 0) }, []string{"shop/db.1@n2"},
		},
		"two volumes are on two nodes": {
			func(m *sim) {
				m.found("n1", "jaco_shop_data", "db", 1)
				m.found("n2", "jaco_shop_wal", "db", 1)
			},
			"volume jaco_shop_data is on node n1, but volume jaco_shop_wal is on node n2; set x-jaco-node to the same node for both",
			func(m *sim) { m.giveUp("n1", "jaco_shop_data") }, []string{"shop/db.1@n2"},
		},
	}
}

// TestDataIsWaitedFor checks that a service waits for data that may exist, until the user unblocks
// it.
func TestDataIsWaitedFor(t *testing.T) {
	for name, tt := range waits() {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.input() // makes all nodes report their volumes
			m.accept("shop", svc("db", "v1", 1, volume("data"), func(s *desired.Service) {
				if strings.Contains(name, "two volumes") {
					volume("wal")(s)
				}
			}))
			tt.before(m)
			m.settled(t)
			if got := m.reasonOf("shop/db"); !strings.HasPrefix(got, tt.want) || len(m.places()) > 0 {
				t.Errorf("replicas at %v, reason %q, want %q", m.places(), got, tt.want)
			}
			tt.unblock(m)
			m.settled(t)
			if diff := cmp.Diff(tt.then, m.places()); diff != "" {
				t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
			}
		})
	}
}

// TestOneOfTwoVolumesIsMissing checks that a service waits for one of its two volumes even if the
// other has been found.
func TestOneOfTwoVolumesIsMissing(t *testing.T) {
	tests := map[string]struct {
		before func(m *sim)
		want   string
		word   func(m *sim)
	}{
		"the volume does not exist yet": {
			func(m *sim) { m.volumes.inventoried["n2"] = false; m.node("n2", cluster.NodeNotReady) },
			"volume jaco_shop_wal may be on node n2, which has not reported its volumes yet",
			func(m *sim) { m.node("n2", cluster.NodeReady) },
		},
		"the volume was given up": {
			func(m *sim) { m.found("n1", "jaco_shop_wal", "db", 1); m.giveUp("n1", "jaco_shop_wal") },
			"volume jaco_shop_wal on node n1 was given up by commit fe0000000000 but still exists; remove it with docker volume rm, or set x-jaco-home to that node to use it",
			func(m *sim) {
				m.index++
				delete(m.volumes.records, "n1/jaco_shop_wal")
				delete(m.volumes.disks, "n1/jaco_shop_wal")
			},
		},
		"the volume was given up, and is then selected again": {
			func(m *sim) { m.found("n1", "jaco_shop_wal", "db", 1); m.giveUp("n1", "jaco_shop_wal") },
			"volume jaco_shop_wal on node n1 was given up by commit fe0000000000",
			func(m *sim) { m.options("shop", desired.Volume{Name: "wal", Home: "n1"}) },
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.input() // makes all nodes report their volumes
			m.found("n1", "jaco_shop_data", "db", 1)
			m.accept("shop", svc("db", "v1", 1, volume("data"), volume("wal")))
			tt.before(m)
			m.settled(t)
			if got := m.reasonOf("shop/db"); !strings.HasPrefix(got, tt.want) || len(m.places()) > 0 {
				t.Errorf("replicas at %v, reason %q, want %q", m.places(), got, tt.want)
			}
			tt.word(m)
			m.settled(t)
			if diff := cmp.Diff([]string{"shop/db.1@n1"}, m.places()); diff != "" {
				t.Errorf("(-want +got), reason %q:\n%s", m.reasonOf("shop/db"), diff)
			}
		})
	}
}

// TestTwoVolumesTogether checks that a service keeps both of its volumes through an update, and
// through scaling down and up.
func TestTwoVolumesTogether(t *testing.T) {
	m := newSim(t, "n1", "n2")
	for _, image := range []string{"v1", "v2", "", "v3"} {
		if image == "" {
			delete(m.view.Deployments, "shop")
			m.settled(t)
			continue
		}
		m.accept("shop", svc("db", image, 1, volume("data"), volume("wal")))
		m.settled(t)
		if diff := cmp.Diff([]string{"shop/db.1@n1"}, m.places()); diff != "" {
			t.Fatalf("%s (-want +got), reason %q:\n%s", image, m.reasonOf("shop/db"), diff)
		}
	}
}

// TestReplicasHaveOwnData checks that each replica gets its own copy on its own node, and that each
// slot returns to its copy.
func TestReplicasHaveOwnData(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 3, volume("data")))
	m.settled(t)
	want := []string{"shop/db.1@n1", "shop/db.2@n2"}
	if diff := cmp.Diff(want, m.places()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := m.reasonOf("shop/db"); !strings.Contains(got, "x-jaco-shared") {
		t.Errorf("the third replica has the reason %q", got)
	}
	m.now = m.now.Add(time.Hour)
	ended := m.now
	delete(m.view.Deployments, "shop")
	m.settled(t)
	if got := m.volumes.records["n2/jaco_shop_data"].UsedAt; !got.Equal(ended) {
		t.Errorf("last used at %s, want %s", got, ended)
	}
	m.accept("shop", svc("db", "v2", 2, volume("data")))
	m.settled(t)
	if diff := cmp.Diff(want, m.places()); diff != "" {
		t.Errorf("after the node returned (-want +got):\n%s", diff)
	}
	delete(m.view.Deployments, "shop")
	m.accept("store", svc("db", "v2", 3, volume("data")))
	m.options("store", desired.Volume{Name: "data", From: "shop/data", Engine: "jaco_shop_data"})
	m.join("n3")
	m.settled(t)
	want = []string{"store/db.1@n1", "store/db.2@n2", "store/db.3@n3"}
	if diff := cmp.Diff(want, m.places()); diff != "" {
		t.Errorf("after scaling up on a volume that was taken over (-want +got), reason %q:\n%s", m.reasonOf("store/db"), diff)
	}
	m.accept("web", svc("web", "v1", 3, volume("uploads")))
	m.options("web", desired.Volume{Name: "uploads", Shared: true})
	m.settled(t)
	if got := m.perNode("web"); got != "n1:3" {
		t.Errorf("the services that share a volume run on %s", got)
	}
}

// TestSharingEnds checks that a replica gets its own copy again once x-jaco-shared is removed.
func TestSharingEnds(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("web", svc("web", "v1", 2, volume("uploads")))
	m.options("web", desired.Volume{Name: "uploads", Shared: true})
	m.settled(t)
	m.found("n2", "jaco_web_uploads", "web", 2)
	m.options("web", desired.Volume{Name: "uploads"})
	m.settled(t)
	if got := m.perNode("web"); got != "n1:1 n2:1" {
		t.Errorf("the service runs on %s", got)
	}
}

// TestUnnamedVolumeStays checks that a slot stays with a volume that only its image declares. The
// node reports such a volume when it creates it.
func TestUnnamedVolumeStays(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1))
	m.settled(t)
	m.index++
	m.volumes.records["n1/jaco_shop_db.1_x"] = &cluster.Volume{
		Node: "n1", DockerName: "jaco_shop_db.1_x", Deployment: "shop", Service: "db", Slot: 1, Target: "/data", State: cluster.VolumePresent, ModifyIndex: m.index,
	}
	m.volumes.disks["n1/jaco_shop_db.1_x"] = true
	m.accept("shop", svc("db", "v2", 1))
	m.plan()
	if r := m.get(t, "shop", "db", 1); !r.Stop || r.Serial != 1 {
		t.Errorf("a second replica started next to the first: %+v", r)
	}
	m.settled(t)
	m.node("n1", cluster.NodeDown)
	m.settled(t)
	if got := m.reasonOf("shop/db"); got != "volume jaco_shop_db.1_x is on node n1, which is down" {
		t.Errorf("reason %q", got)
	}
	m.accept("shop", svc("db", "v3", 1, func(s *desired.Service) {
		s.Container.Mounts = []desired.Mount{{Kind: desired.TmpfsMount, Target: "/data"}}
	}))
	m.settled(t)
	if diff := cmp.Diff([]string{"shop/db.1@n2"}, m.places()); diff != "" {
		t.Errorf("with a tmpfs in its place (-want +got):\n%s", diff)
	}
}

// TestGiveUpAppliesOnce checks that an old give-up does not apply to later data.
func TestGiveUpAppliesOnce(t *testing.T) {
	m := database(t, 3)
	m.giveUp("n2", "jaco_shop_data")
	m.settled(t)
	if got := m.perNode(""); got != "n1:1 n2:1 n3:1" {
		t.Errorf("a copy that is in use was given up: %s", got)
	}
	m.node("n2", cluster.NodeDown)
	m.settled(t)
	if got := m.reasonOf("shop/db"); got != waitsForN2 {
		t.Errorf("reason %q", got)
	}
	m.giveUp("n2", "jaco_shop_data")
	m.settled(t)
	m.node("n2", cluster.NodeReady)
	m.settled(t)
	if got := m.perNode(""); got != "n1:1 n3:1 n4:1" {
		t.Errorf("after the give-up, the service runs on %s: %q", got, m.reasonOf("shop/db"))
	}
	m.accept("shop", svc("db", "v1", 4, volume("data")))
	m.settled(t)
	if got := m.perNode(""); got != "n1:1 n3:1 n4:1" || !strings.Contains(m.reasonOf("shop/db"), " a copy that was given up but not removed") {
		t.Errorf("a new replica was placed on the copy that was given up: %s, %q", got, m.reasonOf("shop/db"))
	}
}

// TestUnnamedVolumeIsUsedAgain checks that a slot waits for a copy that it has kept using after a
// give-up, because its node had returned by then.
func TestUnnamedVolumeIsUsedAgain(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1))
	m.settled(t)
	m.index++
	m.volumes.records["n1/x"] = &cluster.Volume{
		Node: "n1", DockerName: "x", Deployment: "shop", Service: "db", Slot: 1, Target: "/data", State: cluster.VolumePresent, GivenUp: signing.Hash{1}, ModifyIndex: m.index,
	}
	m.volumes.disks["n1/x"] = true
	m.accept("shop", svc("db", "v2", 1))
	m.settled(t)
	m.accept("shop", svc("db", "v2", 1, hosts("n2")))
	m.settled(t)
	if diff := cmp.Diff([]string{"shop/db.1@n1"}, m.places()); diff != "" {
		t.Errorf("the service left its data (-want +got):\n%s", diff)
	}
}

// TestUnnamedVolumesOfOneSlot checks that a slot continues with the copy that it used last if nodes
// report several unrecorded copies.
func TestUnnamedVolumesOfOneSlot(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, hosts("n2")))
	m.settled(t)
	for _, node := range []string{"n1", "n2"} {
		m.found(node, "x", "db", 1)
		v := m.volumes.records[cluster.VolumeKey(node, "x")]
		v.Deployment, v.Target = "shop", "/data"
	}
	if got := Health(m.input())[0]; got.State != status.HealthHealthy {
		t.Errorf("the deployment is %s: %s", got.State, got.Reason)
	}
	m.accept("shop", svc("db", "v2", 1))
	m.settled(t)
	if diff := cmp.Diff([]string{"shop/db.1@n2"}, m.places()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestUnnamedVolumeIsNoLongerDeclared checks that a service does not move if a node reports a
// volume that the service's current image does not declare.
func TestUnnamedVolumeIsNoLongerDeclared(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1))
	m.settled(t)
	m.found("n2", "x", "db", 1)
	v := m.volumes.records["n2/x"]
	v.Deployment, v.Target = "shop", "/data"
	if got := Health(m.input())[0]; got.State != status.HealthHealthy {
		t.Errorf("the deployment is %s: %s", got.State, got.Reason)
	}
}

// TestUnnamedVolumeEndsStartFirst reveals during a start-first rollout that the image declares a
// volume. The new replica, which waits for the old replica's volume, must be stopped.
func TestUnnamedVolumeEndsStartFirst(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("db", "v1", 1))
	m.settled(t)
	next := svc("db", "v2", 1)
	m.fate[next.SpecHash] = hangs
	m.accept("shop", next)
	for range 10 {
		m.round()
	}
	if got := len(m.places()); got != 2 {
		t.Fatalf("%d replicas run, want the old one and the new one", got)
	}
	m.found("n1", "x", "db", 1)
	v := m.volumes.records["n1/x"]
	v.Deployment, v.Target = "shop", "/data"
	m.round()
	if r := m.replicas[m.byAge()[1]]; r.SpecHash != next.SpecHash || !r.Stop {
		t.Errorf("the new replica is still waiting: %+v", r)
	}
	delete(m.fate, next.SpecHash)
	m.settled(t)
	if got := Health(m.input())[0]; got.State != status.HealthHealthy || len(m.places()) != 1 {
		t.Errorf("the deployment is %s with %v: %s", got.State, m.places(), got.Reason)
	}
}

// TestFewerReplicasKeepTheFirst scales down from two replicas while the first is restarting. The
// first replica's data must stay in use.
func TestFewerReplicasKeepTheFirst(t *testing.T) {
	for _, crashed := range []string{"before the commit", "after the commit", "together with its node"} {
		t.Run(crashed, func(t *testing.T) {
			m := newSim(t, "n1", "n2")
			m.accept("shop", svc("db", "v1", 1, volume("data")))
			m.settled(t)
			crash := func() {
				for _, r := range m.replicas {
					if r.Slot == 1 && !r.Phase.Final() {
						m.report(r, cluster.Failed, "out of memory", 137)
					}
				}
			}
			m.accept("shop", svc("db", "v1", 2, volume("data")))
			m.settled(t)
			if crashed == "before the commit" {
				crash()
			}
			m.accept("shop", svc("db", "v1", 1, volume("data")))
			m.plan()
			if crashed != "before the commit" {
				if crashed == "together with its node" {
					m.node("n1", cluster.NodeDown)
				} else {
					crash()
				}
				for _, r := range m.replicas {
					if r.Stop {
						m.report(r, cluster.Stopped, "", 0)
					}
				}
			}
			m.settled(t)
			m.node("n1", cluster.NodeReady)
			m.settled(t)
			if diff := cmp.Diff([]string{"shop/db.1@n1"}, m.places()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// TestUnreportedExternalVolume checks that an import is not Degraded before its node had time to report the volume.
func TestUnreportedExternalVolume(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.options("shop", desired.Volume{Name: "data", Engine: "old_data", External: true, Home: "n2"})
	want := func(state status.HealthAxis, reason string) {
		t.Helper()
		if h := Health(m.input())[0]; h.State != state || !strings.Contains(h.Reason, reason) {
			t.Fatalf("the deployment is %s (%s), want %s (%s)", h.State, h.Reason, state, reason)
		}
	}
	m.plan()
	m.now = m.now.Add(reportTimeout / 2)
	m.plan()
	want(status.HealthProgressing, "waiting for node n2 to report volume old_data")
	m.settled(t)
	want(status.HealthMissing, "has not reported volume old_data")
	m.found("n2", "old_data", "", 0)
	m.wantPlacement(t, "db@n2")
}
