package faults

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program peer ./tests/harness/rig/cmd/peer
//rig:program jacod-fast ./cmd/jacod -X main.clockOffset=1h

func TestMain(m *testing.M) { rig.Main(m, "faults") }

const (
	// settleTime is the timeout for the cluster to recover on a busy machine.
	settleTime = 90 * time.Second
	// replicas is the replica count of both deployments. "busy" changes with every push, and "calm"
	// never changes.
	replicas = 3
	// checkEvery is the healthcheck interval of the busy deployment.
	checkEvery = 5 * time.Second
	// monitor is how long a new replica must stay healthy before the next replica is replaced.
	monitor = 300 * time.Millisecond
	// diskSize is large enough for a data directory, and small enough to fill quickly.
	diskSize = 96 << 20
)

// trial holds the cluster that is shared by all faults.
type trial struct {
	*stage.Cluster
	t      *testing.T
	random *rand.Rand
	pushes int
}

// TestFaults injects one fault after another into the same cluster. The cluster must recover fully
// after each.
func TestFaults(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	f := &trial{random: rand.New(rand.NewPCG(seed, 0))}
	images := []rig.Image{stage.NewPeerImage(t)}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Images: images,
		Daemon: func(node *rig.Node, config *rig.DaemonConfig) {
			config.DataSize = diskSize
			config.Jacod = programOf(node)
			if err := useProgram(node, "jacod"); err != nil {
				t.Fatal(err)
			}
		}})
	f.Deploy(map[string]string{
		stage.Path("calm"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: replicas}),
		stage.Path("busy"): busy(0),
		"cluster.yaml":     "sync: {interval: 5s}\n",
	})
	f.Settle(settleTime)
	f.WantSpread("calm", 3)
	for _, fault := range []struct {
		name string
		run  func(*trial)
	}{
		{"all daemons killed", allKilled},
		{"quorum lost", full(quorumLost)},
		{"engine killed", engineKilled},
		{"minority cut off", full(minorityCutOff)},
		{"node powered off", full(poweredOff)},
		{"data directory wiped", wiped},
		{"disk of the leader full", diskFull},
		{"clock of a follower ahead", full(followerAhead)},
		{"leader killed during rollouts", leaderKilled},
		{"volume moved off a full disk", movedOffFullDisk},
		{"a bad night", full(badNight)},
	} {
		whole := false
		passed := t.Run(fault.name, func(t *testing.T) {
			f.In(t)
			f.t = t
			fault.run(f)
			f.Settle(settleTime)
			whole = true
		})
		if !passed && !whole { // the next fault needs a healthy cluster
			t.FailNow()
		}
	}
}

// full wraps a fault so that -short skips it. The simulation in tests/sim also covers these faults.
func full(run func(*trial)) func(*trial) {
	return func(f *trial) {
		stage.Full(f.t)
		run(f)
	}
}

// programOf returns the path of a node's jacod, which is a symlink that useProgram sets.
func programOf(node *rig.Node) string { return filepath.Join(node.Dir, "program") }

// useProgram chooses which jacod the node's next start runs.
func useProgram(node *rig.Node, name string) error {
	path, err := rig.Bin(name)
	if err != nil {
		return err
	}
	if err := os.Remove(programOf(node)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(path, programOf(node))
}

// busy returns version n of the busy deployment's compose file.
func busy(n int) string {
	return stage.Compose(stage.Service{
		Name: "web", Tag: stage.ImageTags[n%len(stage.ImageTags)], Replicas: replicas, Check: checkEvery, Monitor: monitor,
		Env: map[string]string{"MESSAGE": fmt.Sprint("push ", n)},
	})
}

// push commits a new version of the busy deployment and the files in more, pushes, and delivers a
// webhook to tell. It returns the commit.
func (f *trial) push(tell stage.Member, more map[string]string) string {
	f.T.Helper()
	f.pushes++
	files := map[string]string{stage.Path("busy"): busy(f.pushes)}
	maps.Copy(files, more)
	commit := f.Commit(files)
	f.Push()
	f.Deliver(tell)
	return commit
}

// but returns all running nodes except the given node.
func (f *trial) but(one stage.Member) []stage.Member {
	var rest []stage.Member
	for _, m := range f.Running() {
		if m.Name() != one.Name() {
			rest = append(rest, m)
		}
	}
	return rest
}

// follower returns a random running node that is not the leader.
func (f *trial) follower() stage.Member {
	f.T.Helper()
	rest := f.but(f.Leader())
	return rest[f.random.IntN(len(rest))]
}

// pass sleeps for d. It is for tests that need time to elapse, rather than a condition to become
// true.
func (f *trial) pass(d time.Duration) {
	f.T.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-f.t.Context().Done():
		f.T.Fatal(f.t.Context().Err())
	case <-timer.C:
	}
}

