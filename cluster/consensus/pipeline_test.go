package consensus

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// countedPipeline counts the appends that it is asked to send.
type countedPipeline struct {
	raft.AppendPipeline
	sent int
}

func (p *countedPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent++
	return nil, nil
}

// TestPipelineDropsRedundantAppends checks that an empty append is sent only if it carries new
// information, follows entries, is due after emptyAppendInterval, or follows a failed heartbeat to
// that follower.
func TestPipelineDropsRedundantAppends(t *testing.T) {
	now := time.Unix(1000, 0)
	inner := &countedPipeline{}
	var stuck error
	p := testPipeline(inner)
	p.checkMuted, p.now = func() error { return stuck }, func() time.Time { return now }
	entry := []*raft.Log{{Index: 8, Term: 2}}
	for _, step := range []struct {
		what string
		args raft.AppendEntriesRequest
		wait time.Duration // time that passes before the append
		sent bool
	}{
		{"the first", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 6}, 0, true},
		{"the same", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 6}, 20 * time.Millisecond, false},
		{"a commit", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7}, 20 * time.Millisecond, true},
		{"the same", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7}, 20 * time.Millisecond, false},
		{"an entry", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7, Entries: entry}, 0, true},
		{"the same entry", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7, Entries: entry}, 0, true},
		{"as before the entry", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7}, 0, true},
		{"a while later", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7}, emptyAppendInterval, true},
		{"another term", raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7}, 0, true},
		{"another term's entry", raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, PrevLogTerm: 3, LeaderCommitIndex: 7}, 0, true},
	} {
		now = now.Add(step.wait)
		before := inner.sent
		if _, err := p.AppendEntries(&step.args, nil); err != nil {
			t.Fatal(err)
		}
		if sent := inner.sent > before; sent != step.sent {
			t.Errorf("%s: sent is %v", step.what, sent)
		}
	}
	p.follower = "node-2"
	open := &pipelines{open: map[*gatedPipeline]struct{}{p: {}}}
	for _, step := range []struct {
		failed raft.ServerID
		want   int
	}{{"node-3", 0}, {"node-2", 1}} {
		open.markFailed(step.failed)
		before := inner.sent
		for range 2 {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, PrevLogTerm: 3, LeaderCommitIndex: 7}, nil); err != nil {
				t.Fatal(err)
			}
		}
		if sent := inner.sent - before; sent != step.want {
			t.Errorf("a heartbeat to %s failed: %d sent to node-2, want %d", step.failed, sent, step.want)
		}
	}
	stuck = ErrDisk
	if _, err := p.AppendEntries(&raft.AppendEntriesRequest{}, nil); !errors.Is(err, ErrDisk) {
		t.Errorf("while muted: %v", err)
	}
}

// TestPipelineSendsCommits checks that a commit notification covers only entries that were
// already sent, and is sent only by the leader of the connection's term.
func TestPipelineSendsCommits(t *testing.T) {
	inner := &countedPipeline{}
	p := testPipeline(inner)
	var stuck error
	var term, commit uint64
	var told []appendState
	p.checkMuted = func() error { return stuck }
	p.commitIfLeader = func(asked uint64) (uint64, bool) { return commit, asked == term }
	var sent error
	taken := false
	p.send = func(args *raft.AppendEntriesRequest) (bool, error) {
		if len(args.Entries) != 0 {
			t.Errorf("the commit notification carries %d entries", len(args.Entries))
		}
		told = append(told, appendStateOf(args))
		return taken, sent
	}
	tell := func(what string, want ...appendState) {
		t.Helper()
		told = nil
		p.sendCommit()
		if !slices.Equal(told, want) {
			t.Errorf("%s: sent %+v, want %+v", what, told, want)
		}
	}
	send := func(args raft.AppendEntriesRequest, want bool) {
		t.Helper()
		before := inner.sent
		if _, err := p.AppendEntries(&args, nil); err != nil {
			t.Fatal(err)
		}
		if sent := inner.sent > before; sent != want {
			t.Errorf("%+v: sent is %v", args, sent)
		}
	}
	sent = errors.New("lost on the way")
	commit = 3
	tell("before anything was sent")
	term = 2
	send(raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 1, LeaderCommitIndex: 7,
		Entries: []*raft.Log{{Index: 8, Term: 2}, {Index: 9, Term: 2}}}, true)
	commit = 7
	tell("nothing new")
	commit, sent = 8, nil
	tell("a commit that overtakes its entries", appendState{2, 9, 2, 8})
	sent = errors.New("lost on the way")
	tell("a commit", appendState{2, 9, 2, 8})
	tell("the same again")
	commit = 12
	tell("more than the follower was sent", appendState{2, 9, 2, 9})
	send(raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 9, PrevLogTerm: 2, LeaderCommitIndex: 9}, true)
	send(raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 9, PrevLogTerm: 2, LeaderCommitIndex: 9}, false)
	send(raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 9, PrevLogTerm: 2, LeaderCommitIndex: 9,
		Entries: []*raft.Log{{Index: 10, Term: 2}}}, true)
	term = 3
	tell("the leader of another term")
	term, stuck = 2, ErrDisk
	tell("behind a closed gate")
	stuck = nil
	tell("and behind an open one", appendState{2, 10, 2, 10})
}

