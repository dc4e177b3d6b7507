package docker

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/agenttest"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/tmpfs"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// liveState is the in-memory state of a single-node cluster.
type liveState struct {
	mu       sync.Mutex // guards the fields below
	view     *verified.View
	replicas map[string]cluster.Replica
	changed  chan struct{}
	events   []cluster.Event
}

func (s *liveState) View() *verified.View { return s.view }

func (s *liveState) Read() agent.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out liveSnapshot
	for _, r := range s.replicas {
		out = append(out, r)
	}
	return out
}

// liveSnapshot is a snapshot of a liveState.
type liveSnapshot []cluster.Replica

func (s liveSnapshot) Assignments(string) (out []*cluster.Replica) {
	for _, r := range s {
		out = append(out, &r)
	}
	return out
}

func (s liveSnapshot) ReplicasOf(string) []cluster.Replica             { return slices.Clone(s) }
func (s liveSnapshot) MovesTo(string) []cluster.Service                { return nil }
func (s liveSnapshot) ClaimsAfter(uint64) []cluster.Claim              { return nil }
func (s liveSnapshot) Index() uint64                                   { return 1 }
func (s liveSnapshot) VolumesOnNode(string) []cluster.Volume           { return nil }
func (s liveSnapshot) Volumes() []cluster.Volume                       { return nil }
func (s liveSnapshot) Backup(string, string) (cluster.Backup, bool)    { return cluster.Backup{}, false }
func (s liveSnapshot) Meta() *cluster.Meta                             { return nil }
func (s liveSnapshot) Nodes() []cluster.Node                           { return nil }
func (s liveSnapshot) HasInventory(string) bool                        { return true }
func (s liveSnapshot) UnnamedElsewhere(cluster.Replica, string) string { return "" }
func (s liveSnapshot) HadCommit(signing.Hash) (bool, error)            { return true, nil }
func (s liveSnapshot) TagRequest(cluster.RunID) (cluster.TagRequest, bool) {
	return cluster.TagRequest{}, false
}
func (liveSnapshot) TagRequests() []cluster.TagRequest              { return nil }
func (liveSnapshot) BackupResults() []cluster.BackupResult          { return nil }
func (liveSnapshot) Node(string) (cluster.Node, bool)               { return cluster.Node{}, true }
func (liveSnapshot) Backups() []cluster.Backup                      { return nil }
func (liveSnapshot) Services() []cluster.Service                    { return nil }
func (liveSnapshot) DeploymentStatuses() []cluster.DeploymentStatus { return nil }
func (liveSnapshot) VolumesVersion() cluster.Version                { return cluster.Version{} }
func (liveSnapshot) DeploymentStatusesVersion() cluster.Version     { return cluster.Version{} }

func (liveSnapshot) DeploymentStatus(string) (cluster.DeploymentStatus, bool) {
	return cluster.DeploymentStatus{}, false
}

func (s *liveState) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *liveState) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *liveState) Report(_ context.Context, r *cluster.ReportReplicas) error {
	s.update(func() {
		for _, rep := range r.Reports {
			rec := s.replicas[rep.ID]
			rec.Phase, rec.Reason, rec.ExitCode, rec.StartedAt = rep.Phase, rep.Reason, rep.ExitCode, rep.StartedAt
			rec.ContainerID, rec.Address, rec.ImageDigest = rep.ContainerID, rep.Address, rep.ImageDigest
			rec.Addresses = rep.Addresses
			s.replicas[rep.ID] = rec
		}
	})
	return nil
}

func (s *liveState) Record(_ context.Context, events []cluster.Event) error {
	s.update(func() { s.events = append(s.events, events...) })
	return nil
}

func (s *liveState) Volumes(context.Context, *cluster.ReportVolumes) error           { return nil }
func (s *liveState) Backup(context.Context, *cluster.ReportBackup) error             { return nil }
func (s *liveState) Copy(context.Context, *cluster.ReportCopy) error                 { return nil }
func (s *liveState) BackupList(context.Context, *cluster.ReportBackupList) error     { return nil }
func (s *liveState) BackupChoice(context.Context, *cluster.ReportBackupChoice) error { return nil }
func (s *liveState) BackupResult(context.Context, *cluster.ReportBackupResult) error { return nil }

func (s *liveState) Fencing(context.Context, *cluster.ReportFencing) error { return nil }

func (s *liveState) NodeState(context.Context, agent.NodeStatus) error { return nil }

// await waits until a replica is in a phase.
func (s *liveState) await(t *testing.T, id string, phase cluster.Phase) cluster.Replica {
	t.Helper()
	limit := time.After(30 * time.Second)
	for {
		changed := s.Changed()
		s.mu.Lock()
		r := s.replicas[id]
		s.mu.Unlock()
		if r.Phase == phase {
			return r
		}
		select {
		case <-changed:
		case <-limit:
			t.Fatalf("replica %s is %s (%s), want %s", id, r.Phase, r.Reason, phase)
		}
	}
}