// unchanged fails the test if a container of the deployments was replaced or restarted since before
// was recorded.
func (f *trial) unchanged(before map[string]string, deployments ...string) {
	f.T.Helper()
	if after := f.started(deployments...); !maps.Equal(before, after) {
		f.t.Errorf("containers were replaced or restarted:\nbefore %v\nafter  %v", before, after)
	}
}

func (f *trial) started(deployments ...string) map[string]string {
	f.T.Helper()
	all := map[string]string{}
	for _, name := range deployments {
		maps.Copy(all, f.Started(name))
	}
	return all
}

// newLeader waits until all nodes in among report a quorum and a leader other than before.
func (f *trial) newLeader(before stage.Member, among []stage.Member) {
	f.T.Helper()
	f.Eventually(30*time.Second, "a leader other than "+before.Name(), func(st *status.Status) (bool, string) {
		leader := st.Cluster.Leader
		return leader != "" && leader != before.Name() && st.Cluster.Quorum, stage.Summary(st)
	}, among...)
}

// runs returns a condition that is true when commit is accepted and both deployments have all
// replicas updated and healthy on nodes other than without. Old replicas may still exist.
func runs(commit, without string) func(*status.Status) (bool, string) {
	return func(st *status.Status) (bool, string) {
		ok := st.Sync.Accepted == commit
		for _, name := range []string{"calm", "busy"} {
			s := stage.FindService(st, name, "web")
			if ok = ok && s != nil && s.Healthy >= replicas && s.Updated >= replicas; !ok {
				break
			}
			healthy := 0
			for _, r := range s.Replicas {
				if r.Node != without && r.Phase == cluster.Healthy {
					healthy++
				}
			}
			ok = healthy >= replicas
		}
		return ok, stage.Summary(st)
	}
}

// runsOrWaits returns a condition that is true when commit is accepted and the busy deployment has
// either converged or waits for node. A rollout waits for a NotReady node because that node cannot
// be instructed to stop its replicas.
func runsOrWaits(commit, node string) func(*status.Status) (bool, string) {
	return func(st *status.Status) (bool, string) {
		busy := stage.Deployment(st, "busy")
		if busy == nil {
			return false, stage.Summary(st)
		}
		waits := busy.Health == status.HealthProgressing && strings.Contains(busy.Reason, "is waiting for node "+node+", which is NotReady")
		return st.Sync.Accepted == commit && (waits || stage.Whole(busy)), stage.Summary(st)
	}
}

// nodeIn returns the status of the named node, or the zero value if it is not listed. A daemon that
// has just started lists no nodes.
func nodeIn(st *status.Status, name string) status.Node {
	if node := stage.Node(st, name); node != nil {
		return *node
	}
	return status.Node{}
}

// cutOff returns a condition that is true when status reports the loss of quorum, with a warning
// that contains all strings in missing.
func cutOff(missing ...string) func(*status.Status) (bool, string) {
	return func(st *status.Status) (bool, string) {
		warnings := strings.Join(st.Cluster.Warnings, "\n")
		ok := !st.Cluster.Quorum && st.Cluster.Leader == "" && strings.Contains(warnings, "no leader: the cluster cannot make changes until")
		for _, name := range missing {
			ok = ok && strings.Contains(warnings, name)
		}
		return ok, warnings + "\n" + stage.Summary(st)
	}
}
