package logs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// fakeNodes is a set of nodes. Each has one replica with the node's name.
type fakeNodes struct {
	mu      sync.Mutex // guards the fields below
	lines   map[string][]rpc.LogLine
	away    map[string]bool
	over    bool
	changed chan struct{}
}

func newFakeNodes(names ...string) *fakeNodes {
	f := &fakeNodes{lines: map[string][]rpc.LogLine{}, away: map[string]bool{}, changed: make(chan struct{})}
	for _, name := range names {
		f.lines[name] = nil
	}
	return f
}

func (f *fakeNodes) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
	close(f.changed)
	f.changed = make(chan struct{})
}

// write appends a line with the current time to each given node's log.
func (f *fakeNodes) write(text string, nodes ...string) {
	f.change(func() {
		for _, node := range nodes {
			f.lines[node] = append(f.lines[node], rpc.LogLine{Replica: node, Service: "web", Time: time.Now(), Text: []byte(node + text)})
		}
	})
}

func (f *fakeNodes) cluster(request rpc.LogsRequest) *ClusterReader {
	return &ClusterReader{
		Request: request, Clock: time.Now, ReadNode: f.read,
		HasReplicas: func() bool { return true },
		Nodes: func() []string {
			f.mu.Lock()
			defer f.mu.Unlock()
			var names []string
			for name := range f.lines {
				names = append(names, name)
			}
			slices.Sort(names)
			return names
		},
		Finished: func() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.over },
		Changed:  func() <-chan struct{} { f.mu.Lock(); defer f.mu.Unlock(); return f.changed },
	}
}

func (f *fakeNodes) read(ctx context.Context, node string, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	since := sinceOf(request, node)
	match, err := request.Matcher()
	if err != nil {
		return err
	}
	for sent := 0; ; {
		f.mu.Lock()
		lines, away, over, changed := f.lines[node], f.away[node], f.over, f.changed
		f.mu.Unlock()
		if away {
			return errors.New("it does not answer")
		}
		for _, line := range lines[sent:] {
			if match(line.Text) && !line.Time.Before(since) {
				if err := each(line); err != nil {
					return err
				}
			}
		}
		sent = len(lines)
		if over || !request.Follow {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// TestFollowLosesANode checks that the other nodes keep streaming when a node is lost, that the
// client gets one notice, and that it gets each missed line exactly once when the node returns. The
// same must hold for nodes of an older version.
func TestFollowLosesANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakeNodes("n1", "n2")
		nodes.write(" long ago", "n1", "n2")
		wait.Sleep(t.Context(), time.Hour)
		each, got := collect()
		over := make(chan error, 1)
		go func() {
			over <- nodes.cluster(rpc.LogsRequest{Tail: -1, Follow: true, Grep: "[^x]$"}).Read(t.Context(), each)
		}()
		step := func(do func()) {
			do()
			wait.Sleep(t.Context(), 10*time.Second)
			synctest.Wait()
		}
		step(func() { nodes.write(" before", "n1", "n2") })
		step(func() { nodes.write(" at once", "n2"); nodes.write(" at once too", "n2") })
		step(func() { nodes.change(func() { nodes.away["n2"] = true }) })
		step(func() { nodes.write(" meanwhile", "n1", "n2"); nodes.write(" hidden x", "n1", "n2") })
		step(func() { nodes.change(func() { nodes.away["n2"] = false }) })
		step(func() { nodes.write(" after", "n1", "n2") })
		step(func() { nodes.change(func() { nodes.away["n2"] = true }) })
		step(func() { nodes.change(func() { nodes.away["n2"], nodes.over = false, true }) })
		check(t, <-over)
		want := "n1 long ago|n2 long ago|n1 before|n2 before|n2 at once|n2 at once too|! n2 cannot read logs from this node: it does not answer|" +
			"n1 meanwhile|n2 meanwhile|n1 after|n2 after|! n2 cannot read logs from this node: it does not answer"
		texts := got()
		for i := 0; i+1 < len(texts); i++ { // simultaneous lines of two nodes arrive in any order
			if strings.HasPrefix(texts[i], "n2 ") && texts[i+1] == "n1"+texts[i][2:] {
				texts[i], texts[i+1] = texts[i+1], texts[i]
			}
		}
		if got := strings.Join(texts, "|"); got != want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
	})
}

