package crash

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "crash") }

// deployTime is the approximate duration of a deploy, and the upper bound of the random delay.
const deployTime = 1500 * time.Millisecond

// rounds returns the number of rounds in a test. Every round interrupts a deploy.
func rounds() int {
	if testing.Short() {
		return 4
	}
	return 50
}

// newRandom returns a generator with the seed in JACO_CRASH_SEED. By default the seed is random, or 1 with -short.
func newRandom(t *testing.T) *rand.Rand {
	seed := rand.Uint64()
	if text := os.Getenv("JACO_CRASH_SEED"); text != "" {
		seed = rig.Must[uint64](t)(strconv.ParseUint(text, 10, 64))
	} else if testing.Short() {
		seed = 1
	}
	t.Logf("JACO_CRASH_SEED=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

const (
	// replicas is the replica count of both deployments. "busy" changes in every round, and "calm"
	// never changes.
	replicas = 2
	// checkEvery is the healthcheck interval. Each check starts a process in the engine, so a
	// shorter interval would slow deploys down. Deploys do not wait for this interval, because the
	// agent runs the first check itself.
	checkEvery = 5 * time.Second
	// monitor is how long a new replica must stay healthy before the next replica is replaced.
	monitor = 300 * time.Millisecond
)

func TestDaemonKilled(t *testing.T) {
	s := newStage(t)
	random := newRandom(t)
	calm := &calmDeployment{started: calmContainers(s)}
	for round := range rounds() {
		push(s, round)
		pause(t, time.Duration(random.Int64N(int64(deployTime))))
		s.Check(s.Daemon.Kill(t.Context()))
		if random.IntN(4) == 0 { // sometimes kill it again during startup
			s.Check(s.Daemon.Start(t.Context()))
			pause(t, time.Duration(random.Int64N(int64(300*time.Millisecond))))
			s.Check(s.Daemon.Kill(t.Context()))
		}
		s.Check(s.Daemon.Start(t.Context()))
		check(t, s, round, calm)
	}
	checkHistory(t, s, rounds())
}

func TestEngineRestarted(t *testing.T) {
	s := newStage(t)
	random := newRandom(t)
	calm := &calmDeployment{started: calmContainers(s)}
	for round := range rounds() {
		push(s, round)
		pause(t, time.Duration(random.Int64N(int64(deployTime))))
		if round%2 == 0 {
			s.Check(s.Node.Engine.Restart(t.Context()))
		} else {
			s.Check(s.Node.Engine.Kill(t.Context()))
			s.Check(s.Node.Engine.Start(t.Context()))
		}
		check(t, s, round, calm)
	}
	checkHistory(t, s, rounds())
}

func newStage(t *testing.T) *stage.Stage {
	t.Helper()
	s := stage.New(t, stage.Config{})
	s.Deploy(map[string]string{
		stage.Path("calm"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: replicas, Check: checkEvery}),
		stage.Path("busy"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: replicas, Check: checkEvery, Monitor: monitor}),
	})
	return s
}

// push changes the image tag and environment of the busy deployment, which replaces all its
// replicas.
func push(s *stage.Stage, round int) {
	s.T.Helper()
	s.Commit(map[string]string{stage.Path("busy"): stage.Compose(stage.Service{
		Name: "web", Tag: stage.ImageTags[round%len(stage.ImageTags)], Replicas: replicas, Check: checkEvery, Monitor: monitor,
		Env: map[string]string{"MESSAGE": fmt.Sprint("round ", round)},
	})})
	s.Push()
}

// pause sleeps for d. The tests use it to let a deploy reach a random point.
func pause(t *testing.T, d time.Duration) {
	t.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-t.Context().Done():
		t.Fatal(t.Context().Err())
	case <-timer.C:
	}
}

// calmDeployment watches the containers of the deployment that never changes.
type calmDeployment struct {
	started map[string]string // see calmContainers
	frozen  int               // how many containers were replaced because they were frozen
}

