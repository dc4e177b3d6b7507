package scheduler

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// fakeLog wraps a real state, and applies each proposal immediately.
type fakeLog struct {
	mu       sync.Mutex
	state    *cluster.State
	index    uint64
	proposed []cluster.Command
	fail     []error // errors to return for the next plans, instead of applying them
}

func newFakeLog(t *testing.T) *fakeLog {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	l := &fakeLog{state: state}
	node := cluster.Node{Name: "n1", Address: "10.0.0.1:7000", State: cluster.NodeReady}
	meta := cluster.Meta{ID: "0123456789abcdef", Name: "jaco", CA: []byte("ca"), Anchor: [20]byte{1}, Repo: cluster.Repo{URL: "/srv/fleet.git", Branch: "main"}}
	if err := l.apply(&cluster.InitCluster{Meta: meta, Node: node}); err != nil {
		t.Fatal(err)
	}
	if err := l.apply(&cluster.SetFormat{Format: cluster.FormatNewest}); err != nil {
		t.Fatal(err)
	}
	l.joinMesh(t, "n1")
	return l
}

// joinMesh simulates the first reports of a node's agent and edge, and gives the node a block.
func (l *fakeLog) joinMesh(t *testing.T, node string) {
	t.Helper()
	s := l.state.Read()
	if _, known := s.MeshNode(node); known {
		return
	}
	if err := l.apply(&cluster.ReportVolumes{Node: node, Complete: true}); err != nil {
		t.Fatal(err)
	}
	report := &cluster.ReportMesh{Node: node, PublicKey: sha256.Sum256([]byte(node)), Port: 51820, Mode: "kernel"}
	if err := l.apply(report); err != nil {
		t.Fatal(err)
	}
	s = l.state.Read()
	block, err := cluster.NewAddressPlan(s.Meta().Pool, s.MeshNodes(), s.Slices()).Block(node)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.apply(&cluster.ApplyPlan{Blocks: []cluster.NodeBlock{{Node: node, Prefix: block}}}); err != nil {
		t.Fatal(err)
	}
}

func (l *fakeLog) apply(c cluster.Command) error {
	data, err := cluster.Encode(cluster.Entry{Time: time.Now(), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: c})
	if err != nil {
		return err
	}
	l.index++
	return l.state.Apply(l.index, data).Err
}

// Propose implements Proposer.
func (l *fakeLog) Propose(_ context.Context, c cluster.Command) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.proposed = append(l.proposed, c)
	if len(l.fail) > 0 {
		err := l.fail[0]
		l.fail = l.fail[1:]
		return err
	}
	return l.apply(c)
}

// report makes the node report a phase for every replica.
func (l *fakeLog) report(t *testing.T, phase cluster.Phase) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.state.Read().Replicas() {
		err := l.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{{ID: r.ID, Phase: phase}}})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// claim records the claims up to number last.
func (l *fakeLog) claim(t *testing.T, last uint64) {
	t.Helper()
	commit := signing.Object{Type: signing.CommitObject, Data: []byte("tree\n")}
	id, err := signing.HashObject(commit)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.apply(&cluster.PutObjects{Objects: []cluster.StoredObject{{ID: id, Object: commit}}}); err != nil {
		t.Fatal(err)
	}
	first := uint64(1)
	if c, ok := l.state.Read().LastClaim(); ok {
		first = c.Number + 1
	}
	for n := first; n <= last; n++ {
		claim := cluster.Claim{Number: n, From: id, Commit: id, Digest: [32]byte{byte(n)}}
		if err := l.apply(&cluster.AdvanceRevision{Claim: claim}); err != nil {
			t.Fatal(err)
		}
	}
}

func (l *fakeLog) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.proposed)
}

// fakeViews provides a view that the test can replace.
type fakeViews struct {
	mu      sync.Mutex
	view    *verified.View
	changed chan struct{}
}

func (v *fakeViews) View() *verified.View {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.view
}

func (v *fakeViews) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.changed
}

func (v *fakeViews) set(view *verified.View) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.view = view
	close(v.changed)
	v.changed = make(chan struct{})
}

// start runs a scheduler inside a synctest bubble until the test ends.
func start(t *testing.T, l *fakeLog, v *fakeViews) {
	t.Helper()
	startWith(t, l, v, DefaultConfig())
}

