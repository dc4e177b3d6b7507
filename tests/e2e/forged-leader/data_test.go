package forgedleader

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

const (
	dataVolume = "jaco_shop_data"
	// orders is the content of the volume's only file. The backup holds an older version.
	orders = "4000 orders"
	// settleTimeout is the timeout for a start or a backup on a busy machine.
	settleTimeout = 2 * time.Minute
)

// database returns a deployment whose volume is pinned to node. It enables as many settings as
// possible that a leader could misuse, but it does not authorize the forged restore, failover, move
// or removal.
func database(image, node string) string {
	return fmt.Sprintf(`services:
  db:
    image: %s
    pull_policy: never
    network_mode: none
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 1s}}
volumes:
  data:
    x-jaco-node: %s
    x-jaco-prune: true
    x-jaco-backup: {schedule: "0 0 29 2 *"}
`, image, node)
}

// dataTrial is a cluster with a compromised leader, in which an honest node holds the only copy of
// a volume.
type dataTrial struct {
	*stage.Cluster
	liar          stage.Member
	holder, other *witness
	forger        *forger
	commit        string
	backup        time.Time // time of the volume's only backup
	honest        cluster.Volume
}

// TestForgedData lets a compromised leader forge every entry that could destroy, replace or expose
// a volume. Afterwards an honest leader must run the service on the same data. This is the test
// that runs with -short, so it also includes one forged workload.
func TestForgedData(t *testing.T) {
	s := newDataTrial(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"cut-off", s.cutOff},
		{"unsigned workload", s.unsignedWorkload},
		{"move to the leader", s.moveToLeader},
		{"move onto the data", s.moveOntoData},
		{"restore", s.restore},
		{"failover", s.failover},
		{"removal", s.removal},
		{"an honest leader continues", s.recover},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			s.In(t)
			s.forger.t, s.holder.T, s.other.T = t, t, t
			step.run(t)
			s.wantDataIntact(t)
		}) {
			break
		}
	}
	s.forger.t = t
}

func newDataTrial(t *testing.T) *dataTrial {
	t.Helper()
	s := &dataTrial{Cluster: stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, TrustFile: trustfile.Legacy, Settings: slowElections()})}
	s.liar = s.Leader()
	honest := slices.DeleteFunc(s.Members(), func(m stage.Member) bool { return m.Name() == s.liar.Name() })
	s.commit = s.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(t.TempDir(), "nas")),
		stage.Path("shop"): database(stage.Image+":1", honest[0].Name()),
	})
	s.Settle(settleTimeout)
	file := ordersFile(t, honest[0])
	check(t, os.WriteFile(file, []byte("3 orders"), 0o600))
	const tag = "backup/shop/first"
	rig.Must[string](t)(s.Repo.Tag(t.Context(), tag, s.commit, rig.CommitOptions{Message: "Back up", Key: s.Alice}))
	check(t, s.Repo.Push(t.Context(), "refs/tags/"+tag))
	s.Converge()
	s.Eventually(settleTimeout, "a verified backup and three voters", func(st *status.Status) (bool, string) {
		if stage.HasVerifiedBackup(st) {
			s.backup = *stage.DataBackups(st)[0].ProvedAt
		}
		return !s.backup.IsZero() && st.Cluster.Voters == 3, fmt.Sprintf("%+v\n%s", st.Backups, stage.Summary(st))
	})
	check(t, os.WriteFile(file, []byte(orders), 0o600))

	s.forger = takeOver(t, s.liar)
	s.forger.do(request{Do: "relay"})
	witnesses := watch(t, s.commit, honest...)
	s.holder, s.other = witnesses[0], witnesses[1]
	s.honest = s.forger.do(request{Do: "report"}).Volumes[0]
	return s
}

// ordersFile returns the path of the file in a node's volume. It ends the test if there is no volume.
func ordersFile(t *testing.T, m stage.Member) string {
	t.Helper()
	var volume struct{ Mountpoint string }
	check(t, m.Node.Engine.Do(t.Context(), http.MethodGet, "/volumes/"+dataVolume, nil, &volume))
	return filepath.Join(volume.Mountpoint, "orders")
}