// runAgent runs an agent until stop is called.
func runAgent(t *testing.T, e *Engine, s *liveState) (stop func()) {
	t.Helper()
	ready := make(chan struct{})
	close(ready)
	deps := agenttest.Deps()
	deps.Engine, deps.Ready = e, ready
	deps.State, deps.Views, deps.Reporter = s, s, s
	deps.Gate, deps.Traffic, deps.Keys = openGate{}, noTraffic{}, noKeys{}
	deps.SecretFiles = tmpfs.New(filepath.Join(t.TempDir(), "secrets"))
	a, err := agent.New(deps, agent.DefaultConfig("node-1", e.cluster))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// openGate reports the test's networks as ready, in place of the mesh.
type openGate struct{}

func (openGate) Await(_ context.Context, networks []string) (map[string][]agent.Bridge, error) {
	out := map[string][]agent.Bridge{}
	for _, n := range networks {
		out[n] = []agent.Bridge{{Network: n, Capacity: 10}}
	}
	return out, nil
}

// noTraffic releases replicas immediately, because the test has no traffic to drain.
type noTraffic struct{}

func (noTraffic) Release(context.Context, liveness.ReleaseRequest) error { return nil }

// noKeys is for a node whose deployments have no secrets.
type noKeys struct{}

func (noKeys) Decrypt(context.Context, string) ([]byte, error) { return nil, errors.New("no key") }

func (noKeys) Key(context.Context, string) (agent.Key, error) { return nil, errors.New("no key") }

// newLiveState returns a state with one accepted deployment, named after the cluster. Its service
// "web" keeps running, and its service "crash" exits.
func newLiveState(t *testing.T, e *Engine) *liveState {
	t.Helper()
	e.network(t, "default")
	dep := &desired.Deployment{Name: e.cluster, Networks: []desired.Network{{Name: "default"}}}
	service := desired.Service{Name: "web", Replicas: 9, SpecHash: "serve", Container: desired.Container{
		Image: testImage, Networks: []desired.Attachment{{Network: "default"}}, StopGrace: 5 * time.Second}}
	crasher := desired.Service{Name: "crash", Replicas: 1, SpecHash: "crash", Container: service.Container}
	crasher.Container.Command = []string{"/helper", "exit", "3"}
	dep.Services = []desired.Service{crasher, service}
	return &liveState{
		view: &verified.View{Deployments: map[string]*verified.Accepted{
			dep.Name: {Name: dep.Name, Revision: signing.Hash{1}, Desired: dep}}},
		replicas: map[string]cluster.Replica{}, changed: make(chan struct{}),
	}
}

// assign assigns a replica to a new slot. The caller must hold the lock.
func (s *liveState) assign(e *Engine, id, service, hash string) {
	s.replicas[id] = cluster.Replica{ID: id, Deployment: e.cluster, Service: service, Slot: len(s.replicas) + 1,
		Revision: signing.Hash{1}, SpecHash: hash, Phase: cluster.Assigned}
}

// TestLiveAgent runs replicas through their life cycle on a real engine: start, adoption after an
// agent restart, manual removal and stop, crash, shutdown and cleanup.
func TestLiveAgent(t *testing.T) {
	e := live(t)
	s := newLiveState(t, e)
	s.update(func() {
		for _, id := range []string{"keeps", "removed", "stopped", "ends"} {
			s.assign(e, id, "web", "serve")
		}
		s.assign(e, "crashes", "crash", "crash")
	})
	stop := runAgent(t, e, s)
	crashed := s.await(t, "crashes", cluster.Failed)
	// The container's output may contain secrets, so it must not appear in the reason.
	if crashed.ExitCode != 3 || !strings.Contains(crashed.Reason, "exited with code 3") || strings.Contains(crashed.Reason, "leave") {
		t.Errorf("crash: code %d, reason %q", crashed.ExitCode, crashed.Reason)
	}
	keeps := s.await(t, "keeps", cluster.Running)
	if address := keeps.Addresses.All()[defaultNetwork(e.cluster)]; !address.IsValid() || address.String() != keeps.Address {
		t.Errorf("addresses %q beside %q", keeps.Addresses, keeps.Address)
	}
	if keeps.Address == "" || keeps.ContainerID == "" || keeps.ImageDigest == "" {
		t.Errorf("running replica %+v lacks what the node saw", keeps)
	}
	removed, stopped := s.await(t, "removed", cluster.Running), s.await(t, "stopped", cluster.Running)
	s.await(t, "ends", cluster.Running)
	stop()
	stop = runAgent(t, e, s) // restart the agent
	if err := e.Destroy(t.Context(), removed.ContainerID); err != nil {
		t.Fatal(err)
	}
	s.await(t, "removed", cluster.Failed)
	if err := e.Stop(t.Context(), stopped.ContainerID); err != nil {
		t.Fatal(err)
	}
	if r := s.await(t, "stopped", cluster.Failed); !strings.Contains(r.Reason, "manually") {
		t.Errorf("docker stop: reason %q", r.Reason)
	}
	s.update(func() { r := s.replicas["ends"]; r.Stop = true; s.replicas["ends"] = r })
	s.await(t, "ends", cluster.Stopped)
	c, err := e.Inspect(t.Context(), keeps.ContainerID)
	if err != nil || !c.StartedAt.Equal(keeps.StartedAt) || c.Status != engine.StatusRunning {
		t.Errorf("a replica that nobody touched: %+v, error %v", c, err)
	}
	// Delete all replicas but one. An unassigned container with the cluster's label must be removed
	// too.
	if _, err := e.Create(t.Context(), e.spec("stray", defaultNetwork(e.cluster))); err != nil {
		t.Fatal(err)
	}
	s.update(func() {
		s.view = &verified.View{}
		s.replicas = map[string]cluster.Replica{}
	})
	for deadline := time.Now().Add(30 * time.Second); ; {
		containers, err := e.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(containers) == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("left behind: %d containers", len(containers))
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-t.Context().Done():
		}
	}
	stop()
}