func startWith(t *testing.T, l *fakeLog, v *fakeViews, config Config) {
	t.Helper()
	s, err := New(l.state, v, l, slog.New(slog.DiscardHandler), config)
	if err != nil {
		t.Fatal(err)
	}
	runUntilDone(t, s)
}

func runUntilDone(t *testing.T, s *Scheduler) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
	})
}

// webView returns a view with one service of one replica.
func webView(t *testing.T) *verified.View {
	m := newSim(t)
	m.accept("shop", svc("web", "v1", 1))
	return m.view
}

// TestRun runs the loop against the real state machine. It must converge a new deployment, restart
// a failed replica, and then stay idle.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, v := newFakeLog(t), &fakeViews{changed: make(chan struct{})}
		start(t, l, v)
		synctest.Wait()
		if l.count() != 0 {
			t.Fatalf("planned without a view: %v", l.proposed)
		}
		v.set(webView(t))
		await(t, func() bool { return len(l.state.Read().Replicas()) == 1 })
		l.report(t, cluster.Healthy)
		await(t, func() bool { _, ok := l.state.Read().DeploymentStatus("shop"); return ok })

		first, at := l.state.Read().Replicas()[0].Serial, time.Now()
		l.report(t, cluster.Failed)
		await(t, func() bool { rs := l.state.Read().Replicas(); return len(rs) == 1 && rs[0].Serial == first+1 })
		if took := time.Since(at); took > 50*time.Millisecond {
			t.Errorf("replaced after %s, want immediately", took)
		}
		at = time.Now()
		l.report(t, cluster.Failed)
		await(t, func() bool { rs := l.state.Read().Replicas(); return len(rs) == 1 && rs[0].Serial == first+2 })
		if took := time.Since(at); took < 2*time.Second || took > 2100*time.Millisecond {
			t.Errorf("replaced after %s, want the back-off", took)
		}
		l.report(t, cluster.Healthy)
		await(t, func() bool { return l.state.Read().Replicas()[0].Phase == cluster.Healthy })

		before := l.count()
		<-time.After(time.Hour) // synctest's fake clock
		if got := l.count(); got != before {
			t.Errorf("%d proposals in an idle hour", got-before)
		}
		var kinds []string
		for _, c := range l.proposed {
			kinds = append(kinds, string(c.Kind()))
		}
		plan, events := string(cluster.KindApplyPlan), string(cluster.KindRecordEvents)
		if diff := cmp.Diff([]string{plan, plan, events, plan, plan}, kinds); diff != "" {
			t.Errorf("proposals (-want +got):\n%s", diff)
		}
	})
}

// await advances the fake clock until ok returns true, for at most a minute.
func await(t *testing.T, ok func() bool) {
	t.Helper()
	for range 60_000 {
		synctest.Wait()
		if ok() {
			return
		}
		<-time.After(time.Millisecond) // synctest's fake clock
	}
	t.Fatal("the expected plan was not proposed")
}

// TestProposalFails checks that the loop plans again at once after a conflict, and after a delay
// for other errors.
func TestProposalFails(t *testing.T) {
	tests := []struct {
		err   error
		after time.Duration
	}{
		{fmt.Errorf("apply: %w", cluster.ErrConflict), time.Millisecond},
		{errors.New("disk full"), time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.err.Error(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, v := newFakeLog(t), &fakeViews{changed: make(chan struct{}), view: webView(t)}
				l.fail = []error{tt.err}
				at := time.Now()
				start(t, l, v)
				await(t, func() bool { return len(l.state.Read().Replicas()) == 1 })
				if took := time.Since(at); took != tt.after {
					t.Errorf("planned again after %s, want %s", took, tt.after)
				}
			})
		})
	}
}