// check fails the test if a container was replaced or restarted without need. There is one need: if the engine is
// killed while it pauses a container, nothing can unpause that container; see engine.ErrFrozen.
func (c *calmDeployment) check(t *testing.T, s *stage.Stage, round int) {
	t.Helper()
	now := calmContainers(s)
	replaced := 0
	for id, started := range now {
		if c.started[id] != started {
			replaced++
		}
	}
	if replaced == 0 {
		return
	}
	events := s.Jaco("status", "events", "--deployment", "calm", "-o", "json")
	c.frozen += replaced
	if strings.Count(events, engine.ErrFrozen.Error()) != c.frozen {
		t.Fatalf("round %d: the calm deployment has the containers %v, and had %v:\n%s", round, now, c.started, events)
	}
	t.Logf("round %d: replaced %d frozen containers", round, replaced)
	c.started = now
}

// calmContainers returns the start time of each container of the calm deployment, by container ID.
func calmContainers(s *stage.Stage) map[string]string {
	s.T.Helper()
	started := map[string]string{}
	for _, c := range s.Containers() {
		if c.Labels["sh.jaco.deployment"] == "calm" {
			details := rig.Must[rig.Details](s.T)(s.Node.Engine.Inspect(s.T.Context(), c.ID))
			started[c.ID] = details.State.StartedAt
		}
	}
	if len(started) != replicas {
		s.T.Fatal(fmt.Sprintf("%d containers of the calm deployment, want %d", len(started), replicas))
	}
	return started
}

// check waits until the pushed revision is healthy. It then checks that no container is duplicated
// or missing, and that the calm deployment was not restarted.
func check(t *testing.T, s *stage.Stage, round int, calm *calmDeployment) {
	t.Helper()
	head := rig.Must[string](t)(s.Repo.Git(t.Context(), "rev-parse", "HEAD"))
	s.Eventually(90*time.Second, fmt.Sprintf("round %d: both deployments healthy at the head", round), func(st *status.Status) (bool, string) {
		busy, quiet := stage.Deployment(st, "busy"), stage.Deployment(st, "calm")
		ok := busy != nil && quiet != nil && busy.Revision == head && st.Sync.Accepted == head &&
			busy.Health == status.HealthHealthy && quiet.Health == status.HealthHealthy
		return ok, stage.Summary(st)
	})
	rig.Eventually(t, 20*time.Second, fmt.Sprintf("round %d: exactly one container in each slot", round), func(ctx context.Context) (bool, string) {
		containers, err := s.Node.Engine.Containers(ctx, "sh.jaco.cluster")
		if err != nil {
			return false, err.Error()
		}
		slots := map[string]int{}
		for _, c := range containers {
			slots[c.Labels["sh.jaco.deployment"]+"/"+c.Labels["sh.jaco.slot"]]++
		}
		ok := len(containers) == 2*replicas
		for _, n := range slots {
			ok = ok && n == 1
		}
		return ok, fmt.Sprint(slots)
	}, s.Daemon)
	for _, c := range s.Containers() {
		if c.Labels["sh.jaco.deployment"] == "busy" && c.Labels["sh.jaco.revision"] != head {
			t.Errorf("round %d: container %v has revision %s, want %s", round, c.Names, c.Labels["sh.jaco.revision"], head)
		}
	}
	calm.check(t, s, round)
}

// checkHistory checks that no state was lost: the audit log must verify from the anchor and contain
// every round's commit.
func checkHistory(t *testing.T, s *stage.Stage, rounds int) {
	t.Helper()
	out := s.Jaco("audit", "verify", "--anchor", s.Anchor)
	if !strings.HasPrefix(out, "verified") {
		t.Errorf("audit verify output does not start with \"verified\":\n%s", out)
	}
	for i := range rounds {
		commit := rig.Must[string](t)(s.Repo.Git(t.Context(), "rev-parse", fmt.Sprintf("HEAD~%d", i)))
		if !strings.Contains(out, commit[:12]) {
			t.Errorf("the log does not contain commit %s of round %d", commit, rounds-1-i)
		}
	}
}
