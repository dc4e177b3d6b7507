package execaudit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// auditLog collects the entries of queues.
type auditLog struct {
	mu         sync.Mutex // guards the fields below
	leaderless bool
	entries    [][]cluster.Event
}

func (l *auditLog) record(_ context.Context, events []cluster.Event) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaderless {
		return errors.New("no leader")
	}
	l.entries = append(l.entries, events)
	return nil
}

// start runs a queue until stop is called.
func (l *auditLog) start(t *testing.T, directory, clusterID string) (q *Queue, stop func()) {
	q = Open(Config{Directory: directory, Cluster: clusterID, Node: "n1", Record: l.record, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { q.Run(ctx) })
	return q, func() {
		synctest.Wait()
		cancel()
		running.Wait()
	}
}

func execOf(replica, program string) engine.ManualExec {
	return engine.ManualExec{Time: time.Now(), Container: "c-" + replica, Deployment: "shop", Service: "web", Replica: replica, Program: program}
}

func TestExecSurvivesOutageAndRestart(t *testing.T) {
	directory := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		log := &auditLog{leaderless: true}
		q, stop := log.start(t, directory, "a")
		q.Add(execOf("r1", "sh"))
		wait.Sleep(t.Context(), time.Hour)
		q.Add(execOf("r2", "psql"))
		stop()

		log.leaderless = false
		for _, clusterID := range []string{"another", "a", "a"} {
			_, stop = log.start(t, directory, clusterID)
			stop()
			if clusterID != "a" && len(log.entries) > 0 {
				t.Fatalf("another cluster received %v", log.entries)
			}
		}
		want := cluster.Event{
			Type: cluster.EventManualExec, Node: "n1", Deployment: "shop", Service: "web", Replica: "r1",
			Message: "docker exec started sh in replica r1 of shop/web on n1 at 2000-01-01T00:00:00Z",
		}
		if len(log.entries) != 2 || log.entries[0][0] != want || !strings.Contains(log.entries[1][0].Message, "psql") {
			t.Errorf("the log has %+v, want %+v and then psql", log.entries, want)
		}
	})
}

func TestFloodIsBoundedAndCounted(t *testing.T) {
	directory := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		log := &auditLog{}
		q, stop := log.start(t, directory, "a")
		const execs, minutes = 300, 2
		for i := range execs {
			q.Add(execOf(fmt.Sprint("r", i%100), fmt.Sprint("program", i)))
			wait.Sleep(t.Context(), minutes*time.Minute/execs)
		}
		wait.Sleep(t.Context(), entryInterval)
		stop()
		if n := len(log.entries); n < entryBurst || n > entryBurst+minutes+1 {
			t.Errorf("%d entries in %d minutes", n, minutes)
		}
		counted, times := 0, regexp.MustCompile(`(\d+) times`)
		for _, events := range log.entries {
			if len(events) > maxGroups+1 {
				t.Errorf("an entry has %d events", len(events))
			}
			for _, e := range events {
				n := 1
				if m := times.FindStringSubmatch(e.Message); m != nil {
					n, _ = strconv.Atoi(m[1])
				}
				counted += n
			}
		}
		if counted != execs {
			t.Errorf("the log counts %d execs, want %d", counted, execs)
		}
	})
}

func TestRefusedEntryBacksOff(t *testing.T) {
	directory := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var attempts []time.Duration
		q := Open(Config{
			Directory: directory, Now: time.Now, Log: slog.New(slog.DiscardHandler), Jitter: func() float64 { return 0.5 },
			Record: func(context.Context, []cluster.Event) error {
				attempts = append(attempts, time.Since(start))
				return errors.New("no leader")
			},
		})
		q.Add(execOf("r1", "sh"))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		q.Run(ctx)
		if want := []time.Duration{0, 750 * time.Millisecond, 2250 * time.Millisecond}; !slices.Equal(attempts, want) {
			t.Errorf("attempts at %v, want %v", attempts, want)
		}
	})
}