// TestBurst checks debouncing. The first change after an idle period is handled at once, a burst
// results in one plan, and an endless burst does not block planning.
func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, v := newFakeLog(t), &fakeViews{changed: make(chan struct{})}
		start(t, l, v)
		<-time.After(time.Second) // synctest's fake clock
		v.set(webView(t))
		synctest.Wait()
		if n := len(l.state.Read().Replicas()); n != 1 {
			t.Fatalf("%d replicas right after the first change, want 1", n)
		}
		at, before := time.Now(), l.count()
		m := newSim(t)
		m.accept("shop", svc("web", "v1", 2))
		for range 100 {
			v.set(m.view)
			<-time.After(time.Millisecond)
			if len(l.state.Read().Replicas()) > 1 {
				break
			}
		}
		synctest.Wait()
		if took := time.Since(at); took < 49*time.Millisecond || took > 52*time.Millisecond {
			t.Errorf("planned after %s, want the ceiling", took)
		}
		if n := l.count() - before; n != 1 {
			t.Errorf("%d plans for a burst", n)
		}
	})
}

// TestStaleView checks that the loop does not plan before the newest claim has been verified.
func TestStaleView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, v := newFakeLog(t), &fakeViews{changed: make(chan struct{}), view: webView(t)}
		s, err := New(l.state, v, l, slog.New(slog.DiscardHandler), DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		l.claim(t, v.view.Claim)
		if _, ok := s.input(); !ok {
			t.Fatal("no plan although the view has verified every claim")
		}
		l.claim(t, v.view.Claim+1)
		if _, ok := s.input(); ok {
			t.Error("planned from an outdated view")
		}
	})
}

// TestViewThatRefused checks that the loop plans from a view that refused the newest claim only
// once the other nodes agree.
func TestViewThatRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, v := newFakeLog(t), &fakeViews{changed: make(chan struct{}), view: webView(t)}
		v.view.Refusal = &signing.Refusal{Reason: cluster.ReasonWrongTime}
		config, agreed := DefaultConfig(), false
		config.OthersAgree = func(*verified.View) bool { return agreed }
		s, err := New(l.state, v, l, slog.New(slog.DiscardHandler), config)
		if err != nil {
			t.Fatal(err)
		}
		before := l.count()
		if again, err := s.plan(t.Context()); err != nil || again != config.RetryDelay || l.count() != before {
			t.Fatalf("%d plans although no node agrees; retry after %s: %v", l.count()-before, again, err)
		}
		agreed = true
		if _, err := s.plan(t.Context()); err != nil || l.count() == before {
			t.Errorf("no plan although all nodes agree: %v", err)
		}
	})
}

// TestClock checks that the loop uses Config.Clock.
func TestClock(t *testing.T) {
	l, v := newFakeLog(t), &fakeViews{changed: make(chan struct{}), view: webView(t)}
	config := DefaultConfig()
	at := time.Now().Add(time.Hour)
	config.Clock = func() time.Time { return at }
	s, err := New(l.state, v, l, slog.New(slog.DiscardHandler), config)
	if err != nil {
		t.Fatal(err)
	}
	if in, ok := s.input(); !ok || !in.Now.Equal(at) {
		t.Errorf("planned for %s (%v), want %s", in.Now, ok, at)
	}
}

func TestConfig(t *testing.T) {
	tests := map[string]func(*Config){
		"DebounceDelay is -1ns":   func(c *Config) { c.DebounceDelay = -1 },
		"MaxDebounceDelay is 1ns": func(c *Config) { c.MaxDebounceDelay = 1 },
		"MaxCreates is -1":        func(c *Config) { c.MaxCreates = -1 },
		"RetryDelay is 0s":        func(c *Config) { c.RetryDelay = 0 },
		"Clock must not be nil":   func(c *Config) { c.Clock = nil },
	}
	for want, spoil := range tests {
		c := DefaultConfig()
		spoil(&c)
		if _, err := New(nil, nil, nil, nil, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestTimeOf checks that a state written by a leader with a wrong clock does not freeze the
// scheduler's time.
func TestTimeOf(t *testing.T) {
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	now := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	data, err := cluster.Encode(cluster.Entry{Time: now, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: &cluster.PutObjects{}})
	if err != nil {
		t.Fatal(err)
	}
	state.Apply(1, data)
	for behind, want := range map[time.Duration]time.Duration{-time.Minute: time.Minute, 0: 0, 2 * time.Second: 0, time.Hour: -time.Hour} {
		if got := TimeOf(state.Read(), now.Add(-behind)); !got.Equal(now.Add(want)) {
			t.Errorf("with a clock %s behind the state's time, TimeOf returned %s", behind, got.Sub(now))
		}
	}
}