// TestLogsOfUnreachableNode checks that an unreachable node yields a notice next to the other
// nodes' lines, and that a following client gets all its lines when it returns.
func TestLogsOfUnreachableNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakeNodes("n1", "n2", "n3")
		nodes.write(" 1", "n1", "n2", "n3")
		wait.Sleep(t.Context(), time.Hour)
		nodes.away["n2"] = true
		each, got := collect()
		check(t, nodes.cluster(rpc.LogsRequest{Tail: -1}).Read(t.Context(), each))
		if want := "n1 1|n3 1|! n2 cannot read logs from this node: it does not answer"; strings.Join(got(), "|") != want {
			t.Errorf("got %q", got())
		}
		each, got = collect()
		over := make(chan error, 1)
		go func() { over <- nodes.cluster(rpc.LogsRequest{Tail: -1, Follow: true}).Read(t.Context(), each) }()
		wait.Sleep(t.Context(), time.Minute)
		nodes.change(func() { nodes.away["n2"] = false })
		wait.Sleep(t.Context(), time.Minute)
		nodes.change(func() { nodes.over = true })
		check(t, <-over)
		if want := "n1 1|n3 1|! n2 cannot read logs from this node: it does not answer|n2 1"; strings.Join(got(), "|") != want {
			t.Errorf("while following: %q", got())
		}
	})
}

// TestOnlyNewLines checks that a tail of 0 omits past lines.
func TestOnlyNewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakeNodes("n1")
		nodes.write(" old", "n1")
		wait.Sleep(t.Context(), time.Hour)
		each, got := collect()
		over := make(chan error, 1)
		go func() { over <- nodes.cluster(rpc.LogsRequest{Follow: true}).Read(t.Context(), each) }()
		synctest.Wait()
		nodes.write(" new", "n1")
		synctest.Wait()
		nodes.change(func() { nodes.over = true })
		check(t, <-over)
		if strings.Join(got(), "|") != "n1 new" {
			t.Errorf("got %q", got())
		}
	})
}

func TestNoLines(t *testing.T) {
	nodes := newFakeNodes("n1")
	nodes.over = true
	for _, request := range []rpc.LogsRequest{{Deployment: "shop", Tail: -1}, {Deployment: "shop", Follow: true}, {Deployment: "shop", Tail: -1, Grep: "x"}} {
		l := nodes.cluster(request)
		l.HasReplicas = func() bool { return false }
		l.DisplayName = "shop@prod"
		if err := l.Read(t.Context(), nil); !errors.Is(err, rpc.ErrNotFound) || !strings.HasPrefix(err.Error(), "shop@prod has no") {
			t.Errorf("%+v: %v", request, err)
		}
	}
	if err := nodes.cluster(rpc.LogsRequest{Tail: -1, Grep: "*"}).Read(t.Context(), nil); !errors.Is(err, cluster.ErrInvalid) {
		t.Errorf("a bad expression: %v", err)
	}
}

// TestFollowNewReplicas checks that a replica that starts later is followed too.
func TestFollowNewReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := &fakeLogs{lines: map[string][]int{"a": {1}, "b": {2}}}
		var mu sync.Mutex
		all, changed, ended := nodeOf(logs, "a").Replicas(), make(chan struct{}), false
		n := nodeOf(logs)
		n.Replicas = func() []cluster.Replica { mu.Lock(); defer mu.Unlock(); return slices.Clone(all) }
		n.Changed = func() <-chan struct{} { mu.Lock(); defer mu.Unlock(); return changed }
		n.Finished = func() bool { mu.Lock(); defer mu.Unlock(); return ended }
		each, got := collect()
		over, ctx := make(chan error, 1), t.Context()
		ctx, cancel := context.WithCancel(ctx)
		go func() { over <- n.Read(ctx, rpc.LogsRequest{Tail: -1, Follow: true}, each) }()
		synctest.Wait()
		mu.Lock()
		all = append(all, cluster.Replica{ID: "b", ContainerID: "b", Service: "web"})
		close(changed)
		changed = make(chan struct{})
		mu.Unlock()
		synctest.Wait()
		if fmt.Sprint(got()) != "[a1 b2]" {
			t.Errorf("got %v", got())
		}
		cancel()
		if err := <-over; !errors.Is(err, context.Canceled) {
			t.Errorf("after cancellation: got %v, want context.Canceled", err)
		}
	})
}