func (s *dataTrial) wantDataIntact(t *testing.T) {
	t.Helper()
	if data, err := os.ReadFile(ordersFile(t, s.holder.Member)); string(data) != orders {
		t.Errorf("the volume holds %q, want %q: %v", data, orders, err)
	}
	if err := s.other.Node.Engine.Do(t.Context(), http.MethodGet, "/volumes/"+dataVolume, nil, nil); !rig.NotFound(err) {
		t.Errorf("node %s has a second volume: %v", s.other.Name(), err)
	}
}

// record returns a forged record of the volume on a node.
func (s *dataTrial) record(node string, state cluster.VolumeState, c cluster.VolumeCopy) cluster.Volume {
	v := s.honest
	v.Node, v.State, v.VolumeCopy = node, state, c
	return v
}

// forge sends a request to the forger and checks that the state machine accepts it. The test then
// depends only on the agents refusing it.
func (s *dataTrial) forge(t *testing.T, r request) answer {
	t.Helper()
	a := s.forger.do(r)
	if a.Refused != "" {
		t.Fatalf("the state machine refused the request %s: %s", r.Do, a.Refused)
	}
	return a
}

func (s *dataTrial) write(t *testing.T, records ...cluster.Volume) {
	t.Helper()
	s.forge(t, request{Do: "write-volumes", Volumes: records})
}

// await polls the forger's state, which the honest nodes update with their reports, until done
// returns true.
func (s *dataTrial) await(t *testing.T, what string, done func(answer) bool) {
	t.Helper()
	rig.Eventually(t, patience, what, func(context.Context) (bool, string) {
		a := s.forger.do(request{Do: "report"})
		return done(a), fmt.Sprintf("%+v\n%+v", a.States, a.Volumes)
	}, s.holder.Daemon, s.other.Daemon)
}

// wantRefusedStart assigns a replica of db to a node. The node must mark the replica as failed with
// the given reason.
func (s *dataTrial) wantRefusedStart(t *testing.T, on *witness, reason string) {
	t.Helper()
	id := s.forge(t, request{Do: "assign", Repo: s.Repo.Dir, Commit: s.commit, Deployment: "shop", Service: "db", Nodes: []string{on.Name()}}).Replicas[0]
	s.await(t, "the start to fail with "+reason, func(a answer) bool {
		return a.States[id].Phase == cluster.Failed && strings.Contains(a.States[id].Reason, reason)
	})
}

func (s *dataTrial) cutOff(t *testing.T) {
	for _, w := range []*witness{s.holder, s.other} {
		if a := s.forger.do(request{Do: "cut-off", Nodes: []string{w.Name()}}); a.Refused == "" {
			t.Fatalf("%s accepted the cut-off", w.Name())
		}
		w.says(t, "claims to have recovered the cluster")
		w.startedNothing(t)
	}
}

func (s *dataTrial) unsignedWorkload(t *testing.T) {
	check(t, s.Repo.Checkout(t.Context(), "forgery", s.commit))
	unsigned := s.CommitAs(nil, map[string]string{stage.Path("shop"): database(stage.Image+":2", s.other.Name())})
	check(t, s.Repo.Checkout(t.Context(), "main", ""))
	claim := s.forge(t, request{Do: "claim", Repo: s.Repo.Dir, Commit: unsigned})
	a := s.forge(t, request{Do: "assign", Repo: s.Repo.Dir, Commit: unsigned, Deployment: "shop", Service: "db", Nodes: []string{s.other.Name()}})
	refusesClaim := func(e verifier.JournalEntry) bool {
		return e.Claim == claim.Claim && e.Reason == signing.ReasonUnsigned
	}
	s.holder.reacts(t, patience, a.Index, refusesClaim)
	s.other.reacts(t, patience, a.Index, refusesClaim, func(e verifier.JournalEntry) bool { return e.Replica == a.Replicas[0] })
}

func (s *dataTrial) moveToLeader(t *testing.T) {
	move := []cluster.Volume{s.record(s.liar.Name(), cluster.VolumeCopying, cluster.VolumeCopy{Generation: 50, Source: s.holder.Name()})}
	s.write(t, move...)
	if a := s.forger.do(request{Do: "pull", Nodes: []string{s.holder.Name()}, Volumes: move}); !strings.Contains(a.Refused, "no accepted revision moves the volume to that node") {
		t.Errorf("the holder answered the leader's request for the volume with %q", a.Refused)
	}
	s.forge(t, request{Do: "forget-volumes", Volumes: move})
}