// TestPipelineChecksCommitAfterEachAppend checks that a follower is notified of entries that were
// committed while they were being sent to it, even if no later commit follows.
func TestPipelineChecksCommitAfterEachAppend(t *testing.T) {
	p := testPipeline(&countedPipeline{})
	p.commitIfLeader = func(uint64) (uint64, bool) { return 5, true }
	told := make(chan uint64)
	refusals := 2
	p.send = func(args *raft.AppendEntriesRequest) (bool, error) {
		if refusals > 0 {
			refusals--
			return false, nil
		}
		told <- args.LeaderCommitIndex
		return true, nil
	}
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() { p.run(stop); close(ended) }()
	entries := []*raft.Log{{Index: 5, Term: 1}}
	if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 4, PrevLogTerm: 1, LeaderCommitIndex: 4, Entries: entries}, nil); err != nil {
		t.Fatal(err)
	}
	select {
	case commit := <-told:
		if commit != 5 {
			t.Errorf("notified of commit %d, want 5", commit)
		}
	case <-time.After(testTimeout):
		t.Error("no notification for a commit during the append")
	}
	close(stop)
	<-ended
}

// TestPipelineBeginsWhereAppendsEnded checks that a follower is notified of the commit of entries
// that were appended before the pipeline was opened, even if no later append follows.
func TestPipelineBeginsWhereAppendsEnded(t *testing.T) {
	p := testPipeline(&countedPipeline{})
	p.commitIfLeader = func(uint64) (uint64, bool) { return 5, true }
	told := make(chan appendState, 1)
	p.send = func(args *raft.AppendEntriesRequest) (bool, error) {
		told <- appendStateOf(args)
		return true, nil
	}
	stop, ended := make(chan struct{}), make(chan struct{})
	p.begin(afterEntries(&raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 4, PrevLogTerm: 1, LeaderCommitIndex: 4, Entries: []*raft.Log{{Index: 5, Term: 2}}}))
	go func() { p.run(stop); close(ended) }()
	select {
	case news := <-told:
		if want := (appendState{2, 5, 2, 5}); news != want {
			t.Errorf("sent %+v, want %+v", news, want)
		}
	case <-time.After(testTimeout):
		t.Error("no notification for a commit from before the pipeline was opened")
	}
	close(stop)
	<-ended
}

// hungPipeline blocks every append until it is closed.
type hungPipeline struct {
	raft.AppendPipeline
	closed chan struct{}
	once   sync.Once
}

func (p *hungPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.closed
	return nil, raft.ErrPipelineShutdown
}

func (p *hungPipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// TestPipelineGivesUp checks that an append that blocks for too long closes the pipeline.
func TestPipelineGivesUp(t *testing.T) {
	p := testPipeline(&hungPipeline{closed: make(chan struct{})})
	p.hangTimeout = time.Millisecond
	ended := make(chan error, 1)
	go func() {
		_, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1}, nil)
		ended <- err
	}()
	select {
	case err := <-ended:
		if !errors.Is(err, raft.ErrPipelineShutdown) {
			t.Errorf("an append that hangs: %v, want %v", err, raft.ErrPipelineShutdown)
		}
	case <-time.After(testTimeout):
		t.Fatal("a hung append did not time out")
	}
	if p.last.Term != 0 {
		t.Error("a failed append was recorded as sent")
	}
}

// testPipeline wraps inner in a gatedPipeline of a node that is not the leader.
func testPipeline(inner raft.AppendPipeline) *gatedPipeline {
	g := &gate{guard: &guard{}, faults: newFaults("", slog.New(slog.DiscardHandler)), members: &members{}, hangTimeout: testTimeout}
	g.commitIfLeader = func(uint64) (uint64, bool) { return 0, false }
	return newGatedPipeline(inner, g, func(*raft.AppendEntriesRequest) (bool, error) { return true, nil }, time.Now)
}

// TestFollowersLearnOfCommits checks that followers apply entries without waiting for
// CommitTimeout, including the first entry of a term.
func TestFollowersLearnOfCommits(t *testing.T) {
	r := newRig(t, 3)
	r.commitTimeout = 4 * testTimeout
	r.bootstrap()
	want := ""
	for _, message := range []string{"one", "two", "three"} {
		r.leader().mustPropose(message)
		want = strings.TrimSpace(want + " " + message)
		for _, n := range r.nodes {
			n.state.waitFor(t, want)
		}
	}
}
