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

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// fakeLogs holds the timestamps of each container's lines in seconds, by container ID.
type fakeLogs struct {
	lines  map[string][]int
	saved  []agent.SavedLog
	errors map[string]error // returned after the lines
}

var _ Containers = (*fakeLogs)(nil)

func (f *fakeLogs) read(ctx context.Context, container string, o engine.LogOptions, line func(engine.LogLine) error) error {
	lines := slices.DeleteFunc(slices.Clone(f.lines[container]), func(second int) bool { return at(second).Before(o.Since) })
	if o.Tail > 0 {
		lines = lines[max(0, len(lines)-o.Tail):]
	}
	for _, second := range lines {
		if err := line(engine.LogLine{Time: at(second), Stderr: second%2 == 0, Text: fmt.Sprint(container, second)}); err != nil {
			return err
		}
	}
	if err := f.errors[container]; err != nil {
		return err
	}
	if o.Follow {
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

// Logs implements Containers.
func (f *fakeLogs) Logs(ctx context.Context, r cluster.Replica, o engine.LogOptions, line func(engine.LogLine) error) error {
	return f.read(ctx, r.ContainerID, o, line)
}

// Saved implements Containers.
func (f *fakeLogs) Saved(string) ([]agent.SavedLog, error) { return f.saved, nil }

// ReadSaved implements Containers.
func (f *fakeLogs) ReadSaved(ctx context.Context, log agent.SavedLog, since time.Time, line func(engine.LogLine) error) error {
	return f.read(ctx, log.Container, engine.LogOptions{Since: since}, line)
}

func at(second int) time.Time { return time.Unix(int64(second), 0) }

// addSaved adds a saved log for a container.
func (f *fakeLogs) addSaved(container string) {
	lines := f.lines[container]
	f.saved = append(f.saved, agent.SavedLog{Container: container, Service: "web", Slot: 9, Replica: container, First: at(lines[0]), Last: at(lines[len(lines)-1])})
}

// nodeOf returns the logs of a node that runs the given containers.
func nodeOf(reader Containers, containers ...string) NodeReader {
	var all []cluster.Replica
	for i, id := range containers {
		all = append(all, cluster.Replica{ID: id, ContainerID: id, Service: "web", Slot: i + 1})
	}
	return NodeReader{
		Containers: reader, Replicas: func() []cluster.Replica { return all },
		Finished: func() bool { return false }, Changed: func() <-chan struct{} { return nil },
	}
}

// collect returns a line callback, and a function that returns the collected lines.
func collect() (each func(rpc.LogLine) error, got func() []string) {
	var mu sync.Mutex
	var texts []string
	return func(l rpc.LogLine) error {
			mu.Lock()
			defer mu.Unlock()
			if l.Notice {
				texts = append(texts, "! "+l.Service+" "+string(l.Text))
			} else {
				texts = append(texts, string(l.Text))
			}
			return nil
		}, func() []string {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(texts)
		}
}

func TestLogsOfANode(t *testing.T) {
	logs := &fakeLogs{
		lines:  map[string][]int{"a": {1, 4, 9}, "b": {2, 3, 10, 11}, "c": nil, "d": {5}, "e": {6}, "old": {3, 4, 12}},
		errors: map[string]error{"d": fmt.Errorf("container: %w", engine.ErrNotFound), "e": errors.New("no such driver")},
	}
	logs.addSaved("old")
	logs.addSaved("a") // exited, but not removed yet
	for name, test := range map[string]struct {
		request rpc.LogsRequest
		want    string
	}{
		"all":         {rpc.LogsRequest{Tail: -1}, "a1 b2 b3 old3 a4 old4 d5 e6 ! web cannot read the log of replica e: no such driver a9 b10 b11 old12"},
		"tail":        {rpc.LogsRequest{Tail: 1}, "d5 e6 ! a9 b11 old12"},
		"since":       {rpc.LogsRequest{Tail: -1, Since: at(9)}, "! a9 b10 b11 old12"},
		"grep":        {rpc.LogsRequest{Tail: -1, Grep: "^(a|old)"}, "a1 old3 a4 old4 ! a9 old12"},
		"grep a tail": {rpc.LogsRequest{Tail: 2, Grep: "[1349]$"}, "b3 old3 a4 old4 ! a9 b11"},
		"none":        {rpc.LogsRequest{Tail: 0}, ""},
		"a service":   {rpc.LogsRequest{Tail: -1, Service: "api", Grep: "old"}, "!"},
	} {
		each, got := collect()
		if test.request.Tail != 0 { // with a tail of 0, nodes are not asked
			check(t, nodeOf(logs, "a", "b", "c", "d", "e").Read(t.Context(), test.request, each))
		}
		text := strings.Join(got(), " ")
		if name != "all" {
			text = strings.ReplaceAll(text, "! web cannot read the log of replica e: no such driver", "!")
		}
		if !sameLines(text, test.want) {
			t.Errorf("%s: %q, want %q", name, text, test.want)
		}
	}
	if err := nodeOf(logs).Read(t.Context(), rpc.LogsRequest{Tail: -1, Grep: "("}, nil); !errors.Is(err, cluster.ErrInvalid) {
		t.Errorf("a bad expression: %v", err)
	}
}

// sameLines compares two outputs. It ignores the order if there is a notice, because a notice has
// the current time.
func sameLines(got, want string) bool {
	if !strings.Contains(want, "! ") && want != "!" {
		return got == want
	}
	a, b := strings.Fields(got), strings.Fields(want)
	slices.Sort(a)
	slices.Sort(b)
	return slices.Equal(a, b)
}

// TestMergeKeepsAll merges random sources, some of which are opened lazily. The result must be in
// order, with no line lost or duplicated.
func TestMergeKeepsAll(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		logs, want := &fakeLogs{lines: map[string][]int{}}, []int{}
		var running []string
		for i := range rapid.IntRange(0, 6).Draw(rt, "logs") {
			id := fmt.Sprint("r", i, "-")
			lines := rapid.SliceOfN(rapid.IntRange(0, 20), 0, 10).Draw(rt, id)
			slices.Sort(lines)
			logs.lines[id], want = lines, append(want, lines...)
			if len(lines) > 0 && rapid.Bool().Draw(rt, "gone") {
				logs.addSaved(id)
			} else {
				running = append(running, id)
			}
		}
		slices.Sort(want)
		got := []int{}
		err := nodeOf(logs, running...).Read(rt.Context(), rpc.LogsRequest{Tail: -1}, func(l rpc.LogLine) error {
			got = append(got, int(l.Time.Unix()))
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			rt.Fatalf("%v, %v, want %v", got, err, want)
		}
	})
}

// TestLogsEnd checks that no goroutine remains after the client stops reading.
func TestLogsEnd(t *testing.T) {
	enough := errors.New("enough")
	for _, follow := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) { // fails if a goroutine leaks
			logs := &fakeLogs{lines: map[string][]int{"a": {1, 2, 3}, "b": {1, 2, 3}, "c": {1, 2}}}
			logs.addSaved("c")
			seen := 0
			err := nodeOf(logs, "a", "b").Read(t.Context(), rpc.LogsRequest{Tail: -1, Follow: follow}, func(rpc.LogLine) error {
				if seen++; seen == 3 {
					return enough
				}
				return nil
			})
			if !errors.Is(err, enough) || seen != 3 {
				t.Errorf("follow %v: after %d lines %v", follow, seen, err)
			}
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
