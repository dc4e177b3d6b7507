package upgrade

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

// transport is an http.RoundTripper that responds with the function's result.
type transport func(*http.Request) string

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Status: "200 OK", Body: io.NopCloser(strings.NewReader(f(r))), Request: r}, nil
}

const fakeJacod = "#!/bin/sh\ncase \"$2\" in --*) echo 9;; *) echo jacod v2.0.0;; esac\n"

// node is the only node of a cluster, so it is the leader and it is always its turn.
type node struct {
	Deps
	upgrader *Upgrader
	problem  string
	replaced bool
	events   []cluster.Event
}

func newNode(t *testing.T, store *Store, running string, want *desired.Upgrade) *node {
	n := &node{}
	installed := Program{"v1.0.0", "/usr/bin/jacod"}
	self := installed
	if running != installed.Version {
		self = Program{running, store.Program(running)}
	}
	n.Deps = Deps{
		Node: "a", Process: &Process{Store: store, Self: self, Installed: installed, Logger: slog.New(slog.DiscardHandler)},
		Wanted: func() *desired.Upgrade { return want }, Changed: func() <-chan struct{} { return nil },
		Look: func(context.Context) Situation {
			in := situation("a", "a", "a")
			in.Leader.Nodes["a"] = liveness.LastHeartbeat{Heartbeat: liveness.Heartbeat{Index: in.Leader.Index, Upgrade: n.upgrader.Status()}}
			return in
		},
		Problem: func(context.Context) string { return n.problem }, Format: func() uint32 { return 1 },
		Incompatible: func() string { return "" },
		Download:     Downloader{Transport: transport(func(*http.Request) string { return fakeJacod }), MaxSize: 1000, Timeout: time.Hour},
		Record: func(_ context.Context, events []cluster.Event) error {
			n.events = append(n.events, events...)
			return nil
		},
		Beat: func() {}, Clock: time.Now, Logger: slog.New(slog.DiscardHandler),
	}
	n.upgrader = New(n.Deps)
	return n
}

// run runs the Upgrader until it requests a replacement or most has passed. It returns the elapsed
// time.
func (n *node) run(t *testing.T, most time.Duration) time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), most)
	defer cancel()
	n.upgrader.deps.Replace = func() {
		n.replaced = true
		cancel()
	}
	begun := time.Now()
	check(t, n.upgrader.Run(ctx))
	return time.Since(begun)
}

func TestUpgrader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := NewStore(t.TempDir(), atomicfile.Disk{})
		want := release("v2.0.0", "https://example.com", fakeJacod)
		old := newNode(t, store, "v1.0.0", want)
		if old.run(t, time.Hour); !old.replaced {
			t.Fatalf("the node did not switch versions: %+v", old.upgrader.Status())
		}
		choice, err := store.Load()
		if err != nil || choice.Version != "v2.0.0" || choice.Trial == nil || choice.Settled() != "" {
			t.Fatalf("the choice is %+v, %v", choice, err)
		}
		if _, err := os.Stat(store.Program("v2.0.0")); err != nil {
			t.Fatal(err)
		}

		next := newNode(t, store, "v2.0.0", nil) // cluster.yaml no longer requests a version
		if !next.upgrader.Status().OnTrial() {
			t.Error("the first heartbeat does not report the trial")
		}
		next.run(t, trialPeriod-time.Second)
		if choice, _ := store.Load(); choice.Trial == nil {
			t.Error("the trial ended early")
		}
		next.run(t, trialPeriod+edgeTrialPeriod+2*time.Second)
		if choice, _ := store.Load(); choice.Trial != nil || next.replaced || len(next.events) != 1 || next.events[0].Type != cluster.EventUpgraded {
			t.Errorf("after the trial: %+v, %v", choice, next.events)
		}
		settled := newNode(t, store, "v2.0.0", want)
		if settled.run(t, time.Hour); settled.replaced || !settled.upgrader.Status().Done {
			t.Errorf("an upgraded node: %+v", settled.upgrader.Status())
		}
	})
}

// If the edge does not start in the new version, the whole node rolls back.
func TestEdgeIsOnTrialToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := NewStore(t.TempDir(), atomicfile.Disk{})
		newNode(t, store, "v1.0.0", release("v2.0.0", "https://example.com", fakeJacod)).run(t, time.Hour)
		next := newNode(t, store, "v2.0.0", nil)
		next.upgrader.deps.Problem = func(context.Context) string {
			if choice, err := store.Load(); err == nil && choice.Settled() == "v2.0.0" {
				return "the edge does not answer"
			}
			return ""
		}
		next.run(t, time.Hour)
		if choice, err := store.Load(); !next.replaced || err != nil || choice.Settled() != "" || choice.GivenUp == nil || !strings.Contains(choice.GivenUp.Reason, "the edge does not answer") {
			t.Errorf("replaced is %v: %+v, %v", next.replaced, choice, err)
		}
	})
}

func TestUpgraderGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := NewStore(t.TempDir(), atomicfile.Disk{})
		want := release("v2.0.0", "https://example.com", fakeJacod)
		newNode(t, store, "v1.0.0", want).run(t, time.Hour)
		next := newNode(t, store, "v2.0.0", want)
		next.problem = "the engine does not answer"
		if took := next.run(t, time.Hour); !next.replaced || took < Patience || took > Patience+time.Minute {
			t.Errorf("replaced is %v after %s", next.replaced, took)
		}
		for range 2 { // even after a restart, the failure is recorded once and not retried
			old := newNode(t, store, "v1.0.0", want)
			old.events = next.events
			old.run(t, time.Hour)
			next.events = old.events
			beat := old.upgrader.Status()
			if old.replaced || !beat.GivenUp || !strings.Contains(beat.Text(), "the engine does not answer") {
				t.Errorf("afterwards: %+v", beat)
			}
		}
		if len(next.events) != 1 || next.events[0].Type != cluster.EventUpgradeFailed {
			t.Errorf("recorded events: %v", next.events)
		}
		if _, err := os.Stat(store.Program("v2.0.0")); !os.IsNotExist(err) {
			t.Errorf("the program that was given up is still stored: %v", err)
		}
		again := newNode(t, store, "v1.0.0", release("v2.0.1", "https://example.com", "other"))
		if again.run(t, time.Hour); again.replaced || !again.upgrader.Status().Failed || !strings.Contains(again.upgrader.Status().Text(), "the file's SHA-256 is") {
			t.Errorf("with a wrong sum: %+v", again.upgrader.Status())
		}
	})
}

func TestIncompatibleVersionFailsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := NewStore(t.TempDir(), atomicfile.Disk{})
		want := release("v2.0.0", "https://example.com", fakeJacod)
		newNode(t, store, "v1.0.0", want).run(t, time.Hour)
		next := newNode(t, store, "v2.0.0", want)
		const reason = "compose.yaml:3: invalid size"
		next.upgrader.deps.Incompatible = func() string { return reason }
		if took := next.run(t, time.Hour); !next.replaced || took >= trialPeriod {
			t.Errorf("replaced is %v after %s", next.replaced, took)
		}
		if choice, err := store.Load(); err != nil || choice.Version != "" || choice.GivenUp.Reason != reason {
			t.Errorf("the choice is %+v, %v", choice, err)
		}
	})
}

func TestUpgradeByCommitSkipsNoRelease(t *testing.T) {
	for name, test := range map[string]struct {
		format           uint32
		onTrial, refused bool
	}{
		"from the previous release": {format: cluster.FormatOldest, onTrial: true},
		"from an older release":     {format: cluster.FormatOldest - 1, onTrial: true, refused: true},
		"with a package":            {format: cluster.FormatOldest - 1},
	} {
		t.Run(name, func(t *testing.T) {
			store := NewStore(t.TempDir(), atomicfile.Disk{})
			if test.onTrial {
				_, err := store.Change(func(c *Choice) {
					c.Ask("v2.0.0", "v1.0.0")
					c.Try("v2.0.0", "")
				})
				check(t, err)
			}
			p := newNode(t, store, "v2.0.0", nil).Process
			started := ""
			p.Exec = func(path string, _, _ []string) error {
				started = path
				return os.ErrProcessDone
			}
			err := p.RefuseSkippedRelease(test.format)
			if (err != nil) != test.refused || (started == p.Installed.Path) != test.refused {
				t.Fatalf("started %q: %v", started, err)
			}
			choice, err := store.Load()
			check(t, err)
			if test.refused && (choice.Version != "" || !strings.Contains(choice.GivenUp.Reason, "on every node")) {
				t.Errorf("the choice is %+v", choice)
			}
		})
	}
}

// TestUpgraderPrunesRejectedPrograms downloads programs that report another version than the
// commit names. Only the last download is kept.
func TestUpgraderPrunesRejectedPrograms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := NewStore(t.TempDir(), atomicfile.Disk{})
		for _, version := range []string{"v3.0.0", "v3.0.1"} {
			newNode(t, store, "v1.0.0", release(version, "https://example.com", fakeJacod)).run(t, time.Minute)
			if _, err := os.Stat(store.Program(version)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := os.Stat(store.Program("v3.0.0")); !os.IsNotExist(err) {
			t.Errorf("the rejected program is still stored: %v", err)
		}
	})
}