// TestLiveDrift changes running containers manually, and checks that the agent detects each change.
// TestLoopManualChanges in package agent checks the delay, in virtual time.
func TestLiveDrift(t *testing.T) {
	e := live(t)
	s := newLiveState(t, e)
	api := e.api()
	byHand := map[string]struct {
		do     func(ctx context.Context, id string) error
		reason string
	}{
		"pause": {func(ctx context.Context, id string) error {
			_, err := api.ContainerPause(ctx, id, client.ContainerPauseOptions{})
			return err
		}, "paused manually"},
		"rename": {func(ctx context.Context, id string) error {
			_, err := api.ContainerRename(ctx, id, client.ContainerRenameOptions{NewName: e.name("mine")})
			return err
		}, "renamed manually"},
		"update": {func(ctx context.Context, id string) error {
			_, err := api.ContainerUpdate(ctx, id, client.ContainerUpdateOptions{Resources: &container.Resources{CPUShares: 512}})
			return err
		}, "settings were changed manually"},
		"kill": {func(ctx context.Context, id string) error {
			_, err := api.ContainerKill(ctx, id, client.ContainerKillOptions{Signal: "KILL"})
			return err
		}, "stopped manually"},
		"restart": {func(ctx context.Context, id string) error {
			_, err := api.ContainerRestart(ctx, id, client.ContainerRestartOptions{})
			if err != nil && strings.Contains(err.Error(), "marked for removal") {
				return nil // the agent removed the container between the stop and the start
			}
			return err
		}, "manually"},
		"leave": {func(ctx context.Context, id string) error {
			_, err := api.NetworkDisconnect(ctx, defaultNetwork(e.cluster), client.NetworkDisconnectOptions{Container: id})
			return err
		}, "disconnected from network"},
		"join": {func(ctx context.Context, id string) error {
			_, err := api.NetworkConnect(ctx, "bridge", client.NetworkConnectOptions{Container: id})
			return err
		}, "connected to network"},
	}
	s.update(func() {
		for id := range byHand {
			s.assign(e, id, "web", "serve")
		}
		s.assign(e, "signal", "web", "serve")
	})
	stop := runAgent(t, e, s)
	defer stop()
	for id := range byHand {
		s.await(t, id, cluster.Running)
	}
	for id, hand := range byHand {
		r := s.await(t, id, cluster.Running)
		if err := hand.do(t.Context(), r.ContainerID); err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		failed := s.await(t, id, cluster.Failed)
		if !strings.Contains(failed.Reason, hand.reason) {
			t.Errorf("%s: reason %q, want %q", id, failed.Reason, hand.reason)
		}
	}
	// A signal that does not stop the container is not drift.
	r := s.await(t, "signal", cluster.Running)
	if _, err := e.api().ContainerKill(t.Context(), r.ContainerID, client.ContainerKillOptions{Signal: "WINCH"}); err != nil {
		t.Fatal(err)
	}
	s.update(func() { r := s.replicas["signal"]; r.Stop = true; s.replicas["signal"] = r })
	s.await(t, "signal", cluster.Stopped)
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.events); n < len(byHand) {
		t.Errorf("%d events were audited, want one for each of %d", n, len(byHand))
	}
}

func (liveSnapshot) HostPaths() []cluster.HostPath         { return nil }
func (liveSnapshot) HostPathsVersion() (v cluster.Version) { return v }
func (liveSnapshot) Era() cluster.Era                      { return cluster.Era{} }

func (liveSnapshot) Secret() cluster.SecretState { return cluster.SecretState{} }

// defaultNetwork returns the engine's name of a deployment's default network.
func defaultNetwork(deployment string) string {
	return (&desired.Deployment{Name: deployment}).EngineNetwork("default")
}
