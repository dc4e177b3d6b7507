// Package logs serves the container logs and the resource usage of replicas. Neither is replicated:
// each node keeps its own, and the node that receives a request merges them.
//
// NodeReader reads the container logs of one node, and ClusterReader merges the logs of all nodes.
// UsageRecord keeps one day of CPU, memory and request counts.
package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Containers reads the container logs of this node's replicas.
type Containers interface {
	Logs(ctx context.Context, r cluster.Replica, o engine.LogOptions, line func(engine.LogLine) error) error
	Saved(deployment string) ([]agent.SavedLog, error)
	ReadSaved(ctx context.Context, log agent.SavedLog, since time.Time, line func(engine.LogLine) error) error
}

// NodeReader reads the logs of one node's replicas.
type NodeReader struct {
	Containers Containers
	// Replicas returns the requested replicas that have a container on this node.
	Replicas func() []cluster.Replica
	// Finished reports whether the requested services will write no more lines.
	Finished func() bool
	// Changed returns a channel that is closed when Replicas or Finished may have changed.
	Changed func() <-chan struct{}
}

// Read passes every requested line to the callback, never concurrently. Without request.Follow,
// lines are in time order. With request.Follow, Read continues until no selected replica can write
// more lines.
func (n NodeReader) Read(ctx context.Context, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	match, err := request.Matcher()
	if err != nil {
		return err
	}
	if !request.Follow {
		return mergeSources(ctx, n.sources(request, match), each)
	}
	if request.Tail == 0 { // the engine would treat 0 as all lines
		request.Tail, request.Since = -1, time.Now()
	}
	one := serializeLines(each)
	group, ctx := errgroup.WithContext(ctx)
	followed := map[string]bool{}
	for {
		changed := n.Changed()
		over := n.Finished()
		for _, s := range n.sources(request, match) {
			if !followed[s.container] {
				followed[s.container] = true
				group.Go(func() error { return s.read(ctx, one) })
			}
		}
		if over {
			return group.Wait()
		}
		select {
		case <-ctx.Done():
			return cmp.Or(group.Wait(), ctx.Err())
		case <-changed:
		}
	}
}

// serializeLines wraps a callback with a mutex. After the callback's first error, the wrapper
// returns that error without calling it again.
func serializeLines(each func(rpc.LogLine) error) func(rpc.LogLine) error {
	var mu sync.Mutex
	var over error
	return func(line rpc.LogLine) error {
		mu.Lock()
		defer mu.Unlock()
		if over == nil {
			over = each(line)
		}
		return over
	}
}

// sources returns the matching logs on this node, of both existing and removed containers.
func (n NodeReader) sources(request rpc.LogsRequest, match func([]byte) bool) []source {
	var sources []source
	running := map[string]bool{}
	for _, r := range n.Replicas() {
		running[r.ContainerID] = true
		log := replicaLog{SavedLog: agent.SavedLog{Container: r.ContainerID, Service: r.Service, Slot: r.Slot, Replica: r.ID}, supportsTail: request.Grep == ""}
		log.read = func(ctx context.Context, o engine.LogOptions, line func(engine.LogLine) error) error {
			return n.Containers.Logs(ctx, r, o, line)
		}
		sources = append(sources, log.source(request, match))
	}
	saved, err := n.Containers.Saved(request.Deployment)
	if err != nil {
		sources = append(sources, source{read: func(_ context.Context, each func(rpc.LogLine) error) error {
			return each(notice(request.Deployment, 0, "cannot read the saved logs of removed containers: "+err.Error()))
		}})
	}
	for _, log := range saved {
		if running[log.Container] || request.Service != "" && request.Service != log.Service || log.Last.Before(sinceOf(request, log.Replica)) {
			continue
		}
		gone := replicaLog{SavedLog: log}
		gone.read = func(ctx context.Context, o engine.LogOptions, line func(engine.LogLine) error) error {
			return n.Containers.ReadSaved(ctx, log, o.Since, line)
		}
		sources = append(sources, gone.source(request, match))
	}
	return sources
}

// sinceOf returns the time from which a replica's lines are requested.
func sinceOf(request rpc.LogsRequest, replica string) time.Time {
	if from := request.From[replica]; from.After(request.Since) {
		return from
	}
	return request.Since
}

// notice returns a log line that informs the client about missing lines.
func notice(about string, slot int, text string) rpc.LogLine {
	return rpc.LogLine{Service: about, Slot: slot, Time: time.Now(), Stderr: true, Text: []byte(text), Notice: true}
}

// replicaLog is the log of one container.
type replicaLog struct {
	agent.SavedLog // First is zero if the container still exists
	// read works like agent.Logs. supportsTail is true if read can apply o.Tail itself.
	read         func(ctx context.Context, o engine.LogOptions, line func(engine.LogLine) error) error
	supportsTail bool
}

// source converts the log to a source. A read error becomes a final notice line.
func (g *replicaLog) source(request rpc.LogsRequest, match func([]byte) bool) source {
	options := engine.LogOptions{Follow: request.Follow, Since: sinceOf(request, g.Replica), Tail: max(request.Tail, 0), WholeLines: true}
	return source{container: g.Container, first: g.First, read: func(ctx context.Context, each func(rpc.LogLine) error) error {
		var stopped error
		err := g.readMatching(ctx, options, match, func(l engine.LogLine) error {
			stopped = each(rpc.LogLine{Service: g.Service, Slot: g.Slot, Replica: g.Replica, Time: l.Time, Stderr: l.Stderr, Text: []byte(l.Text)})
			return stopped
		})
		switch {
		case stopped != nil:
			return stopped
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil, errors.Is(err, engine.ErrNotFound): // the container was just removed
			return nil
		}
		return each(notice(g.Service, g.Slot, fmt.Sprintf("cannot read the log of replica %s: %v", g.Replica, err)))
	}}
}

// readMatching passes the last o.Tail matching lines to the callback, or all matching lines if
// o.Tail is 0. If g.read cannot apply the tail itself, the log is read twice. The first pass finds
// the time at which the tail starts.
func (g *replicaLog) readMatching(ctx context.Context, o engine.LogOptions, match func([]byte) bool, line func(engine.LogLine) error) error {
	skip := 0 // lines at exactly o.Since that precede the tail
	if o.Tail > 0 && !g.supportsTail {
		var last []time.Time
		err := g.read(ctx, engine.LogOptions{Since: o.Since}, func(l engine.LogLine) error {
			if !match([]byte(l.Text)) {
				return nil
			}
			if last = append(last, l.Time); len(last) <= o.Tail {
				return nil
			}
			if skip++; !last[0].Equal(last[1]) {
				skip = 0
			}
			last = last[1:]
			return nil
		})
		if err != nil || len(last) == 0 && !o.Follow {
			return err
		}
		if len(last) == o.Tail {
			o.Since = last[0]
		}
		o.Tail = 0
	}
	return g.read(ctx, o, func(l engine.LogLine) error {
		if !match([]byte(l.Text)) {
			return nil
		}
		if skip > 0 && l.Time.Equal(o.Since) {
			skip--
			return nil
		}
		return line(l)
	})
}