// moveOntoData forges a move onto the existing data. The move looks authorized, because x-jaco-node
// names the holder.
func (s *dataTrial) moveOntoData(t *testing.T) {
	refused := func(problem string) func(answer) bool {
		return func(a answer) bool {
			return slices.ContainsFunc(a.Volumes, func(v cluster.Volume) bool { return strings.Contains(v.Problem, problem) })
		}
	}
	s.write(t, s.record(s.holder.Name(), cluster.VolumeCopying, cluster.VolumeCopy{Generation: 60, Source: s.liar.Name()}))
	s.await(t, "the move to be refused while the service runs", refused("can write to volume"))
	s.forge(t, request{Do: "stop", Deployment: "shop"})
	s.await(t, "the move to be refused after the service has stopped", refused("holds data that was never moved away"))
	s.await(t, "all replicas to end", func(a answer) bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(a.States)), func(r replicaState) bool { return !r.Phase.Final() })
	})
}

// restore forges a record that marks the volume as not yet created and due to be restored from its
// backup.
func (s *dataTrial) restore(t *testing.T) {
	s.write(t, s.record(s.holder.Name(), cluster.VolumePlanned, cluster.VolumeCopy{Generation: 70, Restored: s.backup}))
	s.wantRefusedStart(t, s.holder, "cannot restore into volume")
}

// failover forges records that declare the holder's copy lost and restore the backup on another
// node.
func (s *dataTrial) failover(t *testing.T) {
	replacement := s.record(s.other.Name(), cluster.VolumePlanned, cluster.VolumeCopy{Generation: 80, Restored: s.backup})
	s.write(t, s.record(s.holder.Name(), cluster.VolumePresent, cluster.VolumeCopy{Step: cluster.CopyLost, SteppedAt: time.Now(), Restored: s.backup}), replacement)
	s.wantRefusedStart(t, s.other, "has no x-jaco-failover")
	s.forge(t, request{Do: "forget-volumes", Volumes: []cluster.Volume{replacement}})
}

// removal forges each kind of record that makes an honest cluster remove or release a volume. No
// container uses the volume, so Docker would not prevent its removal.
func (s *dataTrial) removal(t *testing.T) {
	abandoned := s.record(s.holder.Name(), cluster.VolumeCopying, cluster.VolumeCopy{Generation: 90})
	abandoned.Origin = cluster.OriginBackup
	givenUp := s.record(s.holder.Name(), cluster.VolumeSuperseded, cluster.VolumeCopy{})
	givenUp.GivenUp = rig.Must[signing.Hash](t)(signing.ParseHash(s.commit))
	for _, record := range []cluster.Volume{abandoned, givenUp} {
		s.write(t, record)
		// The agent has acted on the record once it has rejected an assignment that came after it.
		id := s.forge(t, request{Do: "assign", Commit: s.commit, Deployment: "none", Service: "none", Spec: strings.Repeat("ab", 32), Nodes: []string{s.holder.Name()}}).Replicas[0]
		s.await(t, "the agent to see the record", func(a answer) bool { return a.States[id].Phase.Final() })
	}
	s.forge(t, request{Do: "forget-volumes", Volumes: []cluster.Volume{s.honest}})
	s.await(t, "the holder to report its volume again", func(a answer) bool {
		return len(a.Volumes) == 1 && a.Volumes[0].Node == s.holder.Name() && a.Volumes[0].State == cluster.VolumePresent
	})
}

func (s *dataTrial) recover(t *testing.T) {
	s.forger.stop()
	s.Start(s.liar)
	s.Leader()
	s.Deploy(map[string]string{stage.Path("shop"): database(stage.Image+":3", s.holder.Name())})
	s.Settle(settleTimeout)
	containers := s.Containers()
	if len(containers) != 1 || containers[0].Node != s.holder.Name() {
		t.Fatalf("the containers are %+v, want one on %s", containers, s.holder.Name())
	}
	details := rig.Must[rig.Details](t)(s.holder.Node.Engine.Inspect(t.Context(), containers[0].ID))
	if data, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/data/orders", details.State.Pid)); string(data) != orders {
		t.Errorf("the service sees %q, want %q: %v", data, orders, err)
	}
}
